/**
 * The error for unusable TLS files. In a file of its own, so that members without TLS need not load
 * the code that reads them.
 */

/** TLS files with which the member cannot start. */
export class TlsFilesError extends Error {
  readonly code = 'tls-files';
  /** The summary that etcd logs with the error. */
  readonly summary: string;

  constructor(message: string, summary = 'listener failed') {
    super(message);
    this.summary = summary;
  }
}

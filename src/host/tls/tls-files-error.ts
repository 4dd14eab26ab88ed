/**
 * The error for unusable TLS files. In a file of its own, so that members without TLS need not load
 * the code that reads them.
 */
import { ErrorWithReason, type ReasonOptions } from '../../base/error-with-reason.ts';

/** TLS files with which the member cannot start. */
export class TlsFilesError extends ErrorWithReason {
  readonly code = 'tls-files';
  /** The summary that etcd logs with the error. */
  readonly summary: string;

  constructor(message: string, summary = 'listener failed', options?: ReasonOptions) {
    super(message, options);
    this.summary = summary;
  }
}

/** What issuing and inspecting certificates share: their purposes, the error type, and reading of PEM files. */
import { ErrorWithReason, type ReasonOptions } from '../../base/error-with-reason.ts';
import { errnoText } from '../../base/text/errno-text.ts';
import { readLimitedFile } from '../../host/platform/read-limited.ts';
import { normalizePem } from '../../base/pem.ts';

export const dayMs = 24 * 3_600_000;
/** Largest file that is read, in bytes. A complete system CA bundle is 250 KB. */
const pemBytesMax = 4 * 1024 * 1024;

/**
 * What a certificate is for. `member`: both server and client authentication, since members connect to each other.
 * `client`: a user. `server`: server authentication only.
 */
export type CertificatePurpose = 'member' | 'client' | 'server';

/** An error for the user; `hint` says what to try. */
export class CertificateError extends ErrorWithReason {
  readonly hint: string | undefined;

  constructor(message: string, hint?: string, options?: ReasonOptions) {
    super(message, options);
    this.name = 'CertificateError';
    this.hint = hint;
  }
}

export function readText(path: string): string {
  try {
    const bytes = readLimitedFile(path);
    if (bytes.length > pemBytesMax) throw new CertificateError(`${path} is larger than ${pemBytesMax} bytes`);
    return normalizePem(bytes).toString('latin1');
  } catch (error) {
    throw error instanceof CertificateError ? error : fileError(path, error);
  }
}

export function fileError(path: string, error: unknown): CertificateError {
  const { code } = error as NodeJS.ErrnoException;
  return new CertificateError(`${path}: ${errnoText(code) ?? (error as Error).message}`, undefined, { cause: error });
}

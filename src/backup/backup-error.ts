import { ErrorWithReason, type ReasonOptions } from '../base/error-with-reason.ts';
import { formatIoError } from '../base/text/io-error.ts';

/** An error while making, finding or reading a backup, with a message for the user. */
export class BackupError extends ErrorWithReason {
  /** @param remedy  what the user can do */
  constructor(what: string, remedy?: string, options?: ReasonOptions) {
    super(remedy === undefined ? what : `${what}; ${remedy}`, options);
    this.name = 'BackupError';
  }
}

/**
 * Describes an error from a storage operation.
 * @throws the error itself if it came from neither the storage nor the operating system
 */
export function describeStorageError(error: unknown): string {
  if (error instanceof BackupError) return error.message;
  if (typeof (Object(error) as NodeJS.ErrnoException).code !== 'string') throw error;
  return formatIoError(error);
}

/** Errors of the offline tools, with etcdutl's messages and exit codes. */
import { errnoText } from '../../base/text/errno-text.ts';
import { ErrorWithReason, type ReasonOptions } from '../../base/error-with-reason.ts';
import { DiskError } from '../../base/disk.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { UnusableDataError } from '../bootstrap/data-dir.ts';

export class OfflineToolError extends ErrorWithReason {
  readonly code = 'offline';
  readonly exitCode: number;
  /** An additional line for the user: what was found and what to try. */
  readonly hint: string | undefined;

  constructor(message: string, options: ReasonOptions & { readonly exitCode?: number; readonly hint?: string } = {}) {
    super(message, { cause: options.cause, reason: options.reason });
    this.exitCode = options.exitCode ?? 1;
    this.hint = options.hint;
  }
}

/** etcdutl's exit code for wrong arguments. */
export const badArgsExitCode = 128;

/**
 * Formats a disk error as `open NAME: no such file or directory`. `op` is Go's name of the
 * operation, if it differs from the failed one.
 */
export function formatDiskError(error: DiskError, op = error.op, path = error.path): string {
  return `${op} ${path}: ${errnoText(error.code) ?? error.code}`;
}

const salvageHint = 'recover the intact records with --skip-corrupt (tsetcd util migrate-to-etcd, snapshot restore)';

/** Converts a disk or corruption error to an `OfflineToolError`; returns other errors unchanged. */
export function toOfflineToolError(error: unknown): unknown {
  if (error instanceof DiskError) return new OfflineToolError(formatDiskError(error), { cause: error });
  if (error instanceof UnusableDataError) return new OfflineToolError(error.message, { cause: error });
  if (error instanceof BoltFormatError) {
    if (error.isOtherFormat)
      return new OfflineToolError('invalid database', {
        cause: error,
        hint: `${error.path} is not an etcd database`,
      });
    return new OfflineToolError(`invalid database: ${error.message}`, {
      cause: error,
      hint: `${error.path} is corrupt: use another copy of it, or ${salvageHint}`,
    });
  }
  // The message includes the remedy, since the user may have no other copy.
  if (error instanceof StoreCorruptError)
    return new OfflineToolError(`invalid database: ${error.message}; use another copy, or ${salvageHint}`, {
      cause: error,
    });
  return error;
}

/** Runs a tool. Errors with causes outside the program are thrown as `OfflineToolError`. */
export async function withOfflineToolErrors<T>(run: () => Promise<T> | T): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw toOfflineToolError(error);
  }
}

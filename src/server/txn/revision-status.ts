/** Converts the store's errors about revisions to etcd's. */
import { errors, type Status } from '../../api/status.ts';
import type { MvccReadError } from '../mvcc/errors.ts';

const statuses: Readonly<Record<MvccReadError['code'], Status>> = {
  compacted: errors.compacted,
  'future-revision': errors.futureRev,
  'damaged-row': errors.damagedRow,
  'awaited-row': errors.awaitedRow,
};

export function revisionErrorStatus(error: MvccReadError): Status {
  return statuses[error.code];
}

/**
 * Converts an error that a synchronous read threw to a status: an unavailable revision or a corrupt row. Rethrows all
 * other errors.
 */
export function readErrorStatusOrThrow(error: unknown): Status {
  const code = (error as { code?: unknown } | undefined)?.code;
  if (typeof code === 'string' && Object.hasOwn(statuses, code)) return statuses[code as MvccReadError['code']];
  throw error;
}

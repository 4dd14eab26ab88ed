/** Errors for reads that the MVCC store cannot serve. */
import type { StoreCorruptError } from '../../store/backend.ts';

export class CompactedError extends Error {
  readonly code = 'compacted';
}
export class FutureRevisionError extends Error {
  readonly code = 'future-revision';
}
/** Thrown when a row that the response needs is corrupt. The member continues without the row. */
export class CorruptRowError extends Error {
  readonly code: 'damaged-row' | 'awaited-row' = 'damaged-row';
}
/** Like `CorruptRowError`, but the row is being fetched from another member: retry soon. */
export class RowRepairPendingError extends CorruptRowError {
  override readonly code = 'awaited-row';
}
/** Delay before retrying work that waits for a corrupt row to be repaired, ms. */
export const rowRepairRetryMs = 20;
/**
 * Reports a corrupt row that a read has encountered.
 *
 * @param need  `true` if the caller cannot continue without the row, because its result would differ from that of other
 * members. `briefly` if the caller waits for a repair, but only for as long as one normally takes
 * @returns true if the row is being repaired, so that a retry may succeed
 * @throws RowRepairPendingError if `need` is true and the row is being fetched
 * @throws StoreCorruptError if the member must stop, because no peer has a needed row
 */
export type ReportCorruptRow = (error: StoreCorruptError, need?: boolean | 'briefly') => boolean | undefined;
/** Why a range or hash could not be read. */
export type MvccReadError = CompactedError | FutureRevisionError | CorruptRowError;

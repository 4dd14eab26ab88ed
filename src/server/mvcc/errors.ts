/** Why the MVCC store cannot answer a read. */
import type { StoreCorruptError } from '../../store/backend.ts';

export class CompactedError extends Error {
  readonly code = 'compacted';
}
export class FutureRevisionError extends Error {
  readonly code = 'future-revision';
}
/** Thrown when a row that the answer needs is damaged. The member continues without the row. */
export class CorruptRowError extends Error {
  readonly code: 'damaged-row' | 'awaited-row' = 'damaged-row';
}
/** Like `CorruptRowError`, but the member is fetching the row from another one: try again soon. */
export class RowRepairPendingError extends CorruptRowError {
  override readonly code = 'awaited-row';
}
/** Pause before work that waits for a damaged row is tried again, ms. */
export const rowRepairRetryMs = 20;
/**
 * Reports a damaged row that a reader met. Returns true when the row is being fetched from another
 * member. `isNeeded`: the caller must not go on without the row, because others would decide
 * otherwise or an event would be missing.
 *
 * @throws RowRepairPendingError when the row is needed and being fetched; the same error when the member
 * has to stop
 */
export type ReportCorruptRow = (error: StoreCorruptError, isNeeded?: boolean) => boolean | undefined;
/** Why a range or hash could not be read. */
export type MvccReadError = CompactedError | FutureRevisionError | CorruptRowError;

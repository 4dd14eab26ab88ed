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
 * What has run into a corrupt row.
 * - `read`: a request that needs the row. It fails, and may be retried while the row is being fetched.
 * - `stream`: a watch, snapshot or transfer. It waits for a repair, but only for as long as one normally takes.
 * - `apply`: a raft entry. It cannot continue without the row, since its result would differ from the other members'.
 * - `hash`, `compaction`: like `read` and `stream`, but no client needs the row, so a single member raises no alarm.
 * - `inspection`: the scan before a member is added. It is treated as `hash` is.
 */
export type CorruptRowReader = 'read' | 'stream' | 'apply' | 'hash' | 'compaction' | 'inspection';
/**
 * - `repairing`: the row is being examined or fetched, so a retry may succeed;
 * - `unavailable`: the reader must do without the row;
 * - `fatal`: the member must stop, because no peer has a row that a raft entry needs.
 */
export type CorruptRowOutcome = 'repairing' | 'unavailable' | { readonly fatal: StoreCorruptError };
/** Reports a corrupt row. The reader is `read` by default. */
export type ReportCorruptRow = (error: StoreCorruptError, reader?: CorruptRowReader) => CorruptRowOutcome;
/** Why a range or hash could not be read. */
export type MvccReadError = CompactedError | FutureRevisionError | CorruptRowError;

/** Reads all rows in time slices, to find the corrupt ones that no request has touched yet. */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { runInTimeSlices } from '../../base/slicing/time-slices.ts';
import type { Backend, StoreCorruptError } from '../../store/backend.ts';
import { rowRepairRetryMs } from '../mvcc/errors.ts';

/** Maximum number of corrupt ranges whose examination one scan waits for. */
const unexaminedRangesMax = 1000;

export interface CorruptRowScanOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly backend: Pick<Backend, 'scan'>;
  /** The rows of a corrupt range; undefined while the store is examining it. */
  readonly lostRows: (error: StoreCorruptError) => readonly StoreCorruptError[] | undefined;
  readonly found: (row: StoreCorruptError) => void;
  readonly done?: () => void;
  /** When to stop reading, monotonic ms. */
  readonly endMs?: number;
}

export function scanForCorruptRows(options: CorruptRowScanOptions): void {
  const { clock, log, backend, found, endMs = Infinity } = options;
  const unexamined: StoreCorruptError[] = [];
  const onCorrupt = (error: StoreCorruptError): void => {
    if (!error.isUnexamined) found(error);
    else if (unexamined.length < unexaminedRangesMax) unexamined.push(error);
  };
  const rows = backend.scan(0, Infinity, { onCorrupt, pauses: true });
  runInTimeSlices(clock, {
    slice: (budget) => {
      try {
        for (;;) {
          const row = rows.next();
          if (row === undefined && rows.isPaused !== true) break;
          if (!budget.spend(row?.value.length)) continue;
          if (clock.mono() < endMs) return false;
          break;
        }
      } catch (error) {
        log.warn('the search for corrupt records was aborted', {
          event: 'corruptionSearchAborted',
          error: error instanceof Error ? error.message : String(error),
        });
      }
      rows.close();
      reportExamined(unexamined, options);
      return true;
    },
  });
}

/** Waits until the store has examined corrupt ranges, and reports their lost rows. */
function reportExamined(errors: readonly StoreCorruptError[], options: CorruptRowScanOptions): void {
  const left = errors.filter((error) => {
    const rows = options.lostRows(error);
    for (const row of rows ?? []) options.found(row);
    return rows === undefined;
  });
  if (left.length === 0) options.done?.();
  else options.clock.after(rowRepairRetryMs, () => reportExamined(left, options));
}

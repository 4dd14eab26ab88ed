/**
 * Copies a store's content, usually from a bbolt file, to a backend that is being built, for a restore, a migration or
 * a received snapshot. Works in time slices, so that it can share the event loop. After a crash, the build restarts
 * from the beginning.
 */
import type { Clock } from '../../base/clock.ts';
import { runSteps, TimeSlice, yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import { bucketNames, type BackendBuilder, type BucketName, type RevisionRow } from '../backend.ts';
import { BoltFormatError } from './bolt-reader.ts';
import type { StoreContent } from './bolt-store.ts';

/** Rows between two checks of the clock: about 0.2 ms. */
const rowsPerClockCheck = 32;
/** For scheduling clock checks, a large row counts as one row per this many bytes. */
const bytesPerRow = 2048;

export interface BoltImportOptions {
  readonly clock: Pick<Clock, 'mono' | 'defer'>;
  /** Length of a time slice in ms. Offline tools use longer slices. */
  readonly sliceMs?: number;
  /** Returns a replacement value for an entry of a small bucket, or undefined to omit the entry. */
  readonly entry?: (bucket: BucketName, key: Uint8Array, value: Uint8Array) => Uint8Array | undefined;
  /** Called between slices; returning true ends the import with `ImportCancelledError`. */
  readonly cancelled?: () => boolean;
  /** Called after each slice with the total size of the rows so far. */
  readonly progress?: (bytes: number) => void;
}

export interface BoltImportResult {
  readonly rows: number;
  /** Total size of the rows' values. */
  readonly bytes: number;
  /** The newest row; undefined if there are none. */
  readonly last: Pick<RevisionRow, 'main' | 'sub'> | undefined;
}

export class ImportCancelledError extends Error {
  readonly code = 'import-cancelled';
}

/**
 * Copies everything, but does not call the builder's `finish`: the caller may add more.
 * @throws BoltFormatError, ImportCancelledError, DiskError
 */
export async function importBolt(
  store: StoreContent,
  builder: BackendBuilder,
  options: BoltImportOptions,
): Promise<BoltImportResult> {
  const { clock } = options;
  const result = { rows: 0, bytes: 0, last: undefined as BoltImportResult['last'] };
  const work = copyStoreContent(store, builder, options, result);
  for (;;) {
    if (runSteps(work, new TimeSlice(clock, options.sliceMs)).done === true) return result;
    options.progress?.(result.bytes);
    await yieldToEventLoop(clock);
    if (options.cancelled?.() === true) throw new ImportCancelledError('the import was cancelled');
  }
}

/** Yields wherever a time slice may end. */
function* copyStoreContent(
  store: StoreContent,
  builder: BackendBuilder,
  options: BoltImportOptions,
  result: { rows: number; bytes: number; last: BoltImportResult['last'] },
): Generator<void> {
  let spent = 0;
  for (const bucket of bucketNames) {
    for (const [key, value] of store.walk(bucket)) {
      if (bucket === 'meta') checkMeta(store, key, value);
      const kept = options.entry === undefined ? value : options.entry(bucket, key, value);
      if (kept !== undefined) builder.addEntry(bucket, key, kept);
      if (++spent < rowsPerClockCheck) continue;
      spent = 0;
      yield;
    }
  }
  const rows = store.rows();
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    builder.addRow(row);
    result.rows++;
    result.bytes += row.value.length;
    result.last = row;
    spent += 1 + Math.floor(row.value.length / bytesPerRow);
    if (spent < rowsPerClockCheck) continue;
    spent = 0;
    yield;
  }
}

/** Checks the meta entries that the backend itself reads. */
function checkMeta(store: StoreContent, key: Uint8Array, value: Uint8Array): void {
  const name = Buffer.from(key).toString('latin1');
  const wrong =
    (name === 'consistent_index' || name === 'term') &&
    (value.length !== 8 || value[0] !== 0 || (value[1] as number) > 0x1f);
  if (wrong)
    throw new BoltFormatError({
      path: store.path,
      what: `bucket meta: ${name} is not a valid raft index or term`,
      reason: 'invalidRaftPosition',
    });
}

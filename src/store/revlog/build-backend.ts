/** Builds a backend directory from rows and entries, for a restore, a migration or a received snapshot. */
import type { BackendBuilder, BucketName, RevisionRow } from '../backend.ts';
import { readKeyValueFields } from './format.ts';
import { LogBackend } from './log-backend.ts';
import type { LogBackendOptions } from './log-backend-options.ts';

export interface StoreBuilder extends BackendBuilder {
  sizeBytes(): number;
  /** Closes the files of an unfinished store, so that its directory can be removed. Does nothing after `finish`. */
  abandon(): void;
}

/**
 * Creates a builder that writes a new store into an empty or missing directory. It writes on the calling thread, so it
 * belongs in a worker or an offline tool. A crash before `finish` leaves an incomplete directory that must be removed.
 * The caller renames the directory after `finish`.
 *
 * With `inSlices`, every call is short, so that the event loop can do other work. Without it, the index entries are
 * collected, sorted and added all at once, which is cheaper overall.
 */
export function buildBackend(options: LogBackendOptions, how?: { readonly inSlices: boolean }): StoreBuilder {
  options.disk.removeTree(options.dir);
  const backend = new LogBackend(options, { build: how?.inSlices === true ? 'in slices' : 'at once' });
  return {
    addRow(row: RevisionRow): void {
      const fields = readKeyValueFields(row.value);
      backend.append({ main: row.main, sub: row.sub, tombstone: row.tombstone, kv: row.value, ...fields });
    },
    addEntry(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
      backend.put(bucket, key, value);
    },
    sizeBytes: () => backend.sizeBytes,
    abandon: () => backend.abandon(),
    finish(): Promise<void> {
      backend.finishBuild();
      return Promise.resolve();
    },
  };
}

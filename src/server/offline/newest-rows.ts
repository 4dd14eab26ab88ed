/** Finds the newest row of each key at given revisions, for stores without an index. */
import { yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import type { RevisionRow } from '../../store/backend.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { readKeyValueFields } from '../../store/revlog/format.ts';
import { PerKeyNumberArray, KeyInternTable } from './key-table.ts';
import type { OfflineToolContext } from './tool-context.ts';

const rowsPerTurn = 10_000;

export interface NewestRowIndex {
  /** Revision of the newest row; 0 if there are no rows. */
  readonly lastMain: number;
  readonly keys: KeyInternTable;
  /** For each requested revision, the main and sub revision of each key's newest row, indexed by key number. */
  readonly at: readonly { readonly main: PerKeyNumberArray; readonly sub: PerKeyNumberArray }[];
}

export async function indexNewestRowsAt(
  tool: OfflineToolContext,
  store: Pick<StoreContent, 'rows'>,
  revisions: readonly number[],
): Promise<NewestRowIndex> {
  const keys = new KeyInternTable();
  const at = revisions.map(() => ({ main: new PerKeyNumberArray(), sub: new PerKeyNumberArray() }));
  const rows = store.rows();
  let lastMain = 0;
  let count = 0;
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    lastMain = row.main;
    let n: number | undefined;
    for (const [i, rev] of revisions.entries()) {
      if (row.main > rev) continue;
      n ??= keys.add(readKeyValueFields(row.value).key);
      at[i]?.main.set(n, row.main);
      at[i]?.sub.set(n, row.sub);
    }
    if (++count % rowsPerTurn === 0) await yieldToEventLoop(tool.clock);
  }
  rows.close();
  return { lastMain, keys, at };
}

/** Whether `row` is the visible version of its key at the `i`-th revision for which `newest` was built. */
export function isNewestRowAt(newest: NewestRowIndex, i: number, row: RevisionRow): boolean {
  if (row.tombstone) return false;
  const n = newest.keys.add(readKeyValueFields(row.value).key);
  return newest.at[i]?.main.get(n) === row.main && newest.at[i]?.sub.get(n) === row.sub;
}

/**
 * Checks the result of a repair before it replaces anything. The old files are the only ones with the rows that the fault
 * has left intact, and the new file's checksums would hide any mistake.
 */
import type { Revision } from '../../backend.ts';
import type { LogSegmentFile } from '../log-file.ts';
import { type RowInventory, visitIndexedRows } from '../repair/row-inventory.ts';
import type { StoreContext } from '../store-context.ts';

/** The work of one step, which is less than 1 ms. */
const rowsPerStep = 1000;

/**
 * Compares the rows that a rewrite has copied from some files with those that were live in its snapshot: the rows of the
 * index, and those that compactions have removed since. Yields after each step.
 * @returns the revision of a row that is absent, surplus or different; undefined if there is none
 */
export function* findRewriteMismatch(
  { log, index }: Pick<StoreContext, 'log' | 'index'>,
  files: readonly LogSegmentFile[],
  copied: RowInventory,
): Generator<void, Revision | undefined> {
  const mismatches: Revision[] = [];
  yield* visitIndexedRows(index, files, (row) => {
    const i = copied.indexOf(row.version);
    if (i >= 0 && copied.matches(i, row)) copied.confirm(i);
    else mismatches[0] = row.version;
  });
  if (mismatches.length > 0) return mismatches[0];
  const kills = log.killsSince ?? [];
  for (let k = 0, count = kills.length; k < count; k += 2) {
    const revision = { main: kills[k] as number, sub: kills[k + 1] as number };
    const i = copied.indexOf(revision);
    if (i >= 0) copied.confirm(i);
    else if (files.includes(log.fileOfRevision(revision.main, revision.sub) as LogSegmentFile)) return revision;
    if (k % rowsPerStep === 0) yield;
  }
  for (let i = 0; i < copied.count; i++) {
    if (!copied.isConfirmed(i)) return copied.revision(i);
    if (i % rowsPerStep === 0) yield;
  }
  return undefined;
}

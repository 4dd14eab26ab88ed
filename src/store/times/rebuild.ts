/**
 * Builds a new table of revision times while revisions are still being added to the old one. The generators yield after
 * a few microseconds of work, and return the new table in the event loop turn in which it is complete.
 */
import type { Backend, RowScan } from '../backend.ts';
import { type RevisionTimeRun, TimeRunCursor } from './run-block.ts';
import { RevisionTimesTable } from './times-table.ts';

/**
 * Transforms a run (consecutive revisions with the same time and user) that ends at `end`, and adds the result to the
 * new table.
 */
type RunTransform = (run: RevisionTimeRun, end: number, into: RevisionTimesTable) => Iterable<void>;

function* rebuildTimesTable(from: RevisionTimesTable, enter: RunTransform): Generator<void, RevisionTimesTable, void> {
  const into = new RevisionTimesTable();
  /** The newest revision that was processed. */
  let seen = 0;
  let run: RevisionTimeRun | undefined;
  let number = from.blocks[0]?.number ?? 0;
  let runsSeen = 0;
  function* enterUpTo(end: number): Iterable<void> {
    if (run === undefined || end <= seen) return;
    yield* enter({ ...run, first: Math.max(run.first, seen + 1) }, end, into);
    seen = end;
  }
  for (;;) {
    // Revisions added to the old table while this generator was suspended are picked up by the next iteration.
    const block = from.blocks[Math.max(0, number - (from.blocks[0]?.number ?? 0))];
    if (block === undefined) break;
    if (block.number !== number) runsSeen = 0;
    number = block.number;
    const runs = new TimeRunCursor(block.bytes);
    let count = 0;
    while (runs.next()) {
      if (++count <= runsSeen) continue;
      yield* enterUpTo(runs.first - 1);
      run = { first: runs.first, time: runs.time, user: runs.user };
    }
    if (count > runsSeen) {
      runsSeen = count;
      continue;
    }
    if (block !== from.blocks.at(-1)) {
      number++;
      runsSeen = 0;
      yield;
    } else if (seen < from.last) yield* enterUpTo(from.last);
    else break;
  }
  into.last = from.last;
  return into;
}

/** Fills in unknown revision times from another member's table. */
export function fillUnknownTimes(
  from: RevisionTimesTable,
  other: RevisionTimesTable,
): Generator<void, RevisionTimesTable, void> {
  return rebuildTimesTable(from, function* (run, end, into) {
    if (run.time > 0) {
      into.begin(run);
      return;
    }
    for (let first = run.first; first <= end;) {
      const found = other.stretch(first);
      into.begin({ first, time: found?.run.time ?? 0, user: found?.run.user ?? run.user });
      first = first < other.first ? other.first : (found?.last ?? end) + 1;
      yield;
    }
  });
}

/** Marks the times of revisions `first` to `last`, inclusive, as unknown. Their users are kept. */
export function clearTimes(
  from: RevisionTimesTable,
  { first, last }: { readonly first: number; readonly last: number },
): Generator<void, RevisionTimesTable, void> {
  return rebuildTimesTable(from, (run, end, into) => {
    if (run.first < first) into.begin(run);
    if (run.first <= last && end >= first) into.begin({ ...run, first: Math.max(run.first, first), time: 0 });
    if (end > last) into.begin({ ...run, first: Math.max(run.first, last + 1) });
    return [];
  });
}

/**
 * Drops the times of compacted revisions for which the store no longer has any rows.
 * @throws the error of the backend's row scan, if the store is replaced meanwhile
 */
export function* trimCompactedTimes(
  from: RevisionTimesTable,
  backend: Pick<Backend, 'scan'>,
  compacted: number,
): Generator<void, RevisionTimesTable, void> {
  const alive = new LiveRevisions(backend.scan(0, compacted, { onCorrupt: () => undefined }));
  try {
    return yield* rebuildTimesTable(from, function* (run, end, into) {
      if (end < compacted) {
        yield* alive.upTo(run.first);
        if (alive.next > end) return;
      }
      into.begin(run);
    });
  } finally {
    alive.close();
  }
}

/** The number of rows that are scanned before the generator yields. */
const rowsPerStep = 16;

class LiveRevisions {
  readonly #scan: RowScan;
  /** The lowest revision that still has a row, at or after the one last passed to `upTo`; Infinity if none does. */
  next = 0;

  constructor(scan: RowScan) {
    this.#scan = scan;
  }

  *upTo(revision: number): Generator<void, void, void> {
    for (let rows = 1; this.next < revision; rows++) {
      this.next = this.#scan.next()?.main ?? Infinity;
      if (rows % rowsPerStep === 0) yield;
    }
  }

  close(): void {
    this.#scan.close();
  }
}

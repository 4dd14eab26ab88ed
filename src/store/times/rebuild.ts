/**
 * Creates a new table of times while revisions are still added to the old one. The generators pause
 * after some microseconds of work, and return the new table in the turn in which it is complete.
 */
import type { Backend, RowScan } from '../backend.ts';
import { type Run, RunCursor } from './run-block.ts';
import { TimesTable } from './times-table.ts';

/** Adds to the new table what it should contain of a run that lasts until `end`. */
type Enter = (run: Run, end: number, into: TimesTable) => Iterable<void>;

function* rebuilt(from: TimesTable, enter: Enter): Generator<void, TimesTable, void> {
  const into = new TimesTable();
  /** The newest revision that was processed. */
  let seen = 0;
  let run: Run | undefined;
  let number = from.blocks[0]?.number ?? 0;
  let runsSeen = 0;
  function* enterUpTo(end: number): Iterable<void> {
    if (run === undefined || end <= seen) return;
    yield* enter({ ...run, first: Math.max(run.first, seen + 1) }, end, into);
    seen = end;
  }
  for (;;) {
    // Revisions that were added during a pause are found in the next round.
    const block = from.blocks[Math.max(0, number - (from.blocks[0]?.number ?? 0))];
    if (block === undefined) break;
    if (block.number !== number) runsSeen = 0;
    number = block.number;
    const runs = new RunCursor(block.bytes);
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

/** Replaces unknown times by those that another table knows. */
export function filled(from: TimesTable, other: TimesTable): Generator<void, TimesTable, void> {
  return rebuilt(from, function* (run, end, into) {
    if (run.time > 0) {
      into.begin(run);
      return;
    }
    for (let first = run.first; first <= end;) {
      const found = other.stretch(first);
      into.begin(found === undefined ? { ...run, first } : { first, time: found.run.time, user: found.run.user ?? run.user });
      first = first < other.first ? other.first : (found?.last ?? end) + 1;
      yield;
    }
  });
}

/** Changes times or users. @param change  the new run, and the last revision for which it is right */
export function converted(
  from: TimesTable,
  change: (run: Run) => { readonly run: Run; readonly last: number },
): Generator<void, TimesTable, void> {
  return rebuilt(from, function* (run, end, into) {
    for (let { first } = run; first <= end;) {
      const changed = change({ ...run, first });
      into.begin(changed.run);
      first = changed.last + 1;
      yield;
    }
  });
}

/**
 * Removes runs before a compacted revision of which the store has no more rows. @throws the scan's
 * errors, if the store was replaced
 */
export function* trimmed(from: TimesTable, backend: Pick<Backend, 'scan'>, compacted: number): Generator<void, TimesTable, void> {
  const alive = new AliveRevisions(backend.scan(0, compacted, { onCorrupt: () => undefined }));
  try {
    return yield* rebuilt(from, function* (run, end, into) {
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

/** Number of rows between two pauses. */
const rowsPerStep = 16;

class AliveRevisions {
  readonly #scan: RowScan;
  /** The first revision with a row at or after the requested one; Infinity at the end. */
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

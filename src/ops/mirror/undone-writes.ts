/** Reports the changes that other clients have made to the copy, and that a comparison undoes. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { quote } from '../../base/text/quote.ts';
import type { KeyPair } from './compare.ts';
import type { DestinationWriter } from './destination-writer.ts';
import { parseRecord } from './record.ts';

/** The number of keys that the log names. */
const examplesMax = 5;

/** Whether a difference stems from a write at the destination, rather than from a change of the source. */
export type IsForeignChange = (pair: KeyPair) => boolean;

/**
 * @param stored  the destination's record before the comparison
 * @param writer  this process's latest writer
 * @param revision  the destination's revision before the comparison
 */
export function detectForeignChanges(
  stored: KeyValue | undefined,
  writer: DestinationWriter | undefined,
  revision: number,
): IsForeignChange {
  const record = stored && parseRecord(stored);
  const lastWrite = stored?.modRevision ?? 0;
  const lastWriter = writer?.record.lease === record?.lease ? writer : undefined;
  return ({ original, copy }) => {
    // The source has not changed this key since the copy was complete.
    if (original !== undefined && original.modRevision <= (record?.revision ?? 0)) return true;
    if (copy === undefined || copy.modRevision > revision || copy.modRevision === lastWrite) return false;
    return copy.modRevision > lastWrite || lastWriter?.isForeignRevision(copy.modRevision) === true;
  };
}

export class UndoneWrites {
  readonly #log: (message: string) => void;
  /** A round replaces the record, so the evidence of an interrupted one is kept: that of the first, and of the latest. */
  #detectors: IsForeignChange[] = [];
  #revision = 0;
  #examples: string[] = [];
  #count = 0;
  #isAnnounced = false;

  constructor(log: (message: string) => void) {
    this.#log = log;
  }

  /** Begins a comparison with the destination as of `revision`. */
  begin(detector: IsForeignChange, revision: number): void {
    this.#detectors = [...this.#detectors.slice(0, 1), detector];
    [this.#revision, this.#examples, this.#count, this.#isAnnounced] = [revision, [], 0, false];
  }

  /** Call this for each pair that differs. */
  add(pair: KeyPair): void {
    if (this.#detectors.some((isForeign) => isForeign(pair)) && ++this.#count <= examplesMax)
      this.#examples.push(quote(pair.key));
  }

  /** Call this before each write, so that the log has the revision even if the mirror is killed. */
  announce(): void {
    if (this.#count === 0 || this.#isAnnounced) return;
    this.#isAnnounced = true;
    this.#log(
      `Warning: undoing other clients' changes at the destination, such as to ${this.#examples.join(', ')}. ` +
        `Until a compaction, the destination has them at revision ${this.#revision}: to get them back, promote it and run tsetcd rollback --to ${this.#revision} there`,
    );
  }

  end(): void {
    if (this.#count > 0) this.#log(`keys whose changes by other clients were undone: ${this.#count}`);
    [this.#detectors, this.#count] = [[], 0];
  }
}

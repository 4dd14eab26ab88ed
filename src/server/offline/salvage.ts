/**
 * Counts and reports damaged data that a tool skips (`--skip-corrupt`). Each damage counts once,
 * however often the store is read.
 */
import { type BucketName, StoreCorruptError } from '../../store/backend.ts';
import type { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';

export type StoreCorruption = StoreCorruptError | BoltFormatError;

/**
 * Maximum number of damages that are reported individually; for further ones, only their number is
 * reported.
 */
const shownMax = 100;

export class SkippedCorruptionReporter {
  readonly #seen = new Set<string>();
  readonly #report: (what: string) => void;

  /**
   * @param tell  receives a line for each damage: file, offset or page, and what is known of the
   * row
   */
  constructor(tell: (what: string) => void) {
    this.#report = tell;
  }

  get count(): number {
    return this.#seen.size;
  }

  /** Reports a bucket that lost entries in one of the damaged places. */
  incomplete(bucket: BucketName): void {
    this.#report(`entries of ${bucket}; check them`);
  }

  readonly leftOut = (damage: StoreCorruption): void => {
    const { message } = damage;
    if (this.#seen.has(message)) return;
    this.#seen.add(message);
    if (this.#seen.size <= shownMax)
      this.#report(message + (damage instanceof StoreCorruptError ? describeLoss(damage) : ''));
    else if (this.#seen.size === shownMax + 1) this.#report('and more');
  };
}

/** Names the row with which a corrupt range begins, and says if that is not all. */
function describeLoss({ key, revision, lostBytes }: StoreCorruptError): string {
  const name = key === undefined ? '' : `key ${JSON.stringify(Buffer.from(key).toString('utf8'))}, `;
  const row = revision === undefined ? '' : ` (${name}revision ${revision.main})`;
  if (lostBytes === undefined) return row;
  const range = lostBytes === Infinity ? 'all from there on' : `${lostBytes} bytes`;
  return `${row}; ${range}, which may have held other writes and deletions`;
}

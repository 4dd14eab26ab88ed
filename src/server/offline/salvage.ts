/**
 * Counts and reports corrupt data that a tool skips (`--skip-corrupt`). Each corruption counts once, however often the
 * store is read.
 */
import { type BucketName, StoreCorruptError } from '../../store/backend.ts';
import type { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';

export type StoreCorruption = StoreCorruptError | BoltFormatError;

/** Maximum number of corruptions that are reported individually. The rest are only counted. */
const shownMax = 100;

export class SkippedCorruptionReporter {
  readonly #seen = new Set<string>();
  readonly #report: (what: string) => void;

  /** @param report  receives one line per corruption: file, offset or page, and what is known about the row */
  constructor(report: (what: string) => void) {
    this.#report = report;
  }

  get count(): number {
    return this.#seen.size;
  }

  /** Reports a bucket that lost entries to a corruption. */
  incomplete(bucket: BucketName): void {
    const risk = bucket.startsWith('auth') ? ': users, passwords and permissions may be outdated' : '';
    this.#report(`entries of ${bucket}; check them${risk}`);
  }

  readonly leftOut = (onCorruption: StoreCorruption): void => {
    const { message } = onCorruption;
    if (this.#seen.has(message)) return;
    this.#seen.add(message);
    if (this.#seen.size <= shownMax)
      this.#report(message + (onCorruption instanceof StoreCorruptError ? describeLoss(onCorruption) : ''));
    else if (this.#seen.size === shownMax + 1) this.#report('and more');
  };
}

/**
 * Describes what a corruption destroyed: the key and revision of the first affected row, if known, and how much more
 * data may be lost.
 */
function describeLoss({ key, revision, lostBytes }: StoreCorruptError): string {
  const name = key === undefined ? '' : `key ${JSON.stringify(Buffer.from(key).toString('utf8'))}, `;
  const row = revision === undefined ? '' : ` (${name}revision ${revision.main})`;
  if (lostBytes === undefined) return row;
  const range = lostBytes === Infinity ? 'all later revisions' : `${lostBytes} bytes`;
  return `${row}; ${range}, which may have held other writes and deletions`;
}

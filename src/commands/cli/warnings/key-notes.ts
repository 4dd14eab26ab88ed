/** Reports the keys that a bulk change skips or treats specially. */
import { pluralizeCount } from '../../../base/text/plural.ts';
import type { LockNote } from '../../../bulk/lock-key.ts';
import type { RestoreNote } from '../../../bulk/undo.ts';
import { writeStderr } from '../../process/output.ts';

type KeyNote = RestoreNote | LockNote | 'losesLease';

/** Each text is printed after the keys that it applies to. */
export const keyNoteTexts: Readonly<Record<KeyNote, string>> = {
  ended: 'skipped, because their lease has expired',
  foreign: 'skipped, because their lease is shared with keys that you may not read',
  lock: 'skipped, because they belong to locks or elections',
  exists: 'skipped, because they exist with another value or lease',
  keepsLease: 'left attached to their current lease, because their earlier lease cannot be used',
  leased: 'to be deleted despite an active lease: a running program may depend on them',
  losesLease: 'to be overwritten without a lease: they will no longer expire',
  maybeLock:
    'included, although they may belong to an election or a lock, which could then be blocked or have two holders',
};

const warningNotes: ReadonlySet<KeyNote> = new Set(['maybeLock', 'leased', 'losesLease']);

export class KeyNotes {
  readonly #counts = new Map<KeyNote, number>();

  readonly add = (note: KeyNote): void => void this.#counts.set(note, (this.#counts.get(note) ?? 0) + 1);

  print(): void {
    for (const [note, count] of this.#counts)
      writeStderr(
        `${warningNotes.has(note) ? 'Warning: ' : ''}${pluralizeCount(count, 'key')} ${keyNoteTexts[note]}\n`,
      );
  }

  /** Yields the changes of a plan, then prints the notes that were added meanwhile. */
  async *printAfter<T>(changes: AsyncIterable<T>): AsyncGenerator<T, void> {
    yield* changes;
    this.print();
  }
}

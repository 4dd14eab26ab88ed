/**
 * The revisions pinned by long reads in progress. A compaction sets its revision at once, but deletes rows only when
 * these reads have finished.
 */

export interface RevisionPin {
  readonly rev: number;
  /**
   * Called when a compaction begins to wait for this read to finish. The read should then stop waiting for a slow
   * client.
   */
  onAwaited: (() => void) | undefined;
}

interface Waiter {
  readonly rev: number;
  readonly ready: () => void;
}

export class ReadRevisionPins {
  readonly #pins = new Set<RevisionPin>();
  #waiters: Waiter[] = [];

  pin(rev: number): RevisionPin {
    const pin = { rev, onAwaited: undefined };
    this.#pins.add(pin);
    return pin;
  }

  release(pin: RevisionPin): void {
    this.#pins.delete(pin);
    if (this.#waiters.length === 0) return;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const w of waiters) this.whenNoneBelow(w.rev, w.ready);
  }

  isAwaited(pin: RevisionPin): boolean {
    return this.#waiters.some((w) => pin.rev < w.rev);
  }

  /**
   * Runs `ready` as soon as no reader uses a revision below `rev`. This cannot wait forever: new readers below `rev`
   * are refused, and existing readers stop waiting for slow clients once a compaction waits for them.
   */
  whenNoneBelow(rev: number, ready: () => void): void {
    const below = [...this.#pins].filter((pin) => pin.rev < rev);
    if (below.length === 0) {
      ready();
      return;
    }
    this.#waiters.push({ rev, ready });
    for (const pin of below) {
      const { onAwaited } = pin;
      pin.onAwaited = undefined;
      onAwaited?.();
    }
  }

  /** Forgets all readers after the store's content was replaced. */
  clear(): void {
    this.#pins.clear();
    this.#waiters = [];
  }
}

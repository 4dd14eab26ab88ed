/** Rewrites every segment that has dead rows, on request. The member keeps serving meanwhile. */
import { failpoint, awaitFailpoint } from '../../../base/failpoint.ts';
import { obsoleteBytes } from './rewrite-groups.ts';
import type { StoreComponents } from '../store-components.ts';

export class Defragmentation {
  readonly #parts: StoreComponents;
  #running: Promise<void> | undefined;
  /** Resolves the promise of the waiting callers. */
  #resolveEnded: () => void = () => undefined;

  constructor(parts: StoreComponents) {
    this.#parts = parts;
  }

  /** Resolves when the space has been freed. Concurrent callers share one defragmentation. */
  run(): Promise<void> {
    this.#running ??= new Promise<void>((resolve, reject) => {
      this.#resolveEnded = resolve;
      this.#run().then(resolve, reject);
    }).finally(() => {
      this.#running = undefined;
      this.#parts.rewrites.isHeld = false;
    });
    return this.#running;
  }

  /** Resolves when the running defragmentation has ended, whether or not it succeeded. */
  get ended(): Promise<void> | undefined {
    return this.#running?.catch(() => undefined);
  }

  giveUp(): void {
    this.#resolveEnded();
  }

  async #run(): Promise<void> {
    const { log, commits, rewrites, state } = this.#parts;
    rewrites.isHeld = true;
    for (const point of ['defragOpenFileError', 'defragdbFail']) {
      const text = failpoint(point);
      if (text !== undefined) throw new Error(text);
    }
    await awaitFailpoint('defragBeforeCopy');
    if (this.#parts.isDisposed) return;
    await rewrites.ended;
    if (obsoleteBytes(log.tail) > 0) {
      commits.leaveTail = true;
      await commits.committed();
      if (commits.leaveError !== undefined) throw commits.leaveError;
    }
    // Wait until the new segment holds a complete image (full copy) of the small buckets, since rewriting the older
    // segments drops theirs.
    while (commits.isImageInProgress) await commits.committed();
    await commits.committed();
    await rewrites.rewriteEverything();
    await awaitFailpoint('defragBeforeRename');
    if (this.#parts.isDisposed) return;
    state.size.defragment();
    commits.noteState();
    await commits.committed();
  }
}

/**
 * The memory through which `IncrementalSync` hands one sync at a time to its thread. It is shared memory, and not a
 * message port, since the writer is synchronous and may not return to its event loop between two syncs.
 */
import { fdatasyncSync } from 'node:fs';

/** Indexes into the `Int32Array`. `errno` is 0 after a successful sync, and `ms` is its duration. */
export const SyncSlotField = { state: 0, fd: 1, errno: 2, ms: 3 } as const;
export const syncSlotBytes = 16;

/** The writer sets `queued`. Whoever changes that to `running` does the sync, and then sets `idle`. */
export const SyncSlotState = { idle: 0, queued: 1, running: 2 } as const;

/** An `errno` for errors that have none. */
const unknownErrno = -4094;

/** Does the queued sync, unless there is none or the other thread has taken it. */
export function runQueuedSync(slot: Int32Array): void {
  const { queued, running, idle } = SyncSlotState;
  if (Atomics.compareExchange(slot, SyncSlotField.state, queued, running) !== queued) return;
  let errno = 0;
  const startMs = performance.now();
  try {
    fdatasyncSync(Atomics.load(slot, SyncSlotField.fd));
  } catch (error) {
    errno = (error as NodeJS.ErrnoException).errno ?? unknownErrno;
  }
  Atomics.store(slot, SyncSlotField.errno, errno);
  Atomics.store(slot, SyncSlotField.ms, performance.now() - startMs);
  Atomics.store(slot, SyncSlotField.state, idle);
  Atomics.notify(slot, SyncSlotField.state);
}

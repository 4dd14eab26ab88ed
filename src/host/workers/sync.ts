/** The entry point of the thread that syncs files for `IncrementalSync`. */
import { workerData } from 'node:worker_threads';
import { runQueuedSync, SyncSlotField, SyncSlotState } from '../disk/sync-slot.ts';

const slot = workerData as Int32Array;
for (;;) {
  const state = Atomics.load(slot, SyncSlotField.state);
  if (state === SyncSlotState.queued) runQueuedSync(slot);
  else Atomics.wait(slot, SyncSlotField.state, state);
}

/**
 * A raft log whose writes can be held back. Raft then acknowledges no entry and casts no vote, exactly as when the disk
 * stalls, so the member does not count towards a quorum. `PendingWrites` limits the number of held writes.
 */
import type { DurableRaftLog } from './raft-storage.ts';

export interface HeldLog extends DurableRaftLog {
  /** Passes the held writes on, in order. */
  resume(): void;
}

/** @param isHeld  is asked before each write */
export function createHeldLog(log: DurableRaftLog, isHeld: () => boolean): HeldLog {
  const held: (() => void)[] = [];
  return {
    ...(log.history && { history: log.history.bind(log) }),
    ...(log.freeBytes && { freeBytes: log.freeBytes.bind(log) }),
    release: (index) => log.release(index),
    lost: (index) => log.lost(index),
    save(entries, hardState, sync, done) {
      if (held.length === 0 && !isHeld()) log.save(entries, hardState, sync, done);
      else held.push(log.save.bind(log, entries, hardState, sync, done));
    },
    saveSnapshot(snapshot, done) {
      if (held.length === 0 && !isHeld()) log.saveSnapshot(snapshot, done);
      else held.push(log.saveSnapshot.bind(log, snapshot, done));
    },
    resume() {
      for (const write of held.splice(0)) write();
    },
  };
}

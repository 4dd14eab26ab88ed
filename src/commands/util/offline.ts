/** The offline tools and everything they need, loaded only when one of them runs. */
import { spareAddresses } from '../../host/address-space.ts';
import { FileOwner } from '../../host/file-owner.ts';
import { createLog, openSink, type Sink } from '../../host/log.ts';
import { RealClock } from '../../host/real-clock.ts';
import { RealDisk } from '../../host/real-disk.ts';
import { hostResolver } from '../../server/peer/resolve-host.ts';
import type { Progress, Tool } from '../../server/offline/tool.ts';
import { escapesControls, stderr } from '../process/output.ts';

/**
 * Opened once, since a long-running command may use tools many times, and each opening could take a
 * file descriptor.
 */
let standardError: Sink | undefined;

/** Paths and names in the log must stay text on a terminal, like all other output. */
const terminal: Sink = { write: stderr, flush: () => undefined, close: () => undefined };

/**
 * Creates the environment for a tool: the real disk, and a log to standard error as in etcdutl.
 * @param dataDir  its owner also gets what root creates; empty: the owner of each parent directory
 */
export function realTool(lockTimeoutMs: number, progress?: (done: Progress) => void, dataDir?: string): Tool {
  spareAddresses();
  const sinks = [escapesControls(2) ? terminal : (standardError ??= openSink('stderr'))];
  const log = (level: 'info' | 'warn'): ReturnType<typeof createLog> => createLog({ level, format: 'console', wholeSeconds: true, sinks });
  const clock = new RealClock();
  return {
    disk: new RealDisk({ owner: dataDir === undefined ? undefined : new FileOwner(dataDir) }),
    clock,
    log: log('info'),
    // Messages of the store about its segments and checkpoints do not matter to a short command.
    storageLog: log('warn'),
    lockTimeoutMs,
    resolveHost: hostResolver(() => clock.mono()),
    progress,
  };
}

export { checkSnapshot } from '../../server/offline/check-snapshot.ts';
export { defragDataDir } from '../../server/offline/defrag.ts';
export { OfflineError } from '../../server/offline/errors.ts';
export { hashKv } from '../../server/offline/hash-kv.ts';
export { copyNameOf, copyRoom, type CopyRoom } from '../../server/offline/kept-copy.ts';
export { migrateFromEtcd, migrateToEtcd } from '../../server/offline/move.ts';
export { checkNewMember, restoreSnapshot } from '../../server/offline/restore.ts';
export { Salvage } from '../../server/offline/salvage.ts';
export { snapshotStatus } from '../../server/offline/snapshot-status.ts';
export { byLog, entriesBeyond, makeSole, readSurvivor, type Survivor } from '../../server/offline/survivor.ts';
export { migrateStorage, parseTargetVersion } from '../../server/offline/storage-version.ts';

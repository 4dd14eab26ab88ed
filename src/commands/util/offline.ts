/** The offline tools and everything they need, loaded only when one of them runs. */
import { conserveAddressSpace } from '../../host/address-space.ts';
import { FileOwner } from '../../host/disk/file-owner.ts';
import { createLog, openLogSink } from '../../host/log/log.ts';
import { RealClock } from '../../host/real-clock.ts';
import { RealDisk } from '../../host/disk/real-disk.ts';
import { createHostResolver } from '../../server/peer/resolve-host.ts';
import type { OfflineToolProgress, OfflineToolContext } from '../../server/offline/tool-context.ts';
import { escapesControlChars, writeStderr } from '../process/output.ts';
import type { LogSink } from '../../host/log/log-sink.ts';

/**
 * The log sink for standard error. It is opened once, since a long-running command may run offline tools many times,
 * and each open could use a file descriptor.
 */
let standardError: LogSink | undefined;

/** The log sink for a terminal. It uses `writeStderr`, which escapes control characters in paths and names. */
const terminal: LogSink = { write: writeStderr, flush: () => undefined, close: () => undefined };

/**
 * Creates the environment for a tool: the real disk, and a log to standard error as in etcdutl.
 * @param dataDir  when running as root, new files get this directory's owner; if empty, the owner of their parent
 * directory
 */
export function createOfflineToolContext(
  lockTimeoutMs: number,
  progress?: (done: OfflineToolProgress) => void,
  dataDir?: string,
): OfflineToolContext {
  conserveAddressSpace();
  const sinks = [escapesControlChars(2) ? terminal : (standardError ??= openLogSink('stderr'))];
  const log = (level: 'info' | 'warn'): ReturnType<typeof createLog> =>
    createLog({ level, format: 'console', wholeSeconds: true, sinks });
  const clock = new RealClock();
  return {
    disk: new RealDisk({ owner: dataDir === undefined ? undefined : new FileOwner(dataDir) }),
    clock,
    log: log('info'),
    // Messages of the store about its segments and checkpoints do not matter to a short command.
    storageLog: log('warn'),
    lockTimeoutMs,
    resolveHost: createHostResolver(() => clock.mono()),
    progress,
  };
}

export { checkSnapshotRestorable } from '../../server/offline/check-snapshot.ts';
export { defragDataDir } from '../../server/offline/defrag.ts';
export { OfflineToolError } from '../../server/offline/errors.ts';
export { computeOfflineHashKv } from '../../server/offline/hash-kv.ts';
export {
  defaultRescueCopyPath,
  measureRescueCopySpace,
  type RescueCopySpace,
} from '../../server/offline/rescue-copy.ts';
export { migrateFromEtcd, migrateToEtcd } from '../../server/offline/migrate-data-dir.ts';
export { checkRestorePreconditions, restoreSnapshot } from '../../server/offline/restore.ts';
export { SkippedCorruptionReporter } from '../../server/offline/salvage.ts';
export { readSnapshotStatus } from '../../server/offline/snapshot-status.ts';
export {
  compareByNewestLog,
  countDivergentEntries,
  forceSingleMemberCluster,
  readSurvivingMember,
  type SurvivingMember,
} from '../../server/offline/survivor.ts';
export { migrateStorageVersion, parseTargetVersion } from '../../server/offline/storage-version.ts';

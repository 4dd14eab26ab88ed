/**
 * Writes a raft log that starts with a raft snapshot at the store's position. Older entries are omitted: in a cluster
 * that once ran etcd 3.5 or older, some are v2 API requests, which make a newer etcd exit when it reads them. After a
 * downgrade, some set a cluster version on which the older etcd panics.
 */
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import type { Entry } from '../../raft/types.ts';
import { isV2Entry } from '../apply/v2-request.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { confStateOfMembers, readStoredMembers } from '../membership/conf-state.ts';
import { encodeSnapshotData } from '../bootstrap/legacy-log.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import type { WalReplayResult } from '../wal/replay.ts';
import { WAL } from '../wal/wal.ts';
import type { OfflineToolContext } from './tool-context.ts';

/** Whether a log contains a v2 request at or below `index`. */
export function walHasV2Requests(wal: Pick<WalReplayResult, 'entries'>, index: number): boolean {
  return wal.entries.some((entry) => entry.Index <= index && isV2Entry(entry));
}

/** Writes the log and the snapshot of a new directory. @throws DiskError */
export async function writeTruncatedWal(
  tool: OfflineToolContext,
  paths: Pick<DataDirPaths, 'snapDir' | 'walDir'>,
  from: {
    readonly wal: WalReplayResult;
    readonly store: StoreContent;
    readonly position: { readonly index: number; readonly term: number };
  },
): Promise<void> {
  const { disk, clock, storageLog: log } = tool;
  const { wal: old, store, position } = from;
  const metadata = { ...position, confState: confStateOfMembers(readStoredMembers(store)) };
  new Snapshotter({ disk, dir: paths.snapDir, log }).saveSync({ metadata, data: encodeSnapshotData(store) });

  const { promise: failure, reject: onFatal } = Promise.withResolvers<never>();
  const wal = WAL.create(
    { disk, clock, dir: paths.walDir, log, onFatal },
    Metadata.encode(Metadata.decode(old.metadata)),
  );
  const rest: Entry[] = old.entries.filter((entry) => entry.Index > position.index);
  const state = { ...old.hardState, commit: Math.max(old.hardState.commit, position.index) };
  const written = new Promise<void>((resolve) => {
    wal.saveSnapshot(metadata, () => undefined);
    wal.save(rest, state, true, resolve);
  });
  try {
    await Promise.race([written, failure]);
  } finally {
    await wal.close();
  }
}

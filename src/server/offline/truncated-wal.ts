/**
 * Writes a raft log that starts with a raft snapshot at the store's position. Older entries are omitted: in a cluster
 * that once ran etcd 3.5 or older, some are v2 API requests, which make a newer etcd exit when it reads them.
 */
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { utf8Text } from '../../base/bytes.ts';
import type { DiskError } from '../../base/disk.ts';
import { type ConfState, type Entry, EntryType } from '../../raft/types.ts';
import { isV2Request } from '../apply/v2-request.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { confStateOfMembers, readStoredMembers } from '../membership/conf-state.ts';
import { encodeV2StoreSnapshot } from '../membership/v2-snapshot.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import type { WalReplayResult } from '../wal/replay.ts';
import { WAL } from '../wal/wal.ts';
import type { OfflineToolContext } from './tool-context.ts';

/** Whether a log contains a v2 request at or below `index`. */
export function walHasV2Requests(wal: Pick<WalReplayResult, 'entries'>, index: number): boolean {
  return wal.entries.some(
    (entry) => entry.Index <= index && entry.Type === EntryType.EntryNormal && isV2Request(entry.Data),
  );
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
  const members = readStoredMembers(store);
  const confState: ConfState = confStateOfMembers(members);
  const metadata = { ...position, confState };
  const removed = store.entries('members_removed').map(([key]) => BigInt(`0x${utf8Text(key)}`));
  const version = store.entries('cluster').find(([key]) => utf8Text(key) === 'clusterVersion')?.[1];
  const data = encodeV2StoreSnapshot({
    members,
    removed,
    version: version === undefined ? undefined : utf8Text(version),
  });
  new Snapshotter({ disk, dir: paths.snapDir, log }).saveSync({ metadata, data });

  let failed: (error: DiskError) => void = () => undefined;
  const failure = new Promise<never>((_, reject) => (failed = reject));
  const wal = WAL.create(
    { disk, clock, dir: paths.walDir, log, onFatal: (error) => failed(error) },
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

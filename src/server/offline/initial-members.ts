/** Fills the store of a member that was killed before its first commit. */
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { type Entry, EntryType } from '../../raft/types.ts';
import { defaultBackendOptions, openBackend } from '../../store/revlog/log-backend.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { ClusterMembership } from '../membership/cluster.ts';
import { decodeMemberContext } from '../membership/member-json.ts';
import type { OfflineToolContext } from './tool-context.ts';

/** Applies the entries with which every log begins: one for each initial member, all in term 1. */
export async function applyInitialMembers(
  { disk, clock, storageLog: log }: OfflineToolContext,
  paths: DataDirPaths,
  entries: readonly Entry[],
): Promise<void> {
  const backend = openBackend({ ...defaultBackendOptions, disk, clock, log, dir: paths.backendDir });
  try {
    const cluster = new ClusterMembership(backend, 0n);
    for (const { Type, Term, Index, Data } of entries) {
      if (Type !== EntryType.EntryConfChange || Term !== 1) break;
      cluster.add(decodeMemberContext(ConfChangeCodec.decode(Data).context).member);
      backend.setConsistentIndex(Index, Term);
    }
  } catch (error) {
    backend.abandon();
    throw error;
  }
  await backend.close();
}

/**
 * Keeps entries that etcd 3.5 or older wrote from being applied again. A new or lagging member would stop at a v2 write,
 * and would reject requests that the old version accepted. After a raft snapshot, it gets the store instead.
 */
import type { Backend } from '../../store/backend.ts';
import { readClusterVersion, readRemovedIds, readStoredMembers } from '../membership/conf-state.ts';
import { encodeV2StoreSnapshot } from '../membership/v2-snapshot.ts';
import { isV2Entry } from '../apply/v2-request.ts';
import type { BootstrapResult } from './bootstrap-options.ts';

/** The data of a raft snapshot at the store's position. */
export function encodeSnapshotData(store: Pick<Backend, 'entries'>): Uint8Array {
  return encodeV2StoreSnapshot({
    members: readStoredMembers(store),
    removed: readRemovedIds(store),
    version: readClusterVersion(store),
  });
}

/** Takes a raft snapshot at the applied index if the log has v2 requests up to there, and returns the state after it. */
export async function snapshotLegacyEntries(state: BootstrapResult): Promise<BootstrapResult> {
  const { raftInitial, snapshotter, wal, backend } = state;
  const { applied: index, hardState, confState, entries } = raftInitial;
  const applied = entries.filter((entry) => entry.Index <= index);
  const term = applied.at(-1)?.Term;
  if (term === undefined || !applied.some(isV2Entry)) return state;
  const metadata = { index, term, confState };
  // The order of rule D-7. The store is durable, since nothing was applied yet.
  snapshotter.saveSync({ metadata, data: encodeSnapshotData(backend) });
  await new Promise<void>((resolve) => wal.save([], hardState, true, resolve));
  await new Promise<void>((resolve) => wal.saveSnapshot(metadata, resolve));
  snapshotter.recorded(index);
  const rest = entries.slice(applied.length);
  return {
    ...state,
    snapshotIndex: index,
    raftInitial: { ...raftInitial, entries: rest, snapshotIndex: index, snapshotTerm: term },
  };
}

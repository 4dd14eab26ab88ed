/**
 * Remembers, in the member's directory, which members this one has removed because it was forced to go
 * on alone, and when. It tells them, since they may have gone on without it
 * (`peer/removal-notices.ts`).
 */
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { RaftConfig } from '../../raft/machine.ts';
import { type Entry, type MemberId, ConfChangeType, EntryType } from '../../raft/types.ts';
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { readMemberTimestamps, writeMemberTimestamps } from './member-timestamps.ts';

export const forceRemovedFileName = 'forced-out';
const title = 'removed when this member was forced to go on alone, and when, in seconds since 1970:';

/** @param added  the entries with which the member goes on alone. @throws DiskError */
export function recordForceRemovedMembers(
  disk: Disk,
  memberDir: string,
  { added, nowMs, log }: { added: readonly Entry[]; nowMs: number; log: Pick<Log, 'warn'> },
): void {
  const changes = added.map((entry) => ConfChangeCodec.decode(entry.Data));
  const removed = changes.filter(({ type }) => type === ConfChangeType.ConfChangeRemoveNode);
  // With the flag left in its settings, a member that is alone already is forced again at each start.
  if (removed.length === 0) return;
  const path = `${memberDir}/${forceRemovedFileName}`;
  const ids = readMemberTimestamps(disk, path, log);
  for (const { nodeId } of removed) ids.set(nodeId, Math.floor(nowMs / 1000));
  writeMemberTimestamps(disk, path, { title, ids });
}

/**
 * Returns those that the log removes, but the store still contains: this member was forced to go on
 * alone, and has not served since.
 */
export function unappliedForcedRemovals(
  forcedOut: ReadonlyMap<MemberId, number>,
  { entries, hardState, applied }: Pick<RaftConfig['initial'], 'entries' | 'hardState' | 'applied'>,
): readonly MemberId[] {
  if (forcedOut.size === 0) return [];
  const ahead = entries.filter(
    ({ Type, Index }) => Type === EntryType.EntryConfChange && Index > applied && Index <= hardState.commit,
  );
  const removed = ahead
    .map(({ Data }) => ConfChangeCodec.decode(Data))
    .filter(({ type }) => type === ConfChangeType.ConfChangeRemoveNode);
  return removed.map(({ nodeId }) => nodeId).filter((id) => forcedOut.has(id));
}

export const readForceRemovedMembers = (
  disk: Disk,
  memberDir: string,
  log: Pick<Log, 'warn'>,
): ReadonlyMap<MemberId, number> => readMemberTimestamps(disk, `${memberDir}/${forceRemovedFileName}`, log);

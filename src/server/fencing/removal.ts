/** How a member reports and remembers that it was removed from the cluster. */
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import { Markers } from './markers.ts';

interface MemberPaths {
  readonly walDir: string;
  readonly memberDir: string;
}

/** The member was removed from the cluster. As in etcd, its process exits with status 0. */
export class MemberRemovedError extends Error {
  readonly code = 'member-removed';
}

/**
 * The directories that may have the marker `removed`. It is written beside the log that it describes, so that a restored
 * log does not inherit it. A stored one also counts in the member's directory.
 */
export const listRemovalMarkerDirs = ({ walDir, memberDir }: MemberPaths): string[] => [walDir, memberDir];

/** @throws DiskError */
export function forgetRemoval(disk: Disk, paths: MemberPaths, log: Pick<Log, 'warn'>): void {
  for (const dir of listRemovalMarkerDirs(paths)) new Markers(disk, dir, log).remove('removed');
}

/**
 * Logs the removal, and returns the error with which the member stops.
 * @param forcedBy  the member that removed this one by forcing a new cluster; `noMemberId` if peers report the removal
 * but name no such member; undefined if the removal is in this member's own log
 */
export function logRemoval(log: Log, forcedBy: MemberId | undefined): MemberRemovedError {
  const error = 'the member has been permanently removed from the cluster';
  log.warn('server error', { error });
  // After a regular removal, tell the operator to delete the data directory. If a peer may have forced a new cluster,
  // warn against deleting it: this member may have the only copy of the latest writes, and the other former members
  // may still be serving where this one cannot reach them.
  const message = 'data-dir used by this member must be removed';
  if (forcedBy === undefined) log.warn(message);
  else if (forcedBy === noMemberId)
    log.warn(message, {
      unless:
        'the cluster was rescued, or forced to continue with one member: in that case keep the data directory, since it may have the only copy of some writes',
    });
  else
    log.warn(
      'another member was forced into a new cluster (--force-new-cluster, cluster rescue), and has removed this one. Keep the data directory: it may have the only copy of some writes. ' +
        'If the rest of the old cluster is still serving, start this member again once it can reach those members. To join the new cluster, start with an empty directory and --join set to the address of that cluster',
      { event: 'removedByForcedCluster', 'remote-peer-id': forcedBy },
    );
  return new MemberRemovedError(error);
}

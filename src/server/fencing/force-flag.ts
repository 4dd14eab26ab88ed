/**
 * Recognizes a `--force-new-cluster` that was left in the configuration while the cluster grew again. The other checks
 * of a forced start need running peers, so they pass if this member boots first after a power failure.
 */
import type { MemberId } from '../../raft/types.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import type { Markers } from './markers.ts';

/** Call this for each accepted start. @param members  the members that this one knows before it forces a new cluster */
export function recordForceFlag(markers: Markers, hasFlag: boolean, members: readonly ClusterMember[]): void {
  if (hasFlag) markers.tryWrite('force-flag', new Set(members.map(({ id }) => id)));
  else markers.remove('force-flag');
}

/** Refuses a start with the flag if the previous start had it too, and another member has joined since. */
export function checkForceFlag(
  markers: Markers,
  memberId: MemberId,
  members: readonly ClusterMember[],
): { readonly reason: string; readonly message: string; readonly isFinal: true } | undefined {
  if (!markers.has('force-flag')) return undefined;
  // An interrupted forced start still lists the old members. A member that has never started has no name, and no data.
  const known = markers.read('force-flag');
  if (!members.some(({ id, name }) => id !== memberId && name !== '' && !known.has(id))) return undefined;
  return {
    reason: 'forceFlagLeft',
    isFinal: true,
    message:
      '--force-new-cluster was already set at the previous start, and other members have joined since: it would remove them, and lose the writes that this member has missed. Start this member without that flag. ' +
      'If those members are lost too, run tsetcd cluster rescue, or start once without the flag and then with it, or add --unsafe-skip-fencing',
  };
}

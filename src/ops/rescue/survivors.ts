/** Checks the data directories that a rescue chooses from. */
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import { defaultRevisionBump } from '../../api/revision-bump.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { SurvivingMember } from '../../server/offline/survivor.ts';

export const isRescued = ({ rescuedFrom }: SurvivingMember): boolean => rescuedFrom !== undefined;

export function nameOf({ members }: SurvivingMember, id: bigint): string {
  const name = members.find((m) => m.id === id)?.name ?? '';
  return name === '' ? formatUnpaddedHexId(id) : quoteIfUnprintable(argumentToBytes(name));
}

/** @throws OperationError unless the survivors' logs can be compared */
export function checkSameCluster(found: readonly SurvivingMember[]): void {
  const [first] = found;
  for (const [i, s] of found.entries()) {
    if (s.clusterId !== first?.clusterId)
      throw new OperationError(
        'usage',
        `${s.dataDir} belongs to cluster ${formatUnpaddedHexId(s.clusterId)}, and ${first?.dataDir} to ${formatUnpaddedHexId(first?.clusterId ?? 0n)}`,
        { reason: 'dataDirsOfDifferentClusters' },
      );
    const twin = found.slice(0, i).find((o) => o.memberId === s.memberId);
    if (twin !== undefined)
      throw new OperationError(
        'usage',
        `${s.dataDir} and ${twin.dataDir} belong to the same member: pass only the newer copy`,
        { reason: 'dataDirsOfSameMember' },
      );
  }
  const removed = found.find((s) => s.removed.has(s.memberId));
  if (removed !== undefined)
    throw new OperationError(
      'failed',
      `nothing was done: ${nameOf(removed, removed.memberId)} (${removed.dataDir}) was removed from its cluster, and cannot be used. The other members may have later writes, so look for their data directories first. ` +
        `If nothing else is left, start a new cluster with the removed member's data: tsetcd util snapshot restore ${quoteShellWord(`${removed.dataDir}/member/snap/db`)} --skip-hash-check --data-dir NEW --bump-revision=${defaultRevisionBump} --mark-compacted`,
      { reason: 'survivorRemoved' },
    );
  // Two raft logs are comparable only while their members belong to the same cluster, so check whether one member has
  // removed the other.
  for (const s of found)
    for (const other of found)
      if (s.removed.has(other.memberId)) {
        const [own, absent] = [nameOf(s, s.memberId), nameOf(other, other.memberId)];
        throw new OperationError(
          'failed',
          `nothing was done: for ${own} (${s.dataDir}), ${absent} (${other.dataDir}) is no longer a member. ` +
            `Either ${absent} was removed, or an earlier rescue forced ${own} into a new cluster. Each may have writes that the other lacks, and only one can be kept, so pass only the directory that you want to keep. ` +
            `If nothing was written on ${own} since that rescue, pass the copy that the rescue saved (${s.dataDir}.before-rescue or ${s.dataDir}/before-rescue) instead of ${s.dataDir}`,
          { reason: 'survivorsDiverged' },
        );
      }
}

/** @throws OperationError if a survivor has run since it was first read */
export function checkUnchanged(before: readonly SurvivingMember[], found: readonly SurvivingMember[]): void {
  const changed = found.find((s) => {
    const then = before.find((b) => b.dataDir === s.dataDir);
    return then?.lastIndex !== s.lastIndex || then.lastTerm !== s.lastTerm;
  });
  if (changed !== undefined)
    throw new OperationError(
      'failed',
      `nothing was done: ${nameOf(changed, changed.memberId)} (${changed.dataDir}) was started while this prompt was open. Stop it, and run the command again`,
      { reason: 'memberStartedMeanwhile' },
    );
}

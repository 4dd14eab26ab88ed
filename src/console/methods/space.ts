/** Shows what fills a database, and frees its space. */
import { KV, Maintenance } from '../../api/gen/methods.ts';
import { Usage } from '../../api/gen/tsetcdpb.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { quotaWarningRatio } from '../../client/health/cluster-health.ts';
import { describeLargestPrefixes, indexScanMs } from '../../client/health/space-advice.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { type ClusterAccess, clusterCallTimeoutMs } from '../access.ts';
import { BadRequest } from '../bytes.ts';
import { isKnownRestricted } from '../known-permissions.ts';
import type { ConsoleResponse } from '../protocol.ts';
import { connectToMember, rootCauseMessage } from './cluster.ts';
import type { ConsoleRequest } from './request.ts';
import { fetchCurrentMembers } from '../../client/health/member-list.ts';

export async function handleLargestPrefixes({
  access,
  signal,
}: ConsoleRequest<'largestPrefixes'>): Promise<ConsoleResponse<'largestPrefixes'>> {
  const usage = isKnownRestricted(access)
    ? undefined
    : await access.client
        .call(Usage.report, { largestPrefixes: true }, { timeoutMs: indexScanMs, signal })
        .catch(() => undefined);
  return { text: describeLargestPrefixes(usage?.largestPrefixes ?? []) };
}

/**
 * Compacts the whole history, then defragments one voter at a time, the leader last.
 * @returns a line for each member that may raise the alarm again
 * @throws BadRequest, before anything is changed, if a member cannot be reached
 */
export async function freeSpace(access: ClusterAccess, slow: CallOptions): Promise<string[]> {
  const soon = { timeoutMs: clusterCallTimeoutMs };
  const started = (await fetchCurrentMembers(access.client, soon)).filter((m) => m.clientURLs.length > 0);
  const members = await Promise.all(
    started.map(async (member) => ({
      ...member,
      ...(await connectToMember(access, member, soon).catch((error: unknown) => {
        // Defragmenting blocks an etcd member, which the quorum may not survive while another one is down.
        throw new BadRequest(
          `nothing was done: ${member.name} does not answer (${rootCauseMessage(error)}). Start it, or compact and defragment the others yourself`,
        );
      })),
    })),
  );
  const { header } = await access.client.call(KV.range, { key: new Uint8Array(1), countOnly: true }, soon);
  await access.client.call(KV.compact, { revision: header?.revision, physical: true }, slow).catch((error: unknown) => {
    if (findEtcdErrorName(error) !== 'compacted') throw error;
  });
  const problems: string[] = [];
  members.sort((a, b) => Number(a.ID === a.status.leader) - Number(b.ID === b.status.leader));
  for (const { client, name, isLearner } of members) {
    if (!isLearner) await client.call(Maintenance.defragment, {}, slow);
    const { dbSize, dbSizeQuota } = await client.status(soon);
    const remedy = isLearner
      ? 'a learner cannot be defragmented, so remove it and add it again'
      : 'delete keys, then free space again';
    if (dbSizeQuota > 0 && dbSize > dbSizeQuota * quotaWarningRatio)
      problems.push(`${name} still uses ${humanBytes(dbSize)} of ${humanBytes(dbSizeQuota)}: ${remedy}.`);
  }
  return problems;
}

/** Finds out whether members besides the survivors still run. */
import { Client } from '../../client/client.ts';
import { isGrpcProxyMemberList, fetchMemberList } from '../../client/health/member-list.ts';
import { checkCluster } from '../../client/health/cluster-check.ts';
import { listenForPeerConnection } from '../peer-listener.ts';
import { sleep } from '../../base/sleep.ts';
import { ignoreRpcError } from '../../client/errors.ts';
import type { OperationClock } from '../../base/clock.ts';
import type { ClientOptions } from '../../client/options.ts';
import type { SurvivingMember } from '../../server/offline/survivor.ts';
import { nameOf } from './survivors.ts';
import {
  isComparable,
  isServing,
  isSurvivor,
  type PossiblyLiveMember,
  type RescueFacts,
  wasBootstrappedAgain,
} from './decide.ts';

/** Timeout for probing a member, ms. */
const probeMs = 3000;
/** Time for a new leader to learn the commit index, ms. */
const newLeaderMs = 1000;

export interface RescueProbeOptions {
  /** Its endpoints are probed beside the members' own URLs. */
  readonly client: ClientOptions;
  /** Options for further endpoints, which may belong to another cluster. */
  readonly clientAt: (endpoints: readonly string[]) => ClientOptions;
  readonly clock: OperationClock;
}

/** Probes the other members of the survivors' cluster. Changes nothing. */
export async function collectRescueFacts(
  newest: SurvivingMember,
  found: readonly SurvivingMember[],
  options: RescueProbeOptions,
): Promise<RescueFacts> {
  const { members, unknownEndpoints } = await checkCluster(options.client, {
    timeoutMs: probeMs,
    clusterId: newest.clusterId,
    members: newest.members.map((m) => ({
      ID: m.id,
      name: m.name,
      peerURLs: [...m.peerUrls],
      clientURLs: [...m.clientUrls],
      isLearner: m.isLearner,
    })),
  });
  const known = members.map((m) => ({ ...m, who: nameOf(newest, m.id) }));
  const answers = [...known, ...unknownEndpoints.map((s) => ({ ...s, who: 'a member', takesPart: undefined }))];
  const doubts: PossiblyLiveMember[] = [
    ...known.filter((m) => m.mayLive && !isSurvivor(found, m.id)),
    ...unknownEndpoints.map((s) => ({ who: `an unidentified member at ${s.endpoint}`, why: s.why })),
  ];
  const facts = { found, newest, answers, doubts };
  if (answers.some(isServing)) return inspectServingCluster(facts, options);
  // The other members may be running at new addresses that the survivor does not know. To detect them, listen on the
  // survivor's peer URLs, to which they would keep connecting.
  if (answers.every((m) => m.status === undefined) && newest.members.some((m) => !isSurvivor(found, m.id))) {
    const url = await listenForPeerConnection(
      newest.members.flatMap((m) => (isSurvivor(found, m.id) ? m.peerUrls : [])),
    );
    if (url !== undefined)
      doubts.push({
        who: 'another member',
        why: `the peer URL ${url} still receives connections, so that member is probably running`,
      });
  }
  return facts;
}

async function inspectServingCluster(probed: RescueFacts, options: RescueProbeOptions): Promise<RescueFacts> {
  const endpoints = [...new Set(probed.answers.filter(isServing).flatMap(({ endpoint }) => endpoint ?? []))];
  if (endpoints.length === 0) return probed;
  const list = await fetchMemberList(options.clientAt(endpoints), probeMs).catch(ignoreRpcError);
  const facts =
    list === undefined || isGrpcProxyMemberList(list.members) ? probed : { ...probed, current: list.members };
  if (wasBootstrappedAgain(facts.newest, facts.current) || !isComparable(facts)) return facts;
  return { ...facts, isLeaderBehind: await isLeaderBehind(facts, options) };
}

/** A new leader needs a moment to learn the commit index, so it is queried twice. */
async function isLeaderBehind(
  { newest, answers }: RescueFacts,
  { clientAt, clock }: RescueProbeOptions,
): Promise<boolean> {
  const leader = answers.find(({ status }) => status !== undefined && status.leader === status.header?.memberId);
  if (leader?.endpoint === undefined || (leader.status?.raftIndex ?? 0) >= newest.commit) return false;
  await sleep(clock, newLeaderMs);
  const client = new Client(clientAt([leader.endpoint]));
  const again = await client
    .status({ timeoutMs: probeMs })
    .catch(ignoreRpcError)
    .finally(() => client.close());
  return again !== undefined && again.leader === again.header?.memberId && again.raftIndex < newest.commit;
}

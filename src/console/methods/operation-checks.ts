/** Gathers the facts for the safety rules of an administrative operation, which the commands apply too. */
import { describeUnusablePeerUrls, findMemberUrlRefusal, normalizeMemberUrl } from '../../base/text/member-url.ts';
import { checkLeaseRevocation } from '../../bulk/lock-key.ts';
import { checkCluster } from '../../client/health/cluster-check.ts';
import { isGrpcProxyMemberList } from '../../client/health/member-list.ts';
import {
  assessMembershipChange,
  checkPromotion,
  checkRemoval,
  type MembershipChange,
  probeLearner,
  refusePromotionThroughProxy,
} from '../../client/health/membership-checks.ts';
import type { MemberHealth } from '../../client/health/presence.ts';
import { compactionWarning } from '../../client/health/space-advice.ts';
import { Cluster } from '../../api/gen/methods.ts';
import { clusterCallTimeoutMs } from '../access.ts';
import { parseHexIdField, parseLeaseIdField } from '../bytes.ts';
import type { OperationCheck } from '../protocol.ts';
import { failFastWithoutLeader, isClusterLeaderless } from './cluster-health.ts';
import { type ConsoleRequest, requireArrayField, requireStringField } from './request.ts';

type CheckRequest = Pick<ConsoleRequest<'checkOperation'>, 'access' | 'clock' | 'params'>;
const callOptions = { timeoutMs: clusterCallTimeoutMs };
const urlsMax = 100;
const leaderlessRefusal =
  'the cluster has no leader, and its members cannot change without one. Start the members that are down. If most of them are lost for good, `tsetcd doctor` says how to recover';

/** @throws BadRequest */
export const parsePeerUrls = (urls: unknown): string[] =>
  requireArrayField(urls, 'peer URLs', urlsMax).map((url) => normalizeMemberUrl(requireStringField(url, 'a peer URL')));

export async function handleCheckOperation(request: CheckRequest): Promise<OperationCheck> {
  const { access, params } = request;
  switch (params.what) {
    case 'add-member': {
      const check = params.learner ? {} : await checkMembership(request, { what: 'add', learner: false });
      // The user may still be typing a URL that the cluster would refuse.
      const accepted = parsePeerUrls(params.peerUrls).filter((url) => findMemberUrlRefusal(url) === undefined);
      const warnings = describeUnusablePeerUrls(accepted).map((problem) => `the peer URL ${problem}`);
      if (check.warning !== undefined) warnings.push(check.warning);
      return warnings.length === 0 ? check : { ...check, warning: warnings.join('; ') };
    }
    case 'promote-member':
      return checkMembership(request, { what: 'promote', id: parseHexIdField(params.member, 'the member') });
    case 'remove-member':
      return checkMembership(request, { what: 'remove', id: parseHexIdField(params.member, 'the member') });
    case 'compact':
    case 'free-space':
      return { warning: compactionWarning };
    case 'revoke-lease': {
      const id = parseLeaseIdField(params.lease);
      const { keys } = await access.client.leaseTimeToLive(id, { ...callOptions, keys: true });
      return { warning: checkLeaseRevocation(id, keys) };
    }
    default:
      return {};
  }
}

async function checkMembership({ access, clock }: CheckRequest, change: MembershipChange): Promise<OperationCheck> {
  const listing = access.client.call(Cluster.memberList, { linearizable: true }, callOptions);
  const list = await failFastWithoutLeader(access, callOptions, listing).catch(async (error: unknown) => {
    // The leader may also have stepped down while the call was waiting.
    if (!(await isClusterLeaderless(access, callOptions))) throw error;
  });
  if (list === undefined) return { refusal: leaderlessRefusal };
  const { members, header } = list;
  if (isGrpcProxyMemberList(members))
    return change.what === 'promote'
      ? { refusal: refusePromotionThroughProxy(access.client.endpoints, change.id).text, mayForce: true }
      : {};
  const probe = async (): Promise<readonly MemberHealth[]> =>
    (await checkCluster(access.network, { members, clusterId: header?.clusterId })).members;
  if (change.what === 'promote') {
    const learner = members.find((m) => m.ID === change.id);
    if (learner?.isLearner === true && learner.name === '')
      return { refusal: 'this learner has never started: start it with the flags that the Cluster view shows' };
    const refusal = checkPromotion(await probeLearner(learner, probe, clock));
    if (refusal !== undefined) return { refusal: refusal.text };
  }
  const present = await probe();
  const refusal = change.what === 'remove' ? checkRemoval(present, change.id) : undefined;
  const { text, isWorse, needsConfirmation } = assessMembershipChange(present, change);
  if (refusal !== undefined || needsConfirmation) return { refusal: refusal?.text ?? text, mayForce: true };
  return isWorse ? { warning: text } : {};
}

/** Decides the next step of `setup.sh --add-members`. Pure. No step removes a member. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { areSameMemberUrls } from '../../base/text/member-url.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';

/** Two learners turn an odd number of voters into the next one. `cluster init` sets `max-learners` accordingly. */
const learnersMax = 2;

/** A member as its directory describes it. */
export interface DirectoryMember {
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  /** Whether the directory was written after the last run of `setup.sh`. */
  readonly isNew?: boolean;
}

/** The response at one of the directories' client URLs. */
export interface EndpointAnswer {
  readonly endpoint: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The peer URLs with which the process was started; empty if it does not report them. */
  readonly advertisedPeerUrls: readonly string[];
  /** The current member list; undefined from a learner, or from a member without a quorum. */
  readonly members: readonly Member[] | undefined;
}

export type MembershipChange =
  | { readonly kind: 'add'; readonly member: DirectoryMember }
  | { readonly kind: 'update'; readonly member: DirectoryMember; readonly id: bigint };

export type MembershipStep =
  | { readonly kind: 'change'; readonly change: MembershipChange; readonly endpoint: string }
  | { readonly kind: 'wait'; readonly why: string }
  | { readonly kind: 'refuse'; readonly why: string; readonly reason: string }
  | { readonly kind: 'done' };

export interface MembershipPlan {
  readonly step: MembershipStep;
  readonly warnings: readonly string[];
}

export function planMembership(wanted: readonly DirectoryMember[], answers: readonly EndpointAnswer[]): MembershipPlan {
  const warnings: string[] = [];
  const plan = (step: MembershipStep): MembershipPlan => ({ step, warnings });
  const informed = answers.filter(({ members }) => members !== undefined);
  const [first] = informed;
  if (first?.members === undefined)
    return plan({ kind: 'wait', why: 'no voter with a leader answers: start the members that have the data' });
  const { endpoint, members } = first;
  const other = informed.find((answer) => identifyCluster(answer) !== identifyCluster(first));
  if (other !== undefined)
    return plan({
      kind: 'refuse',
      reason: 'twoClusters',
      why: `${endpoint} and ${other.endpoint} do not belong to the same cluster: stop the members whose data you do not want, and move their data directories aside`,
    });

  const pairs = wanted.map((member) => ({ member, listed: findListedMember(member, wanted, members) }));
  // Peer URLs come first: a learner cannot join while it cannot reach the others.
  for (const { member, listed } of pairs) {
    if (listed === undefined || areSameMemberUrls(listed.peerURLs, member.peerUrls)) continue;
    const urls = member.peerUrls.join(',');
    const differs = `the cluster lists ${member.name} at ${listed.peerURLs.join(',')}, but its directory has ${urls}`;
    const running = answers.find((a) => a.memberId === listed.ID && a.clusterId === first.clusterId);
    if (running === undefined)
      return plan({
        kind: 'wait',
        why: `${differs}, and it does not answer: install it with its data. If it starts without its data, replace it: tsetcd cluster replace ${quoteShellWord(member.name)} --peer-urls=${quoteShellWord(urls)}`,
      });
    if (running.advertisedPeerUrls.length === 0)
      return plan({
        kind: 'refuse',
        reason: 'peerUrlsUnknown',
        why: `${differs}, and its release does not report which it uses. If it runs with the settings of its directory, run: tsetcd member update ${listed.ID.toString(16)} --peer-urls=${quoteShellWord(urls)}`,
      });
    if (areSameMemberUrls(running.advertisedPeerUrls, member.peerUrls))
      return plan({ kind: 'change', endpoint, change: { kind: 'update', member, id: listed.ID } });
    warnings.push(`${differs}. The list is not changed, since it runs with ${running.advertisedPeerUrls.join(',')}`);
  }

  // New directories come first: an older one may be left from a lost machine, and would keep its place as a learner.
  const unlisted = pairs.filter(({ listed }) => listed === undefined).map(({ member }) => member);
  const missing = unlisted.find(({ isNew }) => isNew === true) ?? unlisted[0];
  if (missing === undefined) return plan({ kind: 'done' });
  const learners = pairs.flatMap(({ member, listed }) =>
    listed?.isLearner === true ? [`${member.name} (${listed.ID.toString(16)})`] : [],
  );
  if (learners.length >= learnersMax)
    return plan({
      kind: 'wait',
      why: `${missing.name} can be added once one of the learners ${learners.join(', ')} has been installed and has caught up. If one is not wanted, delete its directory, and run tsetcd member remove with its id`,
    });
  return plan({ kind: 'change', endpoint, change: { kind: 'add', member: missing } });
}

/** A rescued cluster keeps its id, so only its members distinguish it from the former one. */
const identifyCluster = ({ clusterId, members = [] }: EndpointAnswer): string =>
  [clusterId, ...members.map(({ ID }) => String(ID)).sort()].join();

/** A member that has not started yet has no name. After a move, a member may have the former URL of another. */
function findListedMember(
  { name, peerUrls }: DirectoryMember,
  wanted: readonly DirectoryMember[],
  members: readonly Member[],
): Member | undefined {
  const belongsToAnother = (m: Member): boolean => m.name !== name && wanted.some((one) => one.name === m.name);
  return (
    members.find((m) => areSameMemberUrls(m.peerURLs, peerUrls) && !belongsToAnother(m)) ??
    members.find((m) => m.name === name)
  );
}

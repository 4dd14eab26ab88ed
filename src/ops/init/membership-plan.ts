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
  | {
      readonly kind: 'update';
      readonly member: DirectoryMember;
      readonly id: bigint;
      readonly formerUrls: readonly string[];
      /** Whether the peers must reach the new URLs. With up to two voters, the former ones could not always be restored. */
      readonly isChecked: boolean;
    };

export type MembershipStep =
  | { readonly kind: 'change'; readonly change: MembershipChange; readonly endpoint: string }
  /** `alsoAsk` has further endpoints, whose answers may end the wait. */
  | { readonly kind: 'wait'; readonly why: string; readonly alsoAsk?: readonly string[] }
  | { readonly kind: 'refuse'; readonly why: string; readonly reason: string }
  /** `skipped` names the directories whose members are not in the cluster. */
  | { readonly kind: 'done'; readonly skipped: readonly string[] };

export interface MembershipPlan {
  readonly step: MembershipStep;
  readonly warnings: readonly string[];
}

export interface MembershipRequest {
  /** The only members that may be added. By default, the new directories or, if there are none, all. */
  readonly names?: readonly string[];
  /** The context for the commands that messages advise. */
  readonly context?: string | undefined;
}

export function planMembership(
  wanted: readonly DirectoryMember[],
  answers: readonly EndpointAnswer[],
  { names = [], context }: MembershipRequest = {},
): MembershipPlan {
  const target = context === undefined ? '' : ` --context=${quoteShellWord(context)}`;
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
        // The directory may be outdated.
        alsoAsk: listed.clientURLs,
        why: `${differs}, and it does not answer: install it with its data. If it starts without its data, replace it: tsetcd cluster replace ${quoteShellWord(member.name)} --name=${quoteShellWord(member.name)} --peer-urls=${quoteShellWord(urls)}${target}`,
      });
    if (running.advertisedPeerUrls.length === 0)
      return plan({
        kind: 'refuse',
        reason: 'peerUrlsUnknown',
        why: `${differs}, and its release does not report which it uses. If it runs with the settings of its directory, run: tsetcd member update ${listed.ID.toString(16)} --peer-urls=${quoteShellWord(urls)}${target}`,
      });
    const isChecked = members.filter(({ isLearner }) => !isLearner).length > 2;
    if (areSameMemberUrls(running.advertisedPeerUrls, member.peerUrls))
      return plan({
        kind: 'change',
        endpoint,
        change: { kind: 'update', member, id: listed.ID, formerUrls: listed.peerURLs, isChecked },
      });
    warnings.push(`${differs}. The list is not changed, since it runs with ${running.advertisedPeerUrls.join(',')}`);
  }

  const unlisted = pairs.filter(({ listed }) => listed === undefined).map(({ member }) => member);
  // Beside a new directory, an older one may be left from the member that it replaces.
  const hasNew = wanted.some(({ isNew }) => isNew === true);
  const missing = unlisted.find(({ name, isNew }) =>
    names.length > 0 ? names.includes(name) : isNew === true || !hasNew,
  );
  if (missing === undefined) {
    for (const { name } of unlisted)
      warnings.push(
        `${name} has a directory, but is not in the cluster, and is not added. If it was removed, delete its directory. To add it, run this script with --add-members ${quoteShellWord(name)}`,
      );
    return plan({ kind: 'done', skipped: unlisted.map(({ name }) => name) });
  }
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

/** All changes, supposing that each succeeds and every learner is promoted, and the plan that follows the last. */
export function previewMembership(
  wanted: readonly DirectoryMember[],
  answers: readonly EndpointAnswer[],
  request: MembershipRequest,
): MembershipPlan & { readonly changes: readonly MembershipChange[] } {
  const plan = planMembership(wanted, answers, request);
  if (plan.step.kind !== 'change') return { ...plan, changes: [] };
  const { change } = plan.step;
  const { name, peerUrls } = change.member;
  const apply = (members: readonly Member[]): Member[] =>
    change.kind === 'add'
      ? [...members, { ID: 0n, name, peerURLs: [...peerUrls], clientURLs: [], isLearner: false }]
      : members.map((m) => (m.ID === change.id ? { ...m, peerURLs: [...peerUrls] } : m));
  const later = answers.map((answer) => ({ ...answer, members: answer.members && apply(answer.members) }));
  const rest = previewMembership(wanted, later, request);
  return { ...rest, changes: [change, ...rest.changes] };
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

// Who must not lead a restored cluster: a member that runs with the data from before.
import { expect, it } from 'vitest';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import { createFormerClusterGuard } from '../../../../src/server/peer/former-members.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';

type List = readonly ClusterMember[];

/** Members 1 to 3; those in `served` have served clients. */
const list = (...served: readonly number[]): List =>
  [1, 2, 3].map((id) => ({
    id: BigInt(id),
    name: `m${id}`,
    peerUrls: [`http://m${id}:2380`],
    clientUrls: served.includes(id) ? [`http://m${id}:2379`] : [],
    isLearner: false,
  }));

/** What member 1 does with member 3, whose lists are given; undefined for no answer. */
function verdict(lists: {
  readonly own: List;
  readonly second: List | undefined;
  readonly third: List | undefined;
}): string {
  const { rule, ask } = createFormerClusterGuard({
    memberId: 1n,
    members: () => lists.own,
    ask: (peer, done) => done(peer === 2n ? lists.second : lists.third),
  });
  if (!rule.requiresCheck({ ...newRaftMessage(MessageType.MsgVote, 1n), from: 3n })) return 'not asked';
  let said = '';
  ask(3n, (_, suspicion) => (said = rule.judge(undefined, 0, undefined, suspicion)));
  return said;
}

it('one that has served, when most voters know that it never did', () => {
  expect(verdict({ own: list(1, 2), second: list(1, 2), third: list(1, 2, 3) })).toBe('ask again');
});

it('not one whose start this member alone has missed, or that has never served', () => {
  expect(verdict({ own: list(1, 2), second: list(1, 2, 3), third: list(1, 2, 3) })).toBe('accept');
  expect(verdict({ own: list(1, 2), second: undefined, third: list(1, 2, 3) })).toBe('accept');
  expect(verdict({ own: list(1, 2), second: list(1, 2), third: list(1, 2) })).toBe('accept');
});

it('nobody is asked who has served here, or whom this member does not know yet', () => {
  expect(verdict({ own: list(1, 2, 3), second: undefined, third: undefined })).toBe('not asked');
  expect(verdict({ own: list(1, 2).slice(0, 2), second: undefined, third: undefined })).toBe('not asked');
});

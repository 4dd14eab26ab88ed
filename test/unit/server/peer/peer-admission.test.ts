// A member that starts takes messages of a peer after that has told whether it knows this member.
import { beforeEach, describe, expect, it } from 'vitest';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import {
  withPeerDistrustChecks,
  PeerAdmission,
  type PeerAdmissionRule,
  newMemberAdmissionRule,
  returningCandidateVoteRule,
  returningMemberAdmissionRule,
  type PeerDistrustReason,
} from '../../../../src/server/peer/peer-admission.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';

const own = (...clientUrls: string[]): ClusterMember => ({
  id: 1n,
  name: 'a',
  peerUrls: ['http://a:1'],
  clientUrls,
  isLearner: false,
});
const from = (peer: bigint, index = 0, type: MessageType = MessageType.MsgPreVote): Message => ({
  ...newRaftMessage(type, 1n),
  from: peer,
  index,
});

let nowMs: number;
let leader: boolean;
let refused: number;
let doubted: bigint[];
let stepped: Message[];
/** Answers that peers owe. */
let asked: {
  readonly peer: bigint;
  answer(members: readonly ClusterMember[] | undefined, suspicion?: PeerDistrustReason): void;
}[];
let meeting: PeerAdmission;
function start(rule: PeerAdmissionRule): void {
  [nowMs, leader, refused, doubted, stepped, asked] = [0, false, 0, [], [], []];
  meeting = new PeerAdmission({
    memberId: 1n,
    clock: { mono: () => nowMs },
    ask: (peer, answer) => void asked.push({ peer, answer }),
    hasLeader: () => leader,
    step: (m) => void stepped.push(m),
    onDoubt: (peer) => void doubted.push(peer),
    onRefused: () => refused++,
    rule,
  });
}

describe('a new member', () => {
  beforeEach(() => start(newMemberAdmissionRule));

  it('hands on messages in their order when the peer does not know it as one that served', () => {
    for (const i of [1, 2]) meeting.step(from(2n, i));
    meeting.step(from(3n, 3));
    expect([stepped, asked.map((a) => a.peer)]).toEqual([[], [2n, 3n]]);
    asked[0]?.answer([own()]);
    meeting.step(from(2n, 4));
    expect(stepped.map((m) => m.index)).toEqual([1, 2, 4]);
  });

  it('takes nothing more when it has served before', () => {
    for (const peer of [2n, 3n]) meeting.step(from(peer));
    asked[0]?.answer([own('http://a:2')]);
    asked[1]?.answer([own('http://a:2')]);
    leader = true;
    meeting.step(from(3n));
    expect([stepped, refused]).toEqual([[], 1]);
  });

  it('asks again while there is no answer, and gives up after some seconds', () => {
    for (const ms of [0, 4999, 5000]) {
      nowMs = ms;
      meeting.step(from(2n, ms));
      asked.at(-1)?.answer(undefined);
    }
    expect([asked.length, stepped.map((m) => m.index)]).toEqual([3, [5000]]);
  });

  it('asks nobody once there is a leader: its name is known to all soon', () => {
    meeting.step(from(2n));
    leader = true;
    meeting.step(from(3n));
    asked[0]?.answer([own('http://a:2')]);
    expect([asked.length, stepped.map((m) => m.from), refused]).toEqual([1, [3n, 2n], 0]);
  });
});

describe('a member that returns with its data', () => {
  const { MsgApp, MsgHeartbeat, MsgSnap, MsgVote } = MessageType;
  beforeEach(() => start(returningMemberAdmissionRule));

  it('asks leaders alone, and follows one that knows it', () => {
    meeting.step(from(2n, 1, MsgVote));
    for (const [i, type] of [MsgHeartbeat, MsgApp, MsgSnap].entries()) meeting.step(from(3n, i + 2, type));
    expect([stepped.map((m) => m.index), asked.map((a) => a.peer)]).toEqual([[1], [3n]]);
    asked[0]?.answer([own('http://a:2')]);
    meeting.step(from(3n, 5, MsgApp));
    expect(stepped.map((m) => m.index)).toEqual([1, 2, 3, 4, 5]);
  });

  it('gives a leader some seconds to learn of it, and refuses one that does not', () => {
    for (const ms of [0, 4999, 5000, 5001]) {
      nowMs = ms;
      meeting.step(from(2n, ms, MsgHeartbeat));
      if (ms <= 5000) asked.at(-1)?.answer([own()]);
    }
    meeting.step(from(3n, 0, MsgVote));
    expect([asked.length, stepped, refused]).toEqual([3, [], 1]);
  });

  it('follows a leader that does not list it, or that gives no answer for some seconds', () => {
    meeting.step(from(2n, 1, MsgHeartbeat));
    asked[0]?.answer([]);
    meeting.step(from(3n, 2, MsgHeartbeat));
    nowMs = 5000;
    asked[1]?.answer(undefined);
    expect([stepped.map((m) => m.index), refused]).toEqual([[1, 2], 0]);
  });
});

describe('a member that returns with its data, and may lead', () => {
  const { MsgHeartbeat, MsgPreVoteResp, MsgVoteResp } = MessageType;
  const peer = (id: bigint, ...clientUrls: string[]): ClusterMember => ({ ...own(...clientUrls), id });
  beforeEach(() => start(returningCandidateVoteRule));

  it('counts the vote of one that has served, and does not know that this one has, only when no leader appears', () => {
    for (const ms of [0, 29_999, 30_000]) {
      nowMs = ms;
      for (const id of [2n, 3n]) {
        meeting.step(from(id, ms, MsgPreVoteResp));
        asked.at(-1)?.answer(id === 2n ? [own(), peer(2n, 'http://b:2')] : [peer(3n, 'http://c:2')]);
      }
    }
    expect([asked.length, stepped.map((m) => [m.from, m.index]), doubted, refused]).toEqual([
      6,
      [
        [2n, 30_000],
        [3n, 30_000],
      ],
      [2n, 3n],
      0,
    ]);
  });

  it('does not take the silence of one that gave reason for doubt for its consent', () => {
    for (const [ms, answer] of [
      [0, [own(), peer(2n, 'http://b:2')]],
      [5000, undefined],
      [40_000, undefined],
    ] as const) {
      nowMs = ms;
      meeting.step(from(2n, ms, MsgVoteResp));
      asked.at(-1)?.answer(answer);
    }
    expect([asked.length, stepped]).toEqual([3, []]);
  });

  it('refuses one that has written something without this member: its cluster was founded again', () => {
    nowMs = 60_000;
    meeting.step(from(2n, 1, MsgPreVoteResp));
    asked[0]?.answer([own(), peer(2n, 'http://b:2')], 'wrote since');
    expect([stepped, refused]).toEqual([[], 1]);
  });

  it('never counts that of one that has lost its data', () => {
    for (const ms of [0, 30_000, 90_000]) {
      nowMs = ms;
      meeting.step(from(2n, ms, MsgVoteResp));
      asked.at(-1)?.answer([own(), peer(2n)], 'lost its data');
    }
    expect([asked.length, stepped, doubted, refused]).toEqual([3, [], [2n], 0]);
  });

  it('counts those of members that know it, or that are new themselves', () => {
    meeting.step(from(2n, 1, MsgVoteResp));
    asked[0]?.answer([own('http://a:2'), peer(2n, 'http://b:2')]);
    meeting.step(from(3n, 2, MsgVoteResp));
    asked[1]?.answer([own(), peer(3n)]);
    expect([stepped.map((m) => m.index), doubted]).toEqual([[1, 2], []]);
  });

  it('asks nobody because of other messages', () => {
    meeting.step(from(2n, 1, MsgHeartbeat));
    meeting.step({ ...from(2n, 2, MsgVoteResp), reject: true });
    expect([stepped.map((m) => m.index), asked]).toEqual([[1, 2], []]);
  });
});

describe('the question for more', () => {
  const missed = [own(), { ...own('http://b:2'), id: 2n }];
  const caughtUp = [own('http://a:2'), { ...own('http://b:2'), id: 2n }];
  const answerTo = (
    lists: readonly (readonly ClusterMember[] | undefined)[],
    does: boolean,
    isHarmful = false,
  ): unknown => {
    let [said, round]: [unknown, number] = [undefined, 0];
    const ask = withPeerDistrustChecks({
      memberId: 1n,
      ask: (_peer, done) => done(lists[round++]),
      lacksWriteOf: (_peer, done) => done(does),
      emptied: { isHarmful: () => isHarmful },
    });
    ask(2n, (members, suspicion) => (said = [members, suspicion, round]));
    return said;
  };

  it('goes to peers alone that missed the first start of this member', () => {
    expect(answerTo([caughtUp], true)).toEqual([caughtUp, undefined, 1]);
    expect(answerTo([undefined], true)).toEqual([undefined, undefined, 1]);
    expect(answerTo([missed], false)).toEqual([missed, undefined, 1]);
  });

  it('tells of a foreign write only when the peer has certainly not caught up meanwhile', () => {
    expect(answerTo([missed, missed], true)).toEqual([missed, 'wrote since', 2]);
    expect(answerTo([missed, caughtUp], true)).toEqual([caughtUp, undefined, 2]);
    expect(answerTo([missed, undefined], true)).toEqual([missed, undefined, 2]);
  });

  it('is not needed for a peer that has lost its data', () => {
    const founders = [own(), { ...own(), id: 2n }];
    expect(answerTo([founders], true, true)).toEqual([founders, 'lost its data', 1]);
  });
});

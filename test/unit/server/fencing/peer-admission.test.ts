// Tests that a starting member accepts a peer's messages only after checking that peer's member list.
import { describe, expect, it } from 'vitest';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import type { Members, PeerNewestWrite } from '../../../../src/server/fencing/evidence.ts';
import { PeerAdmission, type PeerAdmissionOptions } from '../../../../src/server/fencing/peer-admission.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';

const {
  MsgApp,
  MsgHeartbeat,
  MsgSnap,
  MsgVote,
  MsgPreVote,
  MsgPreVoteResp,
  MsgVoteResp,
  MsgAppResp,
  MsgHeartbeatResp,
} = MessageType;

/** Builds a list of members 1 to `count`. Those in `served` have client URLs, which shows that they have started. */
const listOf = (count: number, ...served: number[]): Members =>
  Array.from({ length: count }, (_, i) => ({
    id: BigInt(i + 1),
    name: `m${i + 1}`,
    peerUrls: [],
    clientUrls: served.includes(i + 1) ? ['http://a:1'] : [],
    isLearner: false,
  }));
const list = (...served: number[]): Members => listOf(3, ...served);
const all = list(1, 2, 3);
const row = (text: string): Uint8Array => Buffer.from(text);

/**
 * A fake member with ID 1, at revision 9. Revision 5 is readable, revision 6 is corrupt, and the other revisions are
 * compacted.
 */
class Member {
  nowMs = 0;
  hasLeader = false;
  stops = 0;
  /** The member lists that each peer returns, by peer ID. The last list is repeated for further requests. */
  readonly answers: Record<number, (Members | undefined)[]> = {};
  newest: PeerNewestWrite | undefined;
  /** The members that a peer's unapplied entries publish; undefined if it gives no report. */
  publishing: bigint[] | undefined;
  readonly asked: number[] = [];
  readonly stepped: Message[] = [];
  readonly doubted: unknown[] = [];
  readonly admission: PeerAdmission;

  constructor({ past = 'served' as PeerAdmissionOptions['past'], own = all, isFreshRestore = false } = {}) {
    this.admission = new PeerAdmission({
      memberId: 1n,
      past,
      isFreshRestore,
      clock: { mono: () => this.nowMs },
      log: { warn: (_text, fields) => void this.doubted.push(fields?.['remote-peer-id']) },
      transport: {
        requestMembers: (id, done) => {
          const answers = this.answers[Number(id)] ?? [];
          this.asked.push(Number(id));
          done(answers.length > 1 ? answers.shift() : answers[0]);
        },
        requestPartitionReport: (_id, done) =>
          done(
            this.publishing && {
              forcedOut: new Map(),
              goneOnWithout: new Map(),
              nowSeconds: 0,
              publishing: this.publishing,
            },
          ),
        newestWrite: (_id, _from, done) => done(this.newest),
      },
      members: () => own,
      hasLeader: () => this.hasLeader,
      revision: () => 9,
      rowCopy: ({ main }) => {
        if (main === 6) throw new StoreCorruptError({ path: 'log', offset: 0, what: 'a row' });
        return main === 5 ? row('fifth') : undefined;
      },
      step: (m) => void this.stepped.push(m),
      onStop: () => this.stops++,
    });
  }

  send(peer: number, type: MessageType, more: Partial<Message> = {}): void {
    this.admission.step({ ...newRaftMessage(type, 1n), from: BigInt(peer), ...more });
  }

  /**
   * Sends a message at each of the given times, and returns each admission decision. The peer responds with `answers`.
   */
  async fates(peer: number, type: MessageType, times: number[], ...answers: (Members | undefined)[]): Promise<string> {
    this.answers[peer] = answers;
    const fates: string[] = [];
    for (this.nowMs of times) {
      const before = this.stepped.length;
      this.send(peer, type);
      await settle();
      fates.push(this.stops > 0 ? 'stop' : this.stepped.length > before ? 'accept' : 'wait');
    }
    return fates.join(' ');
  }
}
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('PeerAdmission on a new member', () => {
  it('delivers held messages in order once the peer lists this member as unstarted', async () => {
    const m = new Member({ past: 'new' });
    m.answers[2] = [list()];
    for (const index of [1, 2]) m.send(2, MsgPreVote, { index });
    m.send(3, MsgPreVote, { index: 3 });
    expect([m.stepped, m.asked]).toEqual([[], [2, 3]]);
    await settle();
    m.send(2, MsgPreVote, { index: 4 });
    expect(m.stepped.map(({ index }) => index)).toEqual([1, 2, 4]);
  });

  it('stops the member once and drops messages if peers list it as already started', async () => {
    const m = new Member({ past: 'new' });
    m.answers[2] = m.answers[3] = [all];
    for (const peer of [2, 3]) m.send(peer, MsgPreVote);
    await settle();
    m.hasLeader = true;
    m.send(3, MsgPreVote);
    expect([m.stepped, m.stops]).toEqual([[], 1]);
  });

  it('admits a peer after 5 seconds of unanswered member list queries', async () => {
    expect(await new Member({ past: 'new' }).fates(2, MsgPreVote, [0, 4999, 5000])).toBe('wait wait accept');
  });

  it.each([MsgPreVote, MsgApp, MsgAppResp, MsgHeartbeatResp])(
    'holds message type %d from a peer with pre-restore data, even once there is a leader',
    async (type) => {
      const m = new Member({ past: 'new', own: list() });
      m.answers[2] = [list()];
      m.answers[3] = [all];
      m.send(3, type);
      m.hasLeader = true;
      expect(await m.fates(3, type, [0, 60_000], all)).toBe('wait wait');
      // Once the peer has also been restored, its messages are accepted.
      expect(await m.fates(3, type, [61_000], list())).toBe('accept');
    },
  );

  it('holds messages from a peer with pre-restore data when a restored member restarts', async () => {
    const m = new Member({ past: 'restored', own: list() });
    m.answers[2] = [list()];
    expect(await m.fates(3, MsgPreVote, [0, 60_000], all)).toBe('wait wait');
    expect(await m.fates(2, MsgApp, [60_000], list())).toBe('accept');
  });

  it('after a restore, blocks a peer that lists this member as started until a majority agrees', async () => {
    const m = new Member({ past: 'restored', own: list(), isFreshRestore: true });
    expect(await m.fates(3, MsgPreVote, [0, 60_000], all)).toBe('wait wait');
    m.answers[2] = [all];
    expect(await m.fates(3, MsgPreVote, [61_000], all)).toBe('accept');
  });

  it('delivers held messages and does not stop the member once there is a leader', async () => {
    const m = new Member({ past: 'new' });
    m.answers[2] = [all];
    m.send(2, MsgPreVote);
    m.hasLeader = true;
    m.send(3, MsgPreVote);
    await settle();
    expect([m.asked, m.stepped.map(({ from }) => from), m.stops]).toEqual([[2], [3n, 2n], 0]);
  });

  it('ignores a response that arrives after close', async () => {
    const m = new Member({ past: 'new' });
    m.answers[2] = [list()];
    m.send(2, MsgPreVote);
    m.admission.close();
    await settle();
    expect(m.stepped).toEqual([]);
  });
});

describe('PeerAdmission on a restarted member', () => {
  it('checks only leaders and granted votes, and admits a leader that knows this member', async () => {
    const m = new Member();
    m.answers[3] = [all];
    m.send(2, MsgVote, { index: 1 });
    m.send(2, MsgVoteResp, { index: 2, reject: true });
    for (const [i, type] of [MsgHeartbeat, MsgApp, MsgSnap].entries()) m.send(3, type, { index: i + 3 });
    expect([m.stepped.length, m.asked]).toEqual([2, [3]]);
    await settle();
    m.send(3, MsgApp, { index: 6 });
    expect(m.stepped.map(({ index }) => index)).toEqual([1, 2, 3, 4, 5, 6]);
  });

  it('stops the member if the leader still lists it as unstarted after 5 seconds', async () => {
    expect(await new Member().fates(2, MsgHeartbeat, [0, 4999, 5000], list(2, 3))).toBe('wait wait stop');
  });

  it.each([
    ['admits a leader whose unapplied entries publish this member', [3n, 1n], 'accept accept'],
    ["stops the member if the leader's unapplied entries publish only others", [3n], 'wait stop'],
  ])('%s', async (_, publishing, fates) => {
    const m = Object.assign(new Member(), { publishing });
    expect(await m.fates(2, MsgHeartbeat, [0, 5000], list(2))).toBe(fates);
  });

  it('admits a leader that does not list this member or does not respond for 5 seconds', async () => {
    expect(await new Member().fates(2, MsgHeartbeat, [0], [])).toBe('accept');
    expect(await new Member().fates(2, MsgHeartbeat, [0, 5000])).toBe('wait accept');
  });
});

describe('PeerAdmission of votes for a restarted member', () => {
  it('accepts a vote if the voter lists this member as started, or is new itself', async () => {
    expect(await new Member().fates(2, MsgVoteResp, [0], all)).toBe('accept');
    expect(await new Member({ own: list(1, 3) }).fates(2, MsgVoteResp, [0], list())).toBe('accept');
  });

  it('delays a vote for 30 seconds if a started voter does not list this member as started', async () => {
    for (const theirs of [list(2), list(2).slice(1)]) {
      const m = new Member();
      expect(await m.fates(2, MsgPreVoteResp, [0, 29_999, 30_000], theirs)).toBe('wait wait accept');
      expect(m.doubted).toEqual([2n]);
    }
  });

  it('keeps holding the vote of a suspect voter that stops responding', async () => {
    expect(await new Member().fates(2, MsgVoteResp, [0, 5000, 40_000], list(2), undefined)).toBe('wait wait wait');
  });

  /** Members other than 2 have no name, like members that were added but have not started. */
  const added = list(2).map((m) => (m.id === 2n ? m : { ...m, name: '' }));
  it.each<[string, PeerNewestWrite, (Members | undefined)[], string]>([
    [
      'eventually accepts a suspect voter whose newest write exists locally',
      { revision: 5, row: row('fifth') },
      [list(2)],
      'wait accept',
    ],
    [
      'eventually accepts a suspect voter with an empty store',
      { revision: 1, row: undefined },
      [list(2)],
      'wait accept',
    ],
    [
      'eventually accepts a suspect voter that reports only a lower revision, as etcd does',
      { revision: 4, row: undefined },
      [list(2)],
      'wait accept',
    ],
    [
      'stops the member if a suspect voter has a higher revision',
      { revision: 10, row: undefined },
      [list(2)],
      'stop stop',
    ],
    [
      'stops the member if a suspect voter’s newest write differs from the local one',
      { revision: 5, row: row('other') },
      [list(2)],
      'stop stop',
    ],
    [
      'accepts a suspect voter with a higher revision that has caught up in the meantime',
      { revision: 10, row: undefined },
      [list(2), all],
      'accept accept',
    ],
    [
      'blocks a suspect voter that reports a higher revision and then stops responding',
      { revision: 10, row: undefined },
      [list(2), undefined],
      'wait wait',
    ],
    [
      'blocks a suspect voter whose newest write is compacted locally',
      { revision: 4, row: row('fourth') },
      [list(2)],
      'wait wait',
    ],
    [
      'blocks a suspect voter whose newest write is corrupt locally',
      { revision: 6, row: row('sixth') },
      [list(2)],
      'wait wait',
    ],
    [
      'blocks a voter that does not list this member if its newest write is compacted locally',
      { revision: 4, row: row('fourth') },
      [added.slice(1)],
      'wait wait',
    ],
    [
      'eventually accepts a voter that saw this member added if its newest write is compacted',
      { revision: 4, row: row('fourth') },
      [added],
      'wait accept',
    ],
  ])('%s', async (_, newest, answers, expected) => {
    const m = new Member();
    m.newest = newest;
    expect(await m.fates(2, MsgPreVoteResp, [0, 60_000], ...answers)).toBe(expected);
  });

  it('holds the vote of a voter that lost its data indefinitely', async () => {
    const m = new Member();
    expect(await m.fates(2, MsgVoteResp, [0, 30_000, 90_000], list())).toBe('wait wait wait');
    expect(m.doubted).toEqual([2n]);
  });

  it.each([
    [2, [2], 'accept'],
    [3, [2, 3, 2], 'wait accept accept'],
    [4, [2, 3], 'wait wait'],
    [5, [2, 3, 4], 'wait wait accept'],
  ])(
    'accepts voters without data only if a majority or all peers lost it (%i members, %j)',
    async (count, peers, expected) => {
      const m = new Member({ own: listOf(count, 1, 2, 3, 4, 5) });
      const fates: string[] = [];
      for (const peer of peers) fates.push(await m.fates(peer, MsgVoteResp, [0], listOf(count)));
      expect(fates.join(' ')).toBe(expected);
    },
  );

  it('stops counting a voter as having lost its data once the data is back', async () => {
    const m = new Member();
    expect(await m.fates(3, MsgVoteResp, [0, 1], list(), all)).toBe('wait accept');
    expect(await m.fates(2, MsgVoteResp, [0], list())).toBe('wait');
  });
});

describe('PeerAdmission of a candidate or leader that claims to have served before', () => {
  it.each<[string, Members, Members | undefined, Members | undefined, string]>([
    ['blocks it if a majority lists it as unstarted', list(1, 2), list(1, 2), all, 'wait'],
    ['admits it if only this member lists it as unstarted', list(1, 2), all, all, 'accept'],
    ['admits it if the other voter does not respond', list(1, 2), undefined, all, 'accept'],
    ['admits it if it lists itself as unstarted after all', list(1, 2), list(1, 2), list(1, 2), 'accept'],
    ['admits it if this member lists it as started', all, undefined, undefined, 'accept'],
    ['admits it if this member does not list it yet', list(1, 2).slice(0, 2), undefined, undefined, 'accept'],
  ])('%s', async (_, own, second, third, expected) => {
    for (const type of [MsgVote, MsgHeartbeat]) {
      const m = new Member({ own });
      m.hasLeader = true;
      m.answers[2] = [second];
      expect(await m.fates(3, type, [0], third)).toBe(expected);
    }
  });
});

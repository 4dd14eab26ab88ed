// Tests batching linearizable reads into ReadIndex rounds. Reads that arrive during a round start the next one, whether
// that round succeeds or fails.
import { beforeEach, describe, expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { type RaftMachine, StateType } from '../../../../src/raft/machine.ts';
import { ReadIndex } from '../../../../src/server/consensus/read-index.ts';
import { RequestIdGenerator } from '../../../../src/server/consensus/request-id.ts';

let now: number;
let wakes: number;
let asked: Uint8Array[];
let answers: string[];
let reads: ReadIndex;

const read = (name: string): void =>
  reads.read((error: Status | undefined) => answers.push(`${name}: ${error?.message ?? 'read'}`));

beforeEach(() => {
  [now, wakes, asked, answers] = [1000, 0, [], []];
  reads = new ReadIndex({
    raft: {
      state: StateType.Follower,
      readIndex: (context: Uint8Array) => void asked.push(context),
    } as unknown as RaftMachine,
    ids: new RequestIdGenerator(1n, 0),
    timeoutMs: 7000,
    clock: { mono: () => now, wall: () => now },
    logger: silentLog,
    wake: () => wakes++,
    applied: () => 5,
    soleVoter: () => false,
  });
  read('first');
  reads.feed();
  read('second');
  // The second read waits, since only one ReadIndex request is in flight at a time.
  reads.feed();
  expect(asked.length).toBe(1);
  wakes = 0;
});

describe('a read queued behind a ReadIndex round', () => {
  it.each<[string, () => void, string]>([
    ['is answered', () => reads.readStates([{ index: 5, context: asked[0] as Uint8Array }]), 'read'],
    ['loses its leader', () => reads.leaderChanged(), errors.leaderChanged.message],
    ['times out', () => ((now = 8000), reads.expire()), errors.timeout.message],
  ])('starts the next round as soon as the current one %s', (_, end, first) => {
    end();
    expect(answers).toEqual([`first: ${first}`]);
    expect(wakes).toBe(1);
    reads.feed();
    expect(asked.length).toBe(2);
    reads.readStates([{ index: 5, context: asked[1] as Uint8Array }]);
    expect(answers).toEqual([`first: ${first}`, 'second: read']);
  });
});

it.each<[string, () => void, number]>([
  ['is answered', () => reads.readStates([{ index: 5, context: asked[0] as Uint8Array }]), 0],
  ['loses its leader', () => reads.leaderChanged(), 1],
  ['times out', () => ((now = 8000), reads.expire()), 1],
])('a ReadIndex round that %s does not wake the loop if no read is queued', (_, end, failed) => {
  reads.leaderChanged();
  reads.feed();
  [wakes, reads.failed] = [0, 0];
  asked.splice(0, 1);
  end();
  end();
  expect([answers.length, wakes, reads.failed]).toEqual([2, 0, failed]);
});

it('ReadIndex resends a request after 500 ms and at the leader’s first commit', () => {
  const askedAt = (ms: number): number => {
    now = 1000 + ms;
    reads.expire();
    return asked.length;
  };
  expect([499, 500, 999, 1000, 6500].map(askedAt)).toEqual([1, 2, 2, 3, 4]);
  wakes = 0;
  reads.firstCommitInTerm();
  expect([asked.length, wakes]).toEqual([5, 1]);
  reads.leaderChanged();
  // No ReadIndex request has been sent for the second read yet, so there is nothing to resend.
  reads.firstCommitInTerm();
  expect([asked.length, wakes]).toEqual([5, 3]);
  reads.feed();
  reads.leaderChanged();
  reads.firstCommitInTerm();
  expect([asked.length, wakes]).toEqual([6, 3]);
});

it('ReadIndex completes a read only once the confirmed index is applied', () => {
  reads.readStates([{ index: 9, context: asked[0] as Uint8Array }]);
  reads.appliedTo(8);
  expect(answers).toEqual([]);
  reads.appliedTo(9);
  expect(answers).toEqual(['first: read']);
});

it('ReadIndex keeps confirmed reads and fails unconfirmed ones when the leader changes', () => {
  reads.readStates([{ index: 9, context: asked[0] as Uint8Array }]);
  reads.feed();
  reads.leaderChanged();
  expect(answers).toEqual([`second: ${errors.leaderChanged.message}`]);
  reads.appliedTo(9);
  expect(answers.slice(1)).toEqual(['first: read']);
  // A late response from the old leader and a response with an unknown context are both ignored.
  read('third');
  reads.feed();
  reads.readStates([asked[1] as Uint8Array, new Uint8Array(3)].map((context) => ({ index: 5, context })));
  expect([answers.length, reads.slow]).toEqual([2, 2]);
  reads.readStates([{ index: 5, context: asked[2] as Uint8Array }]);
  expect([answers[2], reads.slow, new Set(asked.map((context) => Buffer.from(context).toString('hex'))).size]).toEqual([
    'third: read',
    2,
    3,
  ]);
});

it('ReadIndex.stop fails every pending and later read exactly once', () => {
  // Put three reads in different states: the first waits for entries to be applied, the second for its ReadIndex
  // response, and the third for its ReadIndex request to be sent.
  reads.readStates([{ index: 9, context: asked[0] as Uint8Array }]);
  reads.feed();
  read('third');
  reads.stop();
  read('fourth');
  const all = ['first', 'second', 'third', 'fourth'].map((n) => `${n}: ${errors.stopped.message}`);
  expect([...answers].sort()).toEqual([...all].sort());
  reads.appliedTo(9);
  reads.leaderChanged();
  reads.feed();
  expect([answers.length, asked.length]).toEqual([4, 2]);
});

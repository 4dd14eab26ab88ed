// Tests what linearizable reads log when a ReadIndex request is slow, unanswered, or answered late.
import { beforeEach, expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { type Log, type LogFields, silentLog } from '../../../../src/base/log.ts';
import { type RaftMachine, StateType } from '../../../../src/raft/machine.ts';
import { ReadIndex } from '../../../../src/server/consensus/read-index.ts';
import { RequestIdGenerator } from '../../../../src/server/consensus/request-id.ts';

let now = 0;
let applied = 5;
let lines: { readonly level: string; readonly message: string; readonly fields: LogFields }[] = [];
let asked: Uint8Array[] = [];
let answers: (Status | undefined)[] = [];
let reads: ReadIndex;

const note =
  (level: string) =>
  (message: string, fields: LogFields = {}): void =>
    void lines.push({ level, message, fields });
const logger: Log = { ...silentLog, info: note('info'), warn: note('warn'), drops: () => false };

beforeEach(() => {
  [now, applied, lines, asked, answers] = [0, 5, [], [], []];
  reads = new ReadIndex({
    raft: {
      state: StateType.Follower,
      readIndex: (context: Uint8Array) => void asked.push(context),
    } as unknown as RaftMachine,
    ids: new RequestIdGenerator(1n, 0),
    timeoutMs: 7000,
    clock: { mono: () => now, wall: () => Date.UTC(2026, 0, 1) + now },
    logger,
    wake: () => {},
    applied: () => applied,
    soleVoter: () => false,
  });
  reads.read((error) => answers.push(error));
  reads.feed();
});

it('ReadIndex logs a trace with step durations for a slow round', () => {
  now = 20;
  reads.readStates([{ index: 9, context: asked[0] as Uint8Array }]);
  expect(answers).toEqual([]);
  now = 200;
  applied = 9;
  reads.appliedTo(9);
  expect(answers).toEqual([undefined]);
  expect(reads.agreedMs).toBe(200);
  expect(lines.map((l) => [l.level, l.message])).toEqual([['info', 'trace']]);
  expect(lines[0]?.fields).toMatchObject({
    operation: 'linearizableReadLoop',
    detail: '{readStateIndex:9; appliedIndex:9; }',
    duration: '200ms',
    start: '2026-01-01T00:00:00.000000Z',
    steps: [
      "'read index received'  (duration: 20ms)",
      "'applied index is now lower than readState.Index'  (duration: 180ms)",
    ],
    step_count: 2,
  });
});

it('ReadIndex logs nothing for a fast round', () => {
  now = 20;
  reads.readStates([{ index: 5, context: asked[0] as Uint8Array }]);
  expect(answers).toEqual([undefined]);
  expect(lines).toEqual([]);
});

it('ReadIndex retries an unanswered request, times out and ignores the late response', () => {
  now = 499;
  reads.expire();
  expect(asked.length).toBe(1);
  now = 500;
  reads.expire();
  now = 999;
  reads.expire();
  reads.firstCommitInTerm();
  expect(asked.length).toBe(3);
  now = 7000;
  reads.expire();
  expect(answers).toEqual([errors.timeout]);
  expect(lines.map((l) => [l.level, l.message])).toEqual([
    ['warn', 'waiting for ReadIndex response took too long, retrying'],
    ['info', 'first commit in current term: resending ReadIndex request'],
    ['warn', 'timed out waiting for read index response (local node might have slow network)'],
  ]);
  expect(lines[0]?.fields).toMatchObject({ 'retry-timeout': '500ms' });
  expect(lines[2]?.fields).toEqual({ timeout: '7s' });
  // The response arrives after the timeout.
  lines = [];
  reads.readStates([{ index: 9, context: asked[0] as Uint8Array }]);
  expect(reads.slow).toBe(1);
  expect(lines[0]?.message).toMatch(/^ignored out-of-date read index response; /);
});

const confirm = (round: number, index = 5): void => reads.readStates([{ index, context: asked.at(round)! }]);
function readAfter(ms: number): void {
  now += ms;
  reads.read((error) => answers.push(error));
  reads.feed();
}
/**
 * Completes 32 ReadIndex requests of `ms` each, so that the round-trip time is known, and leaves one more in flight.
 */
function learnRoundTrip(ms: number): void {
  for (let i = 0; i < 32; i++) {
    now += ms;
    confirm(-1);
    readAfter(0);
  }
  [asked, answers] = [asked.slice(-1), []];
}

it('ReadIndex fails a confirmed read whose index is not applied within the timeout', () => {
  confirm(0, 9);
  now = 7000;
  reads.expire();
  expect(answers).toEqual([errors.timeout]);
});

it.each([
  { roundTripMs: 1, rounds: 1 },
  { roundTripMs: 20, rounds: 8 },
  { roundTripMs: 400, rounds: 3 },
])('ReadIndex starts $rounds rounds within 100 ms at a round trip of $roundTripMs ms', ({ roundTripMs, rounds }) => {
  learnRoundTrip(roundTripMs);
  for (let i = 0; i < 100; i++) readAfter(1);
  expect(asked).toHaveLength(rounds);
});

it('a ReadIndex response confirms its own round and earlier ones, but no later round', () => {
  learnRoundTrip(20);
  readAfter(5);
  readAfter(5);
  confirm(1);
  reads.leaderChanged();
  expect(answers).toEqual([undefined, undefined, errors.leaderChanged]);
});

// Tests the ready loop's durability ordering rules, with a fake raft node and a disk whose writes the test completes.
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Clock } from '../../../../src/base/clock.ts';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import type { TraceSpan } from '../../../../src/base/trace.ts';
import { type RaftMachine, type Ready, StateType, type StepResult } from '../../../../src/raft/machine.ts';
import { type Entry, type HardState, type Message, MessageType, type Snapshot } from '../../../../src/raft/types.ts';
import { nullPeerTransport } from '../../../../src/server/consensus/peer-transport.ts';
import { RaftTraceSpans } from '../../../../src/server/consensus/raft-spans.ts';
import { ReadyLoop, type ReadyLoopHooks } from '../../../../src/server/consensus/ready-loop.ts';
import type { Backend } from '../../../../src/store/backend.ts';
import type { DurableRaftLog } from '../../../../src/server/consensus/raft-storage.ts';

const entry = (Index: number, Term = 1): Entry => ({ Type: 0, Term, Index, Data: new Uint8Array(1) });
const message = (type: number): Message => ({ type, to: 2n, from: 1n }) as Message;
const conf = { voters: [1n, 2n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
const snapshot = (index: number): Snapshot => ({
  data: new Uint8Array(0),
  metadata: { index, term: 1, confState: conf },
});

let walWaitMs: number;
let steps: string[];
/** The pending disk operations. */
let disk: { what: string; done: () => void }[];
let readies: Ready[];
let deferred: (() => void)[];
/** The pending timer callbacks. */
let later: (() => void)[];
let commit: number;
let now: number;
let consistent: number;
let applyMs: number;
/** The callbacks that wait for the store's disk to catch up, or undefined if there is no backpressure. */
let behind: (() => void)[] | undefined;
/** The number of event loop turns that applying the next entry takes. */
let parts: number;
let loop: ReadyLoop;
let tick: () => void;
let state: StateType;
let stepResult: StepResult;
/**
 * Call counters: `stepped` for messages passed to raft, `ticks` for raft ticks, `feeds` for calls of the `feed` hook,
 * and `cancelled` for cancelled timers.
 */
let counts: { stepped: number; ticks: number; feeds: number; cancelled: number };
/** Events that are not recorded in `steps`: ends of time slices, late heartbeats, local snapshots and log lines. */
let reported: string[];
let lead: bigint;
let isLone: boolean;
let replicatedIndex: number;
let firstIndex: number;
/** Whether disk operations complete synchronously. */
let instant: boolean;
let spans: RaftTraceSpans;

const ready = (r: Partial<Ready> & { token: number }): Ready => ({
  softState: undefined,
  hardState: undefined,
  entries: [],
  snapshot: undefined,
  committedEntries: [],
  messages: [],
  messagesAfterAppend: [],
  readStates: [],
  mustSync: (r.entries?.length ?? 0) > 0,
  ...r,
});

function turn(): void {
  loop.wake();
  for (let fn = deferred.shift(); fn !== undefined; fn = deferred.shift()) fn();
}

function answer(what: string): void {
  const at = disk.findIndex((d) => d.what === what);
  expect(at, `${what} was asked; open: ${disk.map((d) => d.what).join(', ')}`).toBeGreaterThanOrEqual(0);
  disk.splice(at, 1)[0]!.done();
  for (let fn = deferred.shift(); fn !== undefined; fn = deferred.shift()) fn();
}

/** The last log index of the follower that needs a snapshot. */
let endsAt = 0;
let storeBytes = 0;
/** The disk's free space, in bytes. */
let free = 0;

function build(
  options: {
    snapshotCount?: number;
    catchup?: number;
    applied?: number;
    history?: DurableRaftLog['history'];
    keepsLog?: (entry: Entry) => boolean;
  } = {},
): void {
  steps = [];
  disk = [];
  readies = [];
  deferred = [];
  later = [];
  commit = 0;
  now = 0;
  consistent = options.applied ?? 0;
  applyMs = 0;
  parts = 0;
  behind = undefined;
  state = StateType.Leader;
  stepResult = 'ok';
  replicatedIndex = 0;
  counts = { stepped: 0, ticks: 0, feeds: 0, cancelled: 0 };
  [reported, lead, isLone, firstIndex, instant, spans] = [[], 1n, false, 1, false, new RaftTraceSpans()];
  const ask = (what: string, done: () => void): void => {
    if (instant) return done();
    disk.push({ what, done: () => (steps.push(`${what} durable`), done()) });
  };
  const raft = {
    get state() {
      return state;
    },
    get commit() {
      return commit;
    },
    get firstIndex() {
      return firstIndex;
    },
    lastIndex: 20,
    get lead() {
      return lead;
    },
    get replicatedIndex() {
      return replicatedIndex;
    },
    get isLone() {
      return isLone;
    },
    step: () => (counts.stepped++, stepResult),
    tick: () => counts.ticks++,
    reportUnreachable: (id: bigint) => steps.push(`unreachable ${id}`),
    hasReady: () => readies.length > 0,
    ready: () => readies.shift(),
    appendDone: (token: number) => steps.push(`appendDone ${token}`),
    applied: (index: number) => steps.push(`applied ${index}`),
    compactLog(index: number) {
      firstIndex = index + 1;
      steps.push(`compact ${index}`);
    },
    status: () => ({ progress: new Map([[2n, { endsAt }]]) }),
    reportSnapshot: (id: bigint, ok: boolean) => steps.push(`report ${id} ${ok}`),
    propose: (data: Uint8Array) => steps.push(`propose ${data.length} bytes`),
  } as unknown as RaftMachine;
  const backend = {
    get consistentIndex() {
      return consistent;
    },
    consistentTerm: 1,
    get sizeInUseBytes() {
      return storeBytes;
    },
    get durableIndex() {
      return consistent;
    },
    setConsistentIndex(index: number) {
      consistent = index;
      steps.push(`index ${index}`);
    },
    openEntry: () => void steps.push('open'),
    get isBehind() {
      return behind !== undefined;
    },
    onCaughtUp: (fn: () => void) => behind!.push(fn),
    commit: (done: () => void) => ask('backend', done),
    view: () => ({ consistentIndex: consistent, consistentTerm: 1, confState: conf, release() {} }),
  } as unknown as Backend;
  const clock: Clock = {
    mono: () => now,
    wall: () => now,
    after: (_ms, fn) => {
      later.push(fn);
      return { cancel() {} };
    },
    every: (_ms, fn) => {
      tick = fn;
      return { cancel: () => counts.cancelled++ };
    },
    defer: (fn) => void deferred.push(fn),
  };
  const events: ReadyLoopHooks = {
    feed: () => void counts.feeds++,
    softState: () => void steps.push('softState'),
    readStates: () => void steps.push('readStates'),
    beginApplySlice: (ms) => void reported.push(`slice at ${ms}`),
    applyNormal(e) {
      steps.push(`apply ${e.Index}`);
      now += applyMs;
      return --parts <= 0;
    },
    applyConfChange: (e) => void steps.push(`conf ${e.Index}`),
    entryApplied: (e) => void steps.push(`answer ${e.Index}`),
    appliedTo: (index) => void reported.push(`applied to ${index}`),
    installSnapshot: (s, done) => ask(`install ${s.metadata!.index}`, () => ((consistent = s.metadata!.index), done())),
    snapshotOf: (index, term) => (reported.push(`snapshot ${index} of term ${term}`), snapshot(index)),
    heartbeatLate: (to, ms) => void reported.push(`heartbeat to ${to} late by ${ms}`),
    suspended: (ms) => void steps.push(`suspended ${ms}`),
    diskWait: (ms) => void (walWaitMs = ms),
    confChangeInStore: (e) => void steps.push(`conf in store ${e.Index}`),
  };
  loop = new ReadyLoop({
    raft,
    log: {
      save: (entries, hardState, sync, done) =>
        ask(
          `wal ${entries.map((e) => e.Index).join(',')}${hardState === undefined ? '' : ` hs${hardState.commit}`}${sync ? '' : ' unsynced'}`,
          done,
        ),
      saveSnapshot: (s, done) => ask(`wal snapshot ${s.metadata!.index}`, done),
      ...(options.history === undefined ? {} : { history: options.history }),
      freeBytes: () => free,
      release: (index) => void steps.push(`release ${index}`),
      lost: (index) => void steps.push(`lost ${index}`),
    },
    snapshots: {
      save: (s, done) => ask(`file ${s.metadata!.index}`, done),
      recorded: (index) => void steps.push(`recorded ${index}`),
    },
    backend: () => backend,
    transport: {
      ...nullPeerTransport,
      sendSnapshot: (m) => void steps.push(`send snapshot ${m.snapshot?.metadata?.index} to ${m.to}`),
      send: (ms) => void steps.push(`send ${ms.map((m) => m.type).join(',')}`),
    },
    clock,
    spans,
    logger: {
      ...silentLog,
      warn: (text: string, fields: object) => reported.push(`${text.slice(0, 21)} ${JSON.stringify(fields)}`),
    } as Log,
    memberId: 1n,
    heartbeatMs: 100,
    electionMs: 1000,
    snapshotCount: options.snapshotCount ?? 10_000,
    snapshotCatchupEntries: options.catchup ?? 5000,
    snapshotIndex: 0,
    keepsLog: options.keepsLog,
    events,
  });
}

beforeEach(() => build());
afterEach(() => setFailpoints(undefined));

/** Runs exactly one turn of the loop. */
const oneTurn = (): void => {
  loop.wake();
  deferred.shift()?.();
};
const entries = (from: number, to: number): Entry[] => Array.from({ length: to - from + 1 }, (_, i) => entry(from + i));
/** Creates an entry that reports a large size without allocating the memory. */
const large = (Index: number, length: number): Entry => ({ ...entry(Index), Data: { length } as Uint8Array });
const applyOne = (e: Entry): void => {
  readies.push(ready({ token: 0, committedEntries: [e] }));
  turn();
};

describe('ReadyLoop: handling a Ready', () => {
  it('D-1, D-2: sends appends before the WAL sync and acknowledgements after it', () => {
    readies.push(
      ready({
        token: 1,
        entries: [entry(1)],
        hardState: { term: 1, vote: 1n, commit: 0 },
        messages: [message(MessageType.MsgApp)],
        messagesAfterAppend: [message(MessageType.MsgAppResp)],
      }),
    );
    turn();
    expect(steps).toEqual(['send 3']);
    answer('wal 1 hs0');
    expect(steps).toEqual(['send 3', 'wal 1 hs0 durable', 'appendDone 1', 'send 4']);
  });

  it('completes Readys in order, even if a later one has nothing to write', () => {
    readies.push(
      ready({ token: 1, entries: [entry(1)] }),
      ready({ token: 2, messagesAfterAppend: [message(MessageType.MsgAppResp)] }),
    );
    turn();
    expect(steps).toEqual([]);
    answer('wal 1');
    expect(steps).toEqual(['wal 1 durable', 'appendDone 1', 'appendDone 2', 'send 4']);
  });

  it('defers a commit-only HardState to the next WAL write', () => {
    readies.push(ready({ token: 1, hardState: { term: 1, vote: 1n, commit: 5 } }));
    turn();
    expect(disk).toEqual([]);
    readies.push(ready({ token: 2, entries: [entry(1)] }));
    turn();
    expect(disk.map((d) => d.what)).toEqual(['wal 1 hs5']);
  });

  it('D-4, D-5: applies an entry, then sets the consistent index, then responds', () => {
    readies.push(ready({ token: 1, committedEntries: [entry(1), { ...entry(2), Type: 1 }] }));
    turn();
    expect(steps).toEqual([
      'appendDone 1',
      'apply 1',
      'index 1',
      'answer 1',
      'conf 2',
      'index 2',
      'answer 2',
      'applied 2',
    ]);
  });

  it('throws on a gap in the committed entries', () => {
    readies.push(ready({ token: 1, committedEntries: [entry(2)] }));
    expect(turn).toThrow(/one after the other/);
  });
});

it('ReadyLoop sends no more messages after raft reports lost log entries', () => {
  readies.push(ready({ token: 1, entries: [entry(1)], messagesAfterAppend: [message(MessageType.MsgVoteResp)] }));
  turn();
  stepResult = 'log-lost';
  loop.step({ ...message(MessageType.MsgHeartbeat), commit: 7 });
  readies.push(ready({ token: 2, messages: [message(MessageType.MsgHeartbeatResp)] }));
  turn();
  expect(steps).toEqual(['lost 7']);
  answer('wal 1');
  turn();
  expect(steps).toEqual(['lost 7', 'wal 1 durable']);
});

it('ReadyLoop applies a large batch in time slices and yields between them', () => {
  applyMs = 1;
  readies.push(ready({ token: 1, committedEntries: Array.from({ length: 40 }, (_, i) => entry(i + 1)) }));
  loop.wake();
  deferred.shift()!();
  const first = steps.filter((s) => s.startsWith('apply ')).length;
  expect(first).toBeGreaterThan(0);
  expect(first).toBeLessThanOrEqual(16);
  turn();
  expect(steps.filter((s) => s.startsWith('apply '))).toHaveLength(40);
});

it('ReadyLoop pauses applying but keeps writing the WAL under backend backpressure', () => {
  const waiting: (() => void)[] = [];
  behind = waiting;
  const entries = Array.from({ length: 20 }, (_, i) => entry(i + 1));
  readies.push(ready({ token: 1, entries: entries.slice(0, 10) }), ready({ token: 2, entries: entries.slice(10) }));
  turn();
  // The backlog includes all committed entries, even those that raft has not handed out yet.
  commit = 20;
  answer('wal 1,2,3,4,5,6,7,8,9,10');
  answer('wal 11,12,13,14,15,16,17,18,19,20');
  steps = [];
  readies.push(ready({ token: 3, committedEntries: entries }));
  turn();
  readies.push(ready({ token: 4, messages: [message(MessageType.MsgHeartbeatResp)] }));
  turn();
  expect(steps).toEqual(['appendDone 3', 'send 9', 'appendDone 4']);
  expect(loop.unappliedBytes).toBe(20);
  expect(waiting).toHaveLength(1);
  behind = undefined;
  waiting[0]!();
  turn();
  expect(loop.applied).toBe(20);
  expect(loop.unappliedBytes).toBe(0);
});

describe('ReadyLoop: an entry that spans several time slices', () => {
  const begin = (): void => {
    parts = 3;
    readies.push(ready({ token: 1, committedEntries: [entry(1), entry(2)] }));
    loop.wake();
    deferred.shift()!();
  };

  it('D-4: blocks later entries and the consistent index, but not raft messages', () => {
    begin();
    expect(steps).toEqual(['appendDone 1', 'apply 1', 'open', 'applied 0']);
    readies.push(ready({ token: 2, messages: [message(MessageType.MsgHeartbeatResp)] }));
    steps = [];
    turn();
    expect(steps).toEqual([
      'send 9',
      'appendDone 2',
      'apply 1',
      'open',
      'applied 0',
      'apply 1',
      'index 1',
      'answer 1',
      'apply 2',
      'index 2',
      'answer 2',
      'applied 2',
    ]);
  });

  it('is fully applied before the loop stops', () => {
    begin();
    steps = [];
    loop.stop();
    expect(steps).toEqual(['apply 1', 'open', 'apply 1', 'index 1', 'answer 1']);
  });
});

describe('ReadyLoop: snapshots', () => {
  it('D-8: persists, acknowledges and installs a received snapshot before applying more entries', () => {
    readies.push(
      ready({
        token: 1,
        snapshot: snapshot(10),
        hardState: { term: 1, vote: 0n, commit: 10 },
        messagesAfterAppend: [message(MessageType.MsgAppResp)],
      }),
      ready({ token: 2, entries: [entry(11)], committedEntries: [] }),
    );
    turn();
    expect(disk.map((d) => d.what)).toEqual(['file 10']);
    answer('file 10');
    answer('wal snapshot 10');
    expect(steps).not.toContain('appendDone 1');
    answer('wal  hs10');
    expect(steps.slice(-2)).toEqual(['appendDone 1', 'send 4']);
    // Entries are still appended to the WAL while the database is imported.
    expect(disk.map((d) => d.what)).toEqual(['wal 11', 'install 10']);
    answer('wal 11');
    readies.push(ready({ token: 3, committedEntries: [entry(11)] }));
    turn();
    expect(steps).not.toContain('apply 11');
    answer('install 10');
    expect(steps.slice(steps.indexOf('install 10 durable'))).toEqual([
      'install 10 durable',
      'applied 10',
      'release 10',
      'apply 11',
      'index 11',
      'answer 11',
      'applied 11',
    ]);
  });

  it('D-8: does not install a received snapshot before raft knows that it is durable', () => {
    readies.push(ready({ token: 1, entries: [entry(1)] }), ready({ token: 2, snapshot: snapshot(10) }));
    turn();
    for (const what of ['file 10', 'wal snapshot 10', 'wal ']) answer(what);
    expect(disk.map((d) => d.what)).toEqual(['wal 1']);
    answer('wal 1');
    answer('install 10');
    expect(steps.filter((step) => step.startsWith('app'))).toEqual(['appendDone 1', 'appendDone 2', 'applied 10']);
  });

  it('applies the backlog after a snapshot install in time slices without timer delays', () => {
    state = StateType.Follower;
    readies.push(ready({ token: 1, snapshot: snapshot(10), hardState: { term: 1, vote: 0n, commit: 10 } }));
    turn();
    for (const what of ['file 10', 'wal snapshot 10', 'wal  hs10']) answer(what);
    readies.push(ready({ token: 2, committedEntries: Array.from({ length: 100 }, (_, i) => entry(i + 11)) }));
    turn();
    applyMs = 0.5;
    commit = 60;
    reported = [];
    answer('install 10');
    expect(loop.applied).toBe(110);
    expect(later).toHaveLength(0);
    expect(reported.filter((what) => what.startsWith('slice')).length).toBeGreaterThan(5);
  });

  it('D-9: throws on a snapshot that is not newer than the applied index', () => {
    readies.push(ready({ token: 1, committedEntries: [entry(1)] }));
    turn();
    readies.push(ready({ token: 2, snapshot: snapshot(1) }));
    expect(turn).toThrow(/newer than what is applied/);
  });

  it('D-7: commits the backend, writes the file and WAL record, then releases the WAL', () => {
    build({ snapshotCount: 2 });
    readies.push(ready({ token: 1, committedEntries: [entry(1), entry(2), entry(3)] }));
    turn();
    readies.push(ready({ token: 2, committedEntries: [entry(4)] }));
    turn();
    expect(disk.map((d) => d.what)).toEqual(['backend']);
    answer('backend');
    answer('file 3');
    expect(steps).not.toContain('release 3');
    expect(steps).not.toContain('recorded 3');
    answer('wal snapshot 3');
    expect(steps.slice(-2)).toEqual(['recorded 3', 'release 3']);
    expect(loop.snapshotIndex).toBe(3);
  });

  it('postpones a local snapshot while the next start still needs the earlier log', () => {
    build({ snapshotCount: 2, keepsLog: ({ Index }) => Index < 8 });
    [instant] = [true];
    for (const last of [4, 7]) {
      readies.push(ready({ token: last, committedEntries: entries(last - 2, last) }));
      if (last === 4) readies[0] = ready({ token: last, committedEntries: entries(1, last) });
      turn();
      expect(loop.snapshotIndex).toBe(0);
    }
    applyOne(entry(8));
    expect(loop.snapshotIndex).toBe(8);
    readies.push(ready({ token: 9, committedEntries: entries(9, 11) }));
    turn();
    expect(loop.snapshotIndex).toBe(11);
  });

  it('D-7: writes the commit index to the WAL before the snapshot record', () => {
    build({ snapshotCount: 2 });
    readies.push(
      ready({ token: 1, entries: [entry(1), entry(2), entry(3)], hardState: { term: 1, vote: 1n, commit: 2 } }),
    );
    turn();
    answer('wal 1,2,3 hs2');
    readies.push(
      ready({
        token: 2,
        hardState: { term: 1, vote: 1n, commit: 3 },
        committedEntries: [entry(1), entry(2), entry(3)],
      }),
    );
    turn();
    answer('backend');
    answer('file 3');
    expect(disk.map((d) => d.what)).toEqual(['wal  hs3 unsynced', 'wal snapshot 3']);
  });

  it.each([
    ['30 seconds after it succeeds', true],
    ['as soon as it fails', false],
  ])('suspends log compaction during a snapshot transfer and resumes %s', (_what, ok) => {
    build({ catchup: 50 });
    let last = 0;
    /** Applies 120 more entries, and returns the resulting log compactions. */
    const compacted = (messages: Message[] = []): string[] => {
      steps = [];
      readies.push(
        ready({ token: last + 1, messages, committedEntries: Array.from({ length: 120 }, () => entry(++last)) }),
      );
      turn();
      return steps.filter((step) => step.startsWith('compact'));
    };
    expect(compacted()).toEqual(['compact 70']);
    const sent = (): Message => ({ ...message(MessageType.MsgSnap), snapshot: snapshot(1) });
    compacted([sent(), sent()]);
    expect(compacted()).toEqual([]);
    loop.reportSnapshot(2n, ok);
    expect(steps.at(-1)).toBe(`report 2 ${ok}`);
    // The second snapshot is still being sent, so the log is not compacted yet.
    expect(compacted()).toEqual([]);
    loop.reportSnapshot(2n, ok);
    now += 29_999;
    expect(compacted()).toEqual(ok ? [] : ['compact 550']);
    now += 1;
    expect(compacted()).toEqual(['compact 670']);
  });
});

it('ReadyLoop proposes an empty entry after delivering a snapshot, as etcd followers need one', () => {
  const sendTo = (to: bigint): void => {
    readies.push(ready({ token: 1, messages: [{ ...message(MessageType.MsgSnap), to, snapshot: snapshot(0) }] }));
    turn();
    steps = [];
  };
  sendTo(2n);
  loop.reportSnapshot(2n, true);
  expect(steps).toEqual(['propose 0 bytes', 'report 2 true']);
  steps = [];
  loop.reportSnapshot(2n, true);
  sendTo(2n);
  loop.reportSnapshot(2n, false);
  expect(steps).toEqual(['report 2 false']);
  sendTo(2n);
  state = StateType.Follower;
  loop.reportSnapshot(2n, true);
  expect(steps).toEqual(['report 2 true']);
});

it('ReadyLoop applies a ConfChange only to raft if the received database already contains it', () => {
  readies.push(ready({ token: 1, committedEntries: [{ ...entry(1), Type: 1 }, entry(2), { ...entry(3), Type: 1 }] }));
  consistent = 2;
  turn();
  expect(steps).toEqual([
    'appendDone 1',
    'conf in store 1',
    'answer 1',
    'answer 2',
    'conf 3',
    'index 3',
    'answer 3',
    'applied 3',
  ]);
});

describe('ReadyLoop: measured WAL wait time', () => {
  const ticks = (n: number): void => {
    for (let i = 0; i < n; i++) {
      now += 100;
      tick();
    }
  };

  it('excludes the time that a write was queued behind another', () => {
    loop.start();
    ticks(3);
    readies.push(ready({ token: 1, entries: [entry(1)] }), ready({ token: 2, entries: [entry(2)] }));
    turn();
    ticks(10);
    expect(walWaitMs).toBe(1000);
    answer('wal 1');
    ticks(2);
    expect(walWaitMs).toBe(200);
    answer('wal 2');
    ticks(1);
    expect(walWaitMs).toBe(0);
  });

  it('excludes the time that the process was suspended', () => {
    loop.start();
    readies.push(ready({ token: 1, entries: [entry(1)] }));
    turn();
    now += 5000;
    tick();
    expect(steps.filter((s) => s.startsWith('suspended'))).toEqual(['suspended 5000']);
    expect(walWaitMs).toBe(100);
  });
});

it('ReadyLoop reports a suspension when two ticks are more than an election timeout apart', () => {
  now = 5000;
  loop.start();
  for (const ms of [100, 1000, 1001]) {
    now += ms;
    tick();
  }
  expect(steps).toEqual(['suspended 1001']);
});

it('ReadyLoop ignores a WAL write that completes after stop', () => {
  readies.push(ready({ token: 1, entries: [entry(1)], messagesAfterAppend: [message(MessageType.MsgAppResp)] }));
  turn();
  loop.stop();
  answer('wal 1');
  expect(steps).toEqual(['wal 1 durable']);
});

describe('ReadyLoop: an iteration', () => {
  it('runs once for several wake-ups, and not after stop', () => {
    loop.wake();
    loop.wake();
    loop.step(message(MessageType.MsgApp));
    expect(deferred).toHaveLength(1);
    deferred.shift()!();
    expect(counts).toMatchObject({ stepped: 1, feeds: 1 });
    for (const wake of [() => loop.start(), () => loop.reportUnreachable(2n), () => loop.reportSnapshot(2n, true)]) {
      wake();
      expect(deferred).toHaveLength(1);
      deferred.shift()!();
    }
    expect([steps, counts.stepped]).toEqual([['unreachable 2', 'report 2 true'], 1]);
    loop.wake();
    loop.stop();
    deferred.shift()!();
    loop.wake();
    expect([deferred.length, counts]).toEqual([0, { stepped: 1, ticks: 0, feeds: 4, cancelled: 1 }]);
  });

  it('accepts 4096 messages and logs the number of dropped ones once', () => {
    loop.start();
    for (let i = 0; i < 4100; i++) loop.step(message(MessageType.MsgApp));
    turn();
    expect(counts.stepped).toBe(4096);
    tick();
    tick();
    expect(reported.filter((line) => line.startsWith('dropped'))).toEqual([
      'dropped raft messages {"dropped":4,"max":4096}',
    ]);
  });

  it('ticks raft, handles the Ready and records the tick time when the timer fires', () => {
    loop.start();
    now = 1000;
    readies.push(ready({ token: 1 }));
    tick();
    expect([counts.ticks, loop.lastTickMs, steps]).toEqual([1, 1000, ['appendDone 1']]);
  });

  it('reports SoftState changes and read states', () => {
    readies.push(
      ready({ token: 1, softState: { lead: 1n, state }, readStates: [{ index: 1, context: new Uint8Array(8) }] }),
    );
    turn();
    expect(steps).toEqual(['softState', 'readStates', 'appendDone 1']);
  });

  it('handles Readys in order when the disk completes synchronously', () => {
    instant = true;
    readies.push(
      ready({ token: 1, entries: [entry(1)], committedEntries: [entry(1)] }),
      ready({ token: 2, committedEntries: [entry(2)] }),
    );
    oneTurn();
    expect([loop.applied, deferred.length]).toEqual([2, 0]);
  });
});

it('ReadyLoop retries a dropped forwarded proposal on the next tick or leader change', () => {
  loop.start();
  turn();
  stepResult = 'dropped';
  loop.step({ ...message(MessageType.MsgProp), entries: [entry(1)] });
  turn();
  turn();
  expect(counts.stepped).toBe(1);
  tick();
  expect(counts.stepped).toBe(2);
  lead = 3n;
  turn();
  expect(counts.stepped).toBe(3);
});

describe('ReadyLoop: HardState', () => {
  const hardState = (commitIndex: number): HardState => ({ term: 1, vote: 1n, commit: commitIndex });
  const asked = (): string[] => disk.map((d) => d.what);

  it('is synced without any entries when mustSync is set', () => {
    readies.push(ready({ token: 1, hardState: hardState(0), mustSync: true }));
    turn();
    expect(asked()).toEqual(['wal  hs0']);
  });

  it('is written only once, with the next batch of entries', () => {
    readies.push(ready({ token: 1, hardState: hardState(5) }));
    turn();
    readies.push(ready({ token: 2, entries: [entry(1)] }), ready({ token: 3, entries: [entry(2)] }));
    turn();
    expect(asked()).toEqual(['wal 1 hs5', 'wal 2']);
    loop.stop();
    expect(asked()).toHaveLength(2);
  });

  it('is flushed on stop unless raft reported lost log entries', () => {
    for (const lost of [false, true]) {
      build();
      readies.push(ready({ token: 1, hardState: hardState(5) }));
      turn();
      if (lost) stepResult = 'log-lost';
      loop.step(message(MessageType.MsgHeartbeat));
      turn();
      loop.stop();
      loop.stop();
      expect(asked()).toEqual(lost ? [] : ['wal  hs5 unsynced']);
    }
  });
});

it('ReadyLoop reports a late heartbeat per peer after a gap of more than two intervals', () => {
  const late: string[] = [];
  for (const [at, to] of [
    [10, 2n],
    [100, 3n],
    [210, 2n],
    [310, 3n],
    [410, 2n],
  ] as const) {
    now = at;
    readies.push(
      ready({
        token: 1,
        messages: [
          { ...message(MessageType.MsgHeartbeat), to },
          { ...message(MessageType.MsgApp), to: 4n },
        ],
      }),
    );
    turn();
    late.push(...reported.splice(0).filter((line) => line.startsWith('heartbeat')));
  }
  expect(late).toEqual(['heartbeat to 3 late by 10']);
});

describe('ReadyLoop: applying in time slices', () => {
  const applied = (): number => loop.applied;

  it('checks the 5 ms budget every 8 entries and defers the rest', () => {
    applyMs = 0.5;
    readies.push(
      ready({ token: 1, committedEntries: entries(1, 20) }),
      ready({ token: 2, committedEntries: entries(21, 28) }),
    );
    oneTurn();
    expect([applied(), deferred.length]).toEqual([16, 1]);
    deferred.shift()!();
    expect([applied(), deferred.length, reported]).toEqual([
      28,
      0,
      ['slice at 0', 'applied to 16', 'slice at 8', 'applied to 20', 'applied to 28'],
    ]);
  });

  it('continues at exactly 5 ms and yields after that', () => {
    applyMs = 5 / 8;
    readies.push(ready({ token: 1, committedEntries: entries(1, 20) }));
    oneTurn();
    expect([applied(), now]).toEqual([16, 10]);
  });

  it('schedules another iteration only if entries remain', () => {
    applyMs = 1;
    readies.push(
      ready({ token: 1, committedEntries: entries(1, 8) }),
      ready({ token: 2, committedEntries: [entry(9)] }),
    );
    oneTurn();
    expect([applied(), deferred.length]).toEqual([8, 1]);
    deferred.shift()!();
    readies.push(ready({ token: 3, committedEntries: entries(10, 17) }));
    oneTurn();
    expect([applied(), deferred.length]).toEqual([17, 0]);
  });

  it('pauses each time the backend falls behind, and then resumes', () => {
    const waiting: (() => void)[] = [];
    for (const index of [1, 2]) {
      behind = waiting;
      applyOne(entry(index));
      expect([applied(), waiting.length]).toEqual([index - 1, 1]);
      behind = undefined;
      waiting.shift()!();
      expect(deferred).toHaveLength(1);
      deferred.shift()!();
      expect(applied()).toBe(index);
    }
  });
});

describe('ReadyLoop: log retention', () => {
  const mebibyte = 1 << 20;
  /** Applies entries of `bytes` bytes one at a time, and returns each log compaction with the entry that caused it. */
  const cuts = (last: number, bytes: number, first = 1): string[] => {
    const found: string[] = [];
    for (let i = first; i <= last; i++) {
      steps = [];
      applyOne(large(i, bytes));
      found.push(...steps.filter((step) => step.startsWith('compact')).map((step) => `${i}: ${step.slice(8)}`));
    }
    return found;
  };

  it('compacts the in-memory log every 100 entries', () => {
    build({ catchup: 50 });
    expect(cuts(250, 1)).toEqual(['100: 50', '200: 150']);
  });

  it('keeps no applied entries on a single member after its first log compaction', () => {
    build({ catchup: 150 });
    isLone = true;
    expect(cuts(400, 1)).toEqual(['200: 50', '300: 300', '400: 400']);
  });

  it('frees in-memory log entries that all members have, and keeps at most the catch-up limit for a slow one', () => {
    build({ catchup: 150 });
    replicatedIndex = 380;
    expect(cuts(600, 1)).toEqual(['200: 50', '300: 300', '400: 380', '600: 450']);
  });

  it('compacts the in-memory log at each local snapshot', () => {
    build({ snapshotCount: 2, catchup: 1 });
    expect(cuts(5, 1)).toEqual(['3: 2']);
  });

  const send = (): void => {
    readies.push(ready({ token: 0, messages: [{ ...message(MessageType.MsgSnap), snapshot: snapshot(0) }] }));
    turn();
  };

  it('keeps up to 256 MiB in memory during a snapshot transfer', () => {
    build({ catchup: 1 });
    send();
    expect(cuts(66, 4 * mebibyte)).toEqual(['65: 1', '66: 2']);
  });

  it('retains the WAL during a snapshot transfer, up to half of the free space', () => {
    build({ snapshotCount: 2 });
    [instant, free] = [true, 10];
    send();
    cuts(3, 1);
    expect([loop.snapshotIndex, steps.filter((step) => step.startsWith('release'))]).toEqual([3, ['release 0']]);
    free = 5;
    cuts(6, 1, 4);
    expect(steps).toContain('release 6');
    free = 10;
    loop.reportSnapshot(2n, false);
    cuts(9, 1, 7);
    expect(steps).toContain('release 9');
  });

  it('retains the WAL only since the last attempt if snapshot transfers keep failing', () => {
    build({ snapshotCount: 2 });
    [instant, free] = [true, Infinity];
    for (let applied = 0; applied < 12; applied += 3) {
      readies.push(ready({ token: 0, messages: [{ ...message(MessageType.MsgSnap), snapshot: snapshot(applied) }] }));
      turn();
      cuts(applied + 3, 1, applied + 1);
      expect(steps).toContain(`release ${applied}`);
      loop.reportSnapshot(2n, false);
    }
  });

  it.each([
    ['a snapshot if its log is empty', 0, 2 ** 30, false],
    ['a snapshot if the store is small', 3, 2 ** 27, false],
    ['a snapshot if that is cheaper than WAL entries', 3, 2 ** 28, false],
    ['WAL entries if the store is large', 3, 2 ** 30, true],
  ])('sends a follower that is behind the in-memory log %s', (_, end, bytes, expected) => {
    const asked: number[] = [];
    build({
      history: (from) => (asked.push(from), { next: () => new Promise(() => undefined), close: () => undefined }),
    });
    cuts(20, 5 * mebibyte);
    [endsAt, storeBytes, steps] = [end, bytes, []];
    send();
    expect(asked).toEqual(expected ? [end] : []);
    expect(steps.some((step) => step.startsWith('send snapshot'))).toBe(!expected);
    // Once the follower has received the snapshot, the leader sends later entries from the WAL, even if another
    // snapshot would be smaller.
    if (expected) return;
    [endsAt, storeBytes] = [20, 0];
    send();
    expect(asked).toEqual([20]);
  });

  it('restarts the compaction interval at a received snapshot', () => {
    build({ catchup: 50 });
    readies.push(ready({ token: 1, snapshot: snapshot(10) }));
    turn();
    for (const what of ['file 10', 'wal snapshot 10', 'wal ', 'install 10']) answer(what);
    expect(cuts(110, 1, 11)).toEqual(['110: 60']);
  });

  it('compacts entries that were applied before startup', () => {
    build({ applied: 100 });
    isLone = true;
    expect(cuts(102, 4 * mebibyte, 101)).toEqual(['101: 100', '102: 102']);
  });

  it('compacts the in-memory log every 4 MiB', () => {
    build({ catchup: 1 });
    expect(cuts(9, mebibyte)).toEqual(['4: 3', '8: 7']);
  });

  it.each([
    ['64 MiB on a member with peers', false, ['17: 1', '18: 2', '19: 3']],
    ['4 MiB on a single member until the first compaction', true, ['2: 1', '3: 3', '4: 4']],
  ])('limits the in-memory log to %s', (_, lone, expected) => {
    build({ catchup: 5000 });
    isLone = lone;
    expect(cuts(19, 4 * mebibyte).slice(0, 3)).toEqual(expected);
  });
});

describe('ReadyLoop: a local snapshot', () => {
  const save = (index: number): void => ['backend', `file ${index}`, `wal snapshot ${index}`].forEach(answer);
  const asked = (): number => disk.filter((d) => d.what === 'backend').length;

  it('is taken after more than snapshotCount entries', () => {
    build({ snapshotCount: 2 });
    for (const [index, due] of [
      [1, 0],
      [2, 0],
      [3, 1],
      [4, 0],
      [5, 0],
      [6, 1],
    ] as const) {
      applyOne(entry(index, 3));
      expect(asked()).toBe(due);
      if (due > 0) save(index);
    }
    expect(reported.filter((line) => line.startsWith('snapshot'))).toEqual([
      'snapshot 3 of term 3',
      'snapshot 6 of term 3',
    ]);
  });

  it('is taken after more than 16 MiB of entries', () => {
    const due: number[] = [];
    for (let i = 1; i <= 10; i++) {
      applyOne(large(i, 4 << 20));
      if (asked() === 0) continue;
      due.push(i);
      save(i);
    }
    expect(due).toEqual([5, 10]);
  });

  it('is taken on request if there are new entries, one at a time', () => {
    loop.snapshotNow();
    expect(asked()).toBe(0);
    applyOne(entry(1));
    loop.snapshotNow();
    loop.snapshotNow();
    expect(asked()).toBe(1);
    applyOne(entry(2));
    expect(asked()).toBe(1);
    save(1);
    applyOne(entry(3));
    expect(asked()).toBe(1);
    save(3);
    applyOne(entry(4));
    expect(asked()).toBe(0);
  });

  it('is not written after the loop has stopped', () => {
    applyOne(entry(1));
    loop.snapshotNow();
    loop.stop();
    answer('backend');
    expect(disk).toEqual([]);
  });
});

describe('ReadyLoop: snapshot transfer', () => {
  const receive = (index: number): void => {
    readies.push(ready({ token: 1, snapshot: snapshot(index), hardState: { term: 1, vote: 0n, commit: index } }));
    turn();
    for (const what of [`file ${index}`, `wal snapshot ${index}`, `wal  hs${index}`]) answer(what);
  };

  it('advances the snapshot and applied indexes and clears the backlog on install', () => {
    readies.push(ready({ token: 1, entries: entries(1, 3) }));
    turn();
    answer('wal 1,2,3');
    receive(10);
    loop.snapshotNow();
    expect([loop.installing, disk.map((d) => d.what)]).toEqual([1, ['install 10']]);
    commit = 10;
    answer('install 10');
    expect([loop.installing, loop.snapshotIndex, loop.applied, loop.unappliedBytes]).toEqual([0, 10, 10, 0]);
    expect(reported.at(-1)).toMatch(/^slice/);
    expect(reported).toContain('applied to 10');
    loop.snapshotNow();
    expect(disk).toEqual([]);
  });

  it('applies later entries without delay if no backlog built up during the install', () => {
    state = StateType.Follower;
    receive(10);
    commit = 10;
    answer('install 10');
    applyMs = 1;
    readies.push(ready({ token: 2, committedEntries: entries(11, 40) }));
    turn();
    expect([later.length, loop.applied]).toEqual([0, 40]);
  });

  it('sends MsgSnap with the current store, separately from other messages', () => {
    applyOne(entry(1));
    steps = [];
    readies.push(
      ready({
        token: 2,
        messages: [{ ...message(MessageType.MsgSnap), snapshot: snapshot(1) }, message(MessageType.MsgApp)],
      }),
    );
    turn();
    expect(steps).toEqual(['send snapshot 1 to 2', 'send 3', 'appendDone 2']);
  });
});

describe('ReadyLoop: failpoints', () => {
  let asleep: Map<string, () => void>;
  const sleepAt = (...names: string[]): void => {
    asleep = new Map();
    setFailpoints({
      hit: () => undefined,
      pass: (name, next) =>
        void (names.includes(name) && !asleep.has(name) ? asleep.set(name, () => next(undefined)) : next(undefined)),
    });
  };

  it('raftBeforeSave blocks WAL writes and ticks until it is released', () => {
    sleepAt('raftBeforeSave');
    loop.start();
    readies.push(ready({ token: 1, entries: [entry(1)] }), ready({ token: 2 }));
    turn();
    now = 100;
    tick();
    expect([loop.held, disk.length, counts.ticks, loop.lastTickMs, readies.length]).toEqual([true, 0, 0, 0, 1]);
    asleep.get('raftBeforeSave')!();
    expect(deferred).toHaveLength(1);
    turn();
    expect([loop.held, disk.map((d) => d.what), readies.length]).toEqual([false, ['wal 1'], 0]);
  });

  it('raftAfterSave blocks later Readys and ticks, also when another write finishes meanwhile', () => {
    sleepAt('raftAfterSave');
    loop.start();
    readies.push(ready({ token: 1, entries: [entry(1)] }), ready({ token: 2, entries: [entry(2)] }));
    turn();
    answer('wal 1');
    answer('wal 2');
    readies.push(ready({ token: 3 }));
    tick();
    expect({ held: loop.held, ticks: counts.ticks, left: readies.length }).toEqual({ held: true, ticks: 0, left: 1 });
    asleep.get('raftAfterSave')!();
    turn();
    expect(steps.slice(-3)).toEqual(['appendDone 1', 'appendDone 2', 'appendDone 3']);
  });

  it.each([
    ['raftBeforeLeaderSend', StateType.Leader],
    ['raftBeforeFollowerSend', StateType.Follower],
  ])('%s fires for a Ready without messages', (name, role) => {
    const fired: string[] = [];
    setFailpoints({ hit: (point) => void fired.push(point), pass: (_, next) => next(undefined) });
    state = role;
    readies.push(ready({ token: 1 }));
    turn();
    expect(fired.filter((point) => point.endsWith('Send'))).toEqual([name]);
  });

  it('nothing is written if raftBeforeSave is released after stop', () => {
    sleepAt('raftBeforeSave');
    readies.push(ready({ token: 1, entries: [entry(1)], committedEntries: [entry(1)] }));
    turn();
    loop.stop();
    asleep.get('raftBeforeSave')!();
    expect([disk, steps]).toEqual([[], []]);
  });

  it.each([
    ['beforeApplyOneEntryNormal', 0],
    ['beforeApplyOneConfChange', 1],
  ])('%s blocks applying but not the handling of Readys', (name, Type) => {
    sleepAt(name);
    consistent = 1;
    readies.push(ready({ token: 1, committedEntries: [entry(1), { ...entry(2), Type }, entry(3)] }));
    turn();
    readies.push(ready({ token: 2, messages: [message(MessageType.MsgHeartbeatResp)] }));
    turn();
    expect([loop.applied, steps.at(-1)]).toEqual([1, 'appendDone 2']);
    asleep.get(name)!();
    deferred.shift()!();
    expect(loop.applied).toBe(3);
  });
});

it('ReadyLoop ends a traced write’s raft span on commit and its WAL span on sync', () => {
  const events: string[] = [];
  const span = (name: string): TraceSpan => ({
    child: (part) => span(part),
    event: () => undefined,
    end: () => void events.push(name),
  });
  const one = entry(1);
  spans.proposed(one.Data, span('call'));
  readies.push(ready({ token: 1, entries: [one] }), ready({ token: 2, committedEntries: [one] }));
  turn();
  expect(events).toEqual(['raft']);
  answer('wal 1');
  expect(events).toEqual(['raft', 'wal']);
});

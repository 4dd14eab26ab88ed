// Tests sending entries from the WAL to a lagging follower, until raft can continue from its in-memory log.
import { beforeEach, describe, expect, test } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import type { RaftMachine } from '../../../../src/raft/machine.ts';
import type { Entry, Message } from '../../../../src/raft/types.ts';
import type { DurableRaftLog } from '../../../../src/server/consensus/raft-storage.ts';
import { WalCatchUpSender } from '../../../../src/server/consensus/wal-catch-up-sender.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const all: Entry[] = Array.from({ length: 100 }, (_, i) => ({
  Type: 0,
  Term: i < 50 ? 1 : 2,
  Index: i + 1,
  Data: new Uint8Array(3),
}));
let clock: FakeClock;
/** The leader's raft state. Entries from `firstIndex` on are in memory. */
let raft: { term: number; firstIndex: number; state: string; match: number };
/** The follower's log and commit index. If `answers` is false, its responses are lost. */
let member: { log: Entry[]; commit: number; answers: boolean };
let sent: Message[];
/** The index of the last entry in the WAL. */
let onDisk: number;
let closed: number;
/** The number of sent messages after which the fake leader's term increases. */
let messagesInTerm: number;
let sender: WalCatchUpSender;

/** Simulates the follower handling a MsgApp, and the leader handling the response. */
function take(m: Message): void {
  sent.push(m);
  if (sent.length === messagesInTerm) raft.term++;
  if (!member.answers) return;
  if (m.index >= member.commit) {
    if (m.index > 0 && member.log[m.index - 1]?.Term !== m.logTerm) return;
    member.log = [...member.log.slice(0, m.index), ...m.entries];
    member.commit = Math.max(member.commit, m.commit);
  }
  raft.match = Math.max(
    raft.match,
    m.index >= member.commit - m.entries.length ? m.index + m.entries.length : member.commit,
  );
  if (raft.match + 1 >= raft.firstIndex) raft.state = 'replicate';
  clock.defer(() => sender.check());
}

beforeEach(() => {
  clock = new FakeClock();
  raft = { term: 3, firstIndex: 90, state: 'snapshot', match: 0 };
  member = { log: all.slice(0, 20), commit: 20, answers: true };
  [sent, onDisk, closed, messagesInTerm] = [[], 100, 0, Infinity];
  const machine = {
    get term() {
      return raft.term;
    },
    get firstIndex() {
      return raft.firstIndex;
    },
    status: () => ({ progress: new Map([[2n, { state: raft.state, match: raft.match }]]) }),
  };
  const history = (from: number): unknown => {
    let next = from;
    return {
      next: () => {
        const some = all.slice(next - 1, Math.min(next + 6, onDisk));
        next += some.length;
        return Promise.resolve(some.length === 0 ? undefined : some);
      },
      close: () => closed++,
    };
  };
  sender = new WalCatchUpSender({
    raft: machine as unknown as RaftMachine,
    log: { history } as unknown as DurableRaftLog,
    transport: { send: (messages) => messages.forEach(take) },
    clock,
    logger: silentLog,
    memberId: 1n,
    electionMs: 1000,
  });
});

async function run(after: number): Promise<boolean> {
  let result: boolean | undefined;
  const sending = sender.send(2n, after).then((r) => (result = r));
  for (let quiet = 0; result === undefined && quiet < 50;) {
    for (let i = 0; i < 10; i++) await Promise.resolve();
    quiet = clock.step() ? 0 : quiet + 1;
  }
  await sending;
  expect(closed).toBe(1);
  return result as boolean;
}

describe('WalCatchUpSender', () => {
  test.each([
    ['sends a lagging follower its missing entries', 20, 0],
    ['skips the probe if the follower’s last index is already acknowledged', 20, 20],
    ['sends no entry twice if the follower has more than expected', 11, 0],
  ])('%s', async (_, after, match) => {
    raft.match = match;
    expect(await run(after)).toBe(true);
    expect(raft.state).toBe('replicate');
    expect(member.log).toEqual(all.slice(0, member.log.length));
    const entries = sent.flatMap((m) => m.entries);
    expect([entries[0]?.Index, new Set(entries).size]).toEqual([21, entries.length]);
    expect(sent[0]?.entries.length === 0).toBe(match === 0);
    for (const m of sent) expect([m.from, m.to, m.term, m.logTerm]).toEqual([1n, 2n, 3, all[m.index - 1]?.Term]);
    for (const m of sent) expect(m.commit).toBe(m.index + m.entries.length);
  });

  test('falls back to a snapshot if the follower’s log conflicts', async () => {
    member = { log: all.slice(0, 20).map((e) => ({ ...e, Term: 7 })), commit: 10, answers: true };
    expect(await run(20)).toBe(false);
    expect(sent.length).toBe(1);
  });

  test('falls back to a snapshot if the WAL lacks entries or the follower does not respond', async () => {
    onDisk = 60;
    expect(await run(20)).toBe(false);
    expect(member.log.length).toBe(60);
    [closed, onDisk, sent, member.answers] = [0, 100, [], false];
    expect(await run(60)).toBe(false);
    expect(clock.now).toBeGreaterThanOrEqual(3000);
  });
});

test('WalCatchUpSender sends neither entries nor a snapshot after the term changes', async () => {
  messagesInTerm = 3;
  expect(await run(20)).toBe(true);
  expect(sent.map((m) => m.term)).toEqual([3, 3, 3]);
  // The follower does not respond, since it now has a higher term.
  [closed, sent, messagesInTerm, member.answers] = [0, [], 1, false];
  expect(await run(60)).toBe(true);
});

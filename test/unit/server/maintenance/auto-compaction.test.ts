// Tests when automatic compaction runs, and which revision it compacts to.
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import type { ProposalCallback } from '../../../../src/api/proposal.ts';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import { startAutoCompaction } from '../../../../src/server/maintenance/auto-compaction.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

function run(
  mode: '' | 'periodic' | 'revision',
  retention: number,
  isSkipped = (_revision: number) => false,
): {
  clock: FakeClock;
  member: { isLeader: boolean; kv: { currentRev: number } };
  compacted: number[];
  allowed(): number;
  stop(): void;
  fail: { on: boolean };
} {
  const clock = new FakeClock();
  const compacted: number[] = [];
  const fail = { on: false };
  const member = {
    clock,
    isLeader: true,
    kv: { currentRev: 1, compactRev: -1 },
    backend: { scan: (main: number) => ({ next: () => (isSkipped(main) ? undefined : { main }), close() {} }) },
    config: { autoCompactionMode: mode, autoCompactionRetentionValue: retention },
    propose(r: { compaction: { revision: number } }, _auth: undefined, completion: ProposalCallback) {
      if (!fail.on) compacted.push(r.compaction.revision);
      completion.complete(fail.on ? { code: 14, message: 'no' } : undefined, undefined);
    },
  };
  const job = startAutoCompaction(member as unknown as MemberFacade, silentLog);
  return { clock, member, compacted, allowed: () => job.allowedRevision(), stop: () => job.stop(), fail };
}

const minute = 60_000;

it.each([
  ['no mode', '', 5],
  ['a periodic retention of 0', 'periodic', 0],
  ['a revision retention of 0', 'revision', 0],
] as const)('auto-compaction is disabled with %s', (_, mode, retention) => {
  const t = run(mode, retention);
  t.member.kv.currentRev = 1000;
  t.clock.advance(600 * minute);
  expect([t.compacted, t.allowed()]).toEqual([[], 0]);
});

describe('periodic auto-compaction', () => {
  /** Advances the clock by `minutes`, adding ten revisions per minute. */
  const work = (t: ReturnType<typeof run>, minutes: number): void => {
    for (let m = 1; m <= minutes; m++) {
      t.member.kv.currentRev += 10;
      t.clock.advance(minute);
    }
  };

  it('tracks the target revision on a follower and uses it after becoming leader', () => {
    const t = run('periodic', 10 * minute);
    t.member.isLeader = false;
    work(t, 9);
    expect(t.allowed()).toBe(0);
    work(t, 1);
    expect(t.allowed()).toBe(1);
    work(t, 20);
    expect([t.allowed(), t.compacted]).toEqual([201, []]);
    t.member.isLeader = true;
    work(t, 1);
    expect(t.compacted).toEqual([211]);
  });

  it('runs hourly after the first period if the retention exceeds an hour', () => {
    const t = run('periodic', 120 * minute);
    work(t, 119);
    expect(t.compacted).toEqual([]);
    work(t, 121);
    expect(t.compacted).toEqual([1, 601, 1201]);
  });

  it('runs only once if nothing is written', () => {
    const t = run('periodic', 10 * minute);
    t.clock.advance(60 * minute);
    expect(t.compacted).toEqual([1]);
  });

  it('compacts once per period to the revision of one period ago', () => {
    const t = run('periodic', 10 * minute);
    for (let m = 1; m <= 30; m++) {
      t.member.kv.currentRev = 1 + m * 10;
      t.clock.advance(minute);
    }
    expect(t.compacted).toEqual([1, 101, 201]);
  });

  it('retries at the next sample after a failure and does not run on followers', () => {
    const t = run('periodic', 10 * minute);
    t.member.isLeader = false;
    t.clock.advance(30 * minute);
    expect(t.compacted).toEqual([]);
    t.member.isLeader = true;
    t.fail.on = true;
    t.clock.advance(minute);
    t.fail.on = false;
    t.clock.advance(minute);
    expect(t.compacted).toEqual([1]);
    t.stop();
    t.clock.advance(60 * minute);
    expect(t.compacted).toEqual([1]);
  });
});

describe('revision auto-compaction', () => {
  it('compacts all but the retained revisions every 5 minutes', () => {
    const t = run('revision', 100);
    t.member.kv.currentRev = 50;
    t.clock.advance(5 * minute);
    t.member.kv.currentRev = 350;
    t.clock.advance(5 * minute);
    t.clock.advance(5 * minute);
    expect(t.compacted).toEqual([250]);
  });

  it('keeps the history before a promotion until the retained revisions have followed it', () => {
    const raised = 10_000_000_500;
    const t = run('revision', 100, (revision) => revision > 500 && revision < raised);
    t.member.kv.currentRev = raised + 99;
    t.clock.advance(5 * minute);
    expect({ compacted: t.compacted, allowed: t.allowed() }).toEqual({ compacted: [], allowed: 0 });
    t.member.kv.currentRev++;
    t.clock.advance(5 * minute);
    expect(t.compacted).toEqual([raised]);
  });

  it('runs only on the leader, once the revision exceeds the retention', () => {
    const t = run('revision', 100);
    const after = (currentRev: number): unknown[] => {
      t.member.kv.currentRev = currentRev;
      t.clock.advance(5 * minute);
      return [t.allowed(), [...t.compacted]];
    };
    expect([after(50), after(100), after(101)]).toEqual([
      [0, []],
      [0, []],
      [1, [1]],
    ]);
    t.member.isLeader = false;
    expect(after(350)).toEqual([250, [1]]);
  });
});

it.each([10, 61, 100, 125])('a periodic retention of %i minutes keeps at least that period', (minutes) => {
  const t = run('periodic', minutes * minute);
  for (let now = 1; now <= 400; now++) {
    // The revision is the number of the minute.
    t.member.kv.currentRev = now;
    t.clock.advance(minute);
    expect(Math.max(t.allowed(), ...t.compacted)).toBeLessThanOrEqual(Math.max(1, now - minutes));
  }
  expect(t.compacted.length).toBeGreaterThan(2);
});

import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { beforeEach, expect, it } from 'vitest';
import { type ScheduledWrite, WriteScheduler } from '../../../../../src/server/services/sharing/write-scheduler.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

const large = { requestBytes: new Uint8Array(1 << 20) };
const member = {
  lastIndex: 0,
  appliedIndex: 0,
  leader: 1n,
  requestTimeoutMs: 7000,
  isTransferringLeadership: false,
  stall: { state: 'none' },
};
let clock: FakeClock;
let writes: WriteScheduler;
let proposed: ScheduledWrite[];
let refused: string[];
let failed: ScheduledWrite[];
beforeEach(() => {
  clock = new FakeClock();
  [writes, proposed, refused, failed] = [new WriteScheduler(clock, 64 << 20), [], [], []];
  member.lastIndex = 0;
  member.requestTimeoutMs = 7000;
  member.stall.state = 'none';
  writes.start(member);
});

function submit(address: string, count: number, call = {}): ScheduledWrite[] {
  return Array.from({ length: count }, () => {
    const peer = { address, commonName: undefined, viaGateway: false };
    const write: ScheduledWrite = {
      call: {
        fail: () => void failed.push(write),
        onCancel: undefined,
        peer,
        requestBytes: new Uint8Array(10),
        ...call,
      },
      propose: () => void proposed.push(write),
      refuse: () => void refused.push(address),
    };
    writes.submit(write);
    return write;
  });
}
const finishAll = (): void => {
  for (const write of proposed) writes.finish(write);
};

it('WriteScheduler proposes a small write of another connection at once while large writes wait', () => {
  submit('heavy', 50, large);
  const [write] = submit('light', 1);
  expect(proposed.indexOf(write!)).toBe(1);
});

it('WriteScheduler gives a large write of another connection the next turn but one', () => {
  submit('heavy', 50, large);
  const [write] = submit('light', 1, large);
  finishAll();
  expect(proposed.indexOf(write!)).toBe(2);
});

it('WriteScheduler does not let a small write overtake the large ones of its connection', () => {
  const submitted = [...submit('a', 10, large), ...submit('a', 1), ...submit('a', 5, large)];
  expect(proposed).toHaveLength(1);
  finishAll();
  expect(submitted.every((write, i) => write === proposed[i])).toBe(true);
});

it('WriteScheduler proposes a small write once the large ones before it are cancelled', () => {
  const [, waiting] = submit('a', 2, large);
  const [small] = submit('a', 1);
  waiting!.call.onCancel!();
  clock.drain();
  expect(proposed.at(-1)).toBe(small);
});

it('WriteScheduler does not starve a large write beside a flood of small ones', () => {
  submit('flood', 20_000);
  const [write] = submit('other', 1, large);
  finishAll();
  expect(proposed.indexOf(write!)).toBeLessThan(15_000);
});

it('WriteScheduler holds no write back at a stalled member, which refuses them all', () => {
  submit('a', 5, large);
  member.stall.state = 'outdated';
  submit('b', 1, large);
  expect(proposed).toHaveLength(2);
  clock.advance(500);
  expect(proposed).toHaveLength(6);
});

it('WriteScheduler times out waiting writes if nothing is committed for seven seconds', () => {
  submit('a', 10, large);
  member.lastIndex = 1;
  clock.advance(6900);
  expect(refused).toHaveLength(0);
  clock.advance(600);
  expect({ proposed: proposed.length, refused: refused.length }).toEqual({ proposed: 1, refused: 9 });
});

it('WriteScheduler counts the wait in a lane towards the timeout of a write that it proposed during an outage', () => {
  submit('a', 10, large);
  clock.advance(6900);
  expect(proposed.length).toBeGreaterThan(1);
  expect(failed).toHaveLength(0);
  clock.advance(600);
  expect(failed.map((write) => proposed.indexOf(write))).toEqual([...proposed.keys()].slice(1));
  expect(proposed.filter((write) => write.isOverdue)).toEqual(failed);
  expect(refused).toHaveLength(10 - proposed.length);
});

it('WriteScheduler does not time out a delayed write while others are committed', () => {
  submit('a', 2, large);
  clock.advance(1000);
  expect(proposed).toHaveLength(2);
  for (let i = 0; i < 10; i++) {
    writes.finish(submit('b', 1)[0]!);
    clock.advance(1000);
  }
  expect(failed).toHaveLength(0);
});

it('WriteScheduler holds waiting writes back during a leadership transfer', () => {
  submit('a', 3, large);
  member.isTransferringLeadership = true;
  finishAll();
  expect(proposed).toHaveLength(1);
  member.isTransferringLeadership = false;
  clock.advance(500);
  expect(proposed.length).toBeGreaterThan(1);
});

it('WriteScheduler lets writes wait longer with a longer election timeout', () => {
  member.requestTimeoutMs = 15_000;
  submit('a', 10, large);
  member.lastIndex = 1;
  clock.advance(14_900);
  expect(refused).toHaveLength(0);
  clock.advance(600);
  expect(refused).toHaveLength(9);
});

it('WriteScheduler does not measure the commit rate by refused writes', () => {
  submit('a', 20, large);
  for (let i = 0; i < 10; i++) writes.finish(proposed.shift()!, false);
  expect(proposed).toHaveLength(1);
});

it('WriteScheduler keeps the order of the small writes of a connection, over several bursts', () => {
  for (let burst = 0; burst < 2; burst++) {
    proposed = [];
    const submitted = submit('a', 6000);
    expect(proposed.length).toBeLessThan(5000);
    finishAll();
    expect(submitted.every((write, i) => write === proposed[i])).toBe(true);
  }
});

it('WriteScheduler does not hold writes back for the keys that they may scan', () => {
  submit('a', 50, { keysScanned: 70_000 });
  expect(proposed).toHaveLength(50);
});

it('WriteScheduler refuses the writes of the longest queue at its memory limit', () => {
  submit('heavy', 61, large);
  submit('light', 2, large);
  expect(refused).toEqual(['heavy', 'heavy', 'heavy']);
});

it('WriteScheduler bounds the large writes of many connections, and still admits a small one', () => {
  for (let i = 0; i < 100; i++) submit(`heavy ${i}`, 1, large);
  submit('light', 1);
  finishAll();
  expect(proposed).toHaveLength(61);
  expect(refused).not.toContain('light');
});

it('WriteScheduler frees the space of cancelled writes at once, and never proposes them', () => {
  for (const { call } of submit('cancelled', 60, large)) call.onCancel?.();
  expect(refused.splice(0)).toHaveLength(59);
  submit('next', 59, large);
  finishAll();
  expect({ proposed: proposed.length, refused }).toEqual({ proposed: 60, refused: [] });
});

it('WriteScheduler stops counting lost proposals within a second', () => {
  submit('a', 20, large);
  const lost = proposed.splice(0);
  clock.advance(1000);
  expect(proposed).toHaveLength(1);
  for (const write of lost) writes.finish(write, false);
  expect(proposed).toHaveLength(1);
});

it('WriteScheduler keeps the limit of a connection whose writes are slow but complete', () => {
  submit('a', 50, large);
  for (let i = 0; i < 40; i++) {
    clock.advance(400);
    writes.finish(proposed.shift()!);
  }
  expect(proposed.length).toBeLessThanOrEqual(2);
  expect(refused).toEqual([]);
});

it('WriteScheduler does not take writes for lost while the log has unapplied entries', () => {
  submit('a', 50, large);
  member.lastIndex = 4;
  clock.advance(5000);
  expect(proposed).toHaveLength(1);
});

it('WriteScheduler skips cancelled writes anywhere in its queue', () => {
  const submitted = submit('a', 10, large);
  for (const i of [5, 4, 7, 9]) submitted[i]!.call.onCancel!();
  finishAll();
  submitted.push(...submit('a', 1, large));
  expect(proposed.map((write) => submitted.indexOf(write))).toEqual([0, 1, 2, 3, 6, 8, 10]);
});

it('WriteScheduler keeps no reference to cancelled writes', async () => {
  submit('a', 5, large);
  const cancelled = submit('a', 50, large).map(({ call }) => {
    call.onCancel!();
    return new WeakRef(call);
  });
  await setImmediate();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc()');
  expect(cancelled.filter((call) => call.deref() !== undefined).length).toBe(0);
});

import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { beforeEach, expect, it } from 'vitest';
import { type ScheduledWrite, WriteScheduler } from '../../../../../src/server/services/sharing/write-scheduler.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

const large = { requestBytes: new Uint8Array(1 << 20) };
const member = { lastIndex: 0, appliedIndex: 0, leader: 1n };
let clock: FakeClock;
let writes: WriteScheduler;
let proposed: ScheduledWrite[];
let refused: string[];
beforeEach(() => {
  clock = new FakeClock();
  [writes, proposed, refused] = [new WriteScheduler(clock, 64 << 20), [], []];
  member.lastIndex = 0;
  writes.start(member);
});

function submit(address: string, count: number, call = {}): ScheduledWrite[] {
  return Array.from({ length: count }, () => {
    const peer = { address, commonName: undefined, viaGateway: false };
    const write: ScheduledWrite = {
      call: { onCancel: undefined, peer, requestBytes: new Uint8Array(10), ...call },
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

it.each([
  ['a small write of another connection', 'light', {}],
  ['a large write of another connection', 'light', large],
])('WriteScheduler proposes %s at once while large writes wait', (_, address, call) => {
  submit('heavy', 50, large);
  const [write] = submit(address, 1, call);
  expect(proposed.indexOf(write!)).toBe(4);
});

it.each([
  { before: 10, atOnce: 11 },
  { before: 50, atOnce: 16 },
])('WriteScheduler lets a small write push $before large ones ahead, but not overtake them', ({ before, atOnce }) => {
  const submitted = [...submit('a', before, large), ...submit('a', 1), ...submit('a', 5, large)];
  expect(proposed.length).toBe(atOnce);
  finishAll();
  expect(submitted.every((write, i) => write === proposed[i])).toBe(true);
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
  expect(proposed).toHaveLength(61);
  expect(refused).not.toContain('light');
});

it('WriteScheduler frees the space of cancelled writes at once, and never proposes them', () => {
  for (const { call } of submit('cancelled', 60, large)) call.onCancel?.();
  expect(refused.splice(0)).toHaveLength(56);
  submit('next', 56, large);
  finishAll();
  expect({ proposed: proposed.length, refused }).toEqual({ proposed: 60, refused: [] });
});

it('WriteScheduler stops counting lost proposals within a second', () => {
  submit('a', 20, large);
  const lost = proposed.splice(0);
  clock.advance(1000);
  expect(proposed).toHaveLength(4);
  for (const write of lost) writes.finish(write);
  expect(proposed).toHaveLength(4);
});

it('WriteScheduler keeps the limit of a connection whose writes are slow but complete', () => {
  submit('a', 50, large);
  for (let i = 0; i < 40; i++) {
    clock.advance(400);
    writes.finish(proposed.shift()!);
  }
  expect({ inFlight: proposed.length, refused }).toEqual({ inFlight: 4, refused: [] });
});

it('WriteScheduler does not take writes for lost while the log has unapplied entries', () => {
  submit('a', 50, large);
  member.lastIndex = 4;
  clock.advance(5000);
  expect(proposed).toHaveLength(4);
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

import { beforeEach, expect, it } from 'vitest';
import { type ScheduledWrite, WriteScheduler } from '../../../../../src/server/services/sharing/write-scheduler.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

const large = { requestBytes: new Uint8Array(1 << 20) };
let clock: FakeClock;
let writes: WriteScheduler;
let proposed: ScheduledWrite[];
let refused: string[];
beforeEach(() => {
  clock = new FakeClock();
  [writes, proposed, refused] = [new WriteScheduler(clock), [], []];
});

function submit(address: string, count: number, call = {}): void {
  for (let i = 0; i < count; i++) {
    const peer = { address, commonName: undefined, viaGateway: false };
    const write: ScheduledWrite = {
      call: { cancelled: false, peer, requestBytes: new Uint8Array(10), ...call },
      propose: () => void proposed.push(write),
      refuse: () => void refused.push(address),
    };
    writes.submit(write);
  }
}

it.each([
  ['large values', large],
  ['large scans', { keysScanned: 16_384 }],
])('WriteScheduler lets a small write overtake the %s of another connection', (_, call) => {
  submit('heavy', 50, call);
  submit('light', 1);
  for (const write of proposed) writes.finish(write);
  expect(proposed.findIndex((write) => write.call.peer.address === 'light')).toBe(4);
  expect(proposed).toHaveLength(51);
});

it('WriteScheduler rejects writes of the heaviest connection when the queue is full', () => {
  submit('heavy', 259, large);
  submit('light', 2, large);
  expect(refused).toEqual(['heavy', 'heavy']);
});

it('WriteScheduler does not propose a write that was cancelled or timed out in the queue', () => {
  submit('overdue', 5, large);
  clock.now += 7000;
  submit('cancelled', 1, { cancelled: true });
  writes.finish(proposed[0]!);
  expect(refused).toEqual(['cancelled', 'overdue']);
});

it('WriteScheduler frees the slots of lost proposals after a leader change', () => {
  submit('lost', 4, large);
  submit('waiting', 5, large);
  const lost = proposed.splice(0);
  writes.leaderChanged();
  expect(proposed).toHaveLength(4);
  for (const write of lost) writes.finish(write);
  expect(proposed).toHaveLength(4);
});

it('WriteScheduler does not starve a million-key delete while another connection floods it', () => {
  submit('runaway', 100, large);
  submit('operator', 1, { keysScanned: 1_000_000 });
  for (const write of proposed) {
    clock.now += 200;
    writes.finish(write);
  }
  expect(proposed.map((write) => write.call.peer.address)).toContain('operator');
});

it('WriteScheduler proposes a large write while another connection keeps the window full of small ones', () => {
  submit('small', 10_000);
  submit('large', 1, large);
  expect(proposed.length).toBeLessThan(5000);
  for (const write of proposed) if (proposed.length < 6000) writes.finish(write);
  expect(proposed.map((write) => write.call.peer.address)).toContain('large');
});

it.each([
  { writer: 'light', agoMs: 0, admitted: 1 },
  { writer: 'light', agoMs: 10_000, admitted: 4 },
  { writer: 'heavy', agoMs: 0, admitted: 4 },
])('WriteScheduler admits $admitted large writes $agoMs ms after a small write of the $writer client', (row) => {
  submit(row.writer, 1);
  clock.now += row.agoMs;
  submit('heavy', 1);
  submit('heavy', 50, large);
  expect(proposed.slice(2)).toHaveLength(row.admitted);
  for (const write of proposed) writes.finish(write);
  expect(proposed).toHaveLength(52);
});

it('WriteScheduler gives a turn to a large write beside a connection that mixes small and large ones', () => {
  submit('mixed', 1);
  submit('mixed', 50, large);
  submit('other', 1, large);
  for (const write of proposed) writes.finish(write);
  expect(proposed.slice(0, 10).map((write) => write.call.peer.address)).toContain('other');
});

it('WriteScheduler refuses none of 100 large writes when commits take 100 ms and another client made a small write', () => {
  submit('light', 1);
  submit('bulk', 100, large);
  let finished = 0;
  while (proposed.length > 0) {
    clock.now += 100;
    finished += proposed.length;
    for (const write of proposed.splice(0)) writes.finish(write);
  }
  expect({ finished, refused }).toEqual({ finished: 101, refused: [] });
});

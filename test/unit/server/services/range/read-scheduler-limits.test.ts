import { beforeEach, expect, it } from 'vitest';
import { ReadScheduler, type ScheduledRead } from '../../../../../src/server/services/range/read-scheduler.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

let clock: FakeClock;
let turns: ReadScheduler;
let begun: string[];
let ended: string[];
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000 });
  turns = new ReadScheduler(clock);
  [begun, ended] = [[], []];
});

class Reading implements ScheduledRead {
  readonly name: string;
  readonly boundless: boolean;
  call: ScheduledRead['call'];
  counted = false;
  fails = false;
  constructor(name: string, connection: object = {}, boundless = true) {
    this.name = name;
    this.boundless = boundless;
    const peer = { address: name, commonName: undefined, viaGateway: false };
    this.call = { peer, fail() {}, cancelled: false, connectionLoad: { largeReads: 0 }, ...connection };
  }
  hasLargeResponse(): boolean {
    return this.boundless;
  }
  estimateCost(): number {
    return this.boundless ? 10_000 : 1;
  }
  run(): void {
    begun.push(this.name);
    if (this.fails) throw new Error('a fault');
  }
  ended(): void {
    this.call = undefined;
    ended.push(this.name);
  }
}

const enter = (count: number, connection?: () => object, boundless?: boolean): Reading[] =>
  Array.from({ length: count }, (_, i) => {
    const read = new Reading(String(i), connection?.(), boundless);
    turns.enter(read);
    return read;
  });

it('ReadScheduler runs eight reads at a time and starts queued ones in order', () => {
  const reads = enter(11);
  clock.turn();
  expect(begun).toHaveLength(8);
  turns.end(reads[3]!);
  turns.end(reads[3]!);
  expect(clock.fire()).toBe(true);
  expect(begun.slice(8)).toEqual(['8']);
  for (const read of reads.slice(0, 8)) turns.end(read);
  clock.settle();
  expect(begun.slice(8)).toEqual(['8', '9', '10']);
  for (const read of reads) turns.end(read);
  clock.settle();
  expect([ended.length, clock.idle]).toEqual([11, true]);
});

it('ReadScheduler defers reads to the next event loop turn when its time budget is spent', () => {
  clock.msPerRead = 1;
  const reads = enter(6);
  const first = begun.length;
  expect(first).toBeGreaterThan(1);
  expect(first).toBeLessThan(6);
  clock.turn();
  expect(begun.length).toBeGreaterThan(first);
  clock.settle();
  expect(begun).toEqual(['0', '1', '2', '3', '4', '5']);
  for (const read of reads) turns.end(read);
});

it('ReadScheduler runs two large reads per connection and lets small ones pass', () => {
  const connectionLoad = { largeReads: 0 };
  const reads = enter(4, () => ({ connectionLoad }));
  expect([begun, connectionLoad.largeReads]).toEqual([['0', '1'], 2]);
  const small = new Reading('small', { connectionLoad }, false);
  turns.enter(small);
  expect(begun.at(-1)).toBe('small');
  turns.end(small);
  turns.end(reads[0]!);
  clock.settle(() => begun.length === 4);
  expect(begun).toEqual(['0', '1', 'small', '2']);
  for (const read of [reads[1]!, reads[2]!]) turns.end(read);
  clock.settle();
  turns.end(reads[3]!);
  expect([begun.at(-1), connectionLoad.largeReads, clock.idle]).toEqual(['3', 0, true]);
});

it('ReadScheduler rechecks a congested connection after 5 ms without blocking others', () => {
  const slow = new Reading('slow', { congested: true });
  turns.enter(slow);
  turns.enter(new Reading('quick'));
  expect(begun).toEqual(['quick']);
  clock.turn();
  const before = clock.mono();
  expect(clock.deferredCount).toBe(0);
  expect(clock.fire()).toBe(true);
  expect(clock.mono() - before).toBe(5);
  Object.assign(slow.call!, { congested: false });
  clock.fire();
  expect(begun).toEqual(['quick', 'slow']);
});

it('ReadScheduler never starts a read that was cancelled while queued', () => {
  const gone = new Reading('gone', { congested: true });
  turns.enter(gone);
  Object.assign(gone.call!, { cancelled: true });
  clock.settle();
  expect([begun, ended, clock.idle]).toEqual([[], ['gone'], true]);
});

it('ReadScheduler frees the slot of a read that throws', () => {
  const connectionLoad = { largeReads: 0 };
  for (let i = 0; i < 20; i++) {
    const read = new Reading('bad', { connectionLoad });
    read.fails = true;
    expect(() => turns.enter(read)).toThrow('a fault');
  }
  expect([begun.length, ended.length, connectionLoad.largeReads]).toEqual([20, 20, 0]);
});

it('ReadScheduler drains a queue of 2,500 reads over several event loop turns', () => {
  const open = { congested: true };
  const reads = Array.from({ length: 2500 }, (_, i) => new Reading(String(i), {}, false));
  for (const read of reads) {
    Object.defineProperty(read.call!, 'congested', { get: () => open.congested });
    turns.enter(read);
  }
  clock.turn();
  clock.fire();
  open.congested = false;
  clock.settle(() => {
    for (const name of begun.slice(ended.length)) turns.end(reads[Number(name)]!);
    return begun.length === reads.length;
  });
  expect(new Set(begun).size).toBe(2500);
  clock.settle();
  expect(clock.idle).toBe(true);
});

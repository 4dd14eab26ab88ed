// Tests measuring a peer's round-trip time and clock drift.
import { beforeEach, expect, it } from 'vitest';
import { type LogFields, silentLog } from '../../../../src/base/log.ts';
import type { PeerHttpResponse, PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerProber } from '../../../../src/server/peer/prober.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

type Done = (error: Error | undefined, answer: PeerHttpResponse | undefined) => void;

let clock: FakeClock;
let asked: Done[];
let cancelled: number;
let roundTrips: number[];
let warnings: [string, LogFields | undefined][];
let prober: PeerProber;

beforeEach(() => {
  clock = new FakeClock({ wallOffsetMs: 0 });
  [asked, cancelled, roundTrips, warnings] = [[], 0, [], []];
  const ask = (_options: unknown, done: Done): { cancel(): void } => {
    asked.push(done);
    return { cancel: () => cancelled++ };
  };
  prober = new PeerProber({
    peer: 2n,
    client: { request: ask } as unknown as PeerClient,
    clock,
    log: { ...silentLog, warn: (message, fields) => void warnings.push([message, fields]) },
    onRoundTrip: (seconds) => roundTrips.push(seconds),
  });
});

const runTo = (ms: number): void => {
  while (clock.step(ms - clock.now));
  clock.now = ms;
};
/** Answers a probe after `tookMs`, with a nanosecond timestamp that is `driftMs` behind the local clock. */
const answer = (driftMs: number, tookMs: number): void => {
  clock.now += tookMs;
  const now = new Date(clock.now - tookMs / 2 - driftMs).toISOString().replace('Z', '123456Z');
  asked.shift()?.(undefined, { status: 200, headers: {}, body: Buffer.from(`{"OK":true,"Now":"${now}"}`) });
};

it('PeerProber probes every 4 s and reports the round-trip time after 5 s, then every 30 s', () => {
  runTo(3999);
  expect(asked.length).toBe(0);
  runTo(4000);
  answer(0, 100);
  runTo(4999);
  expect(roundTrips).toEqual([]);
  runTo(5000);
  runTo(8000);
  answer(0, 200);
  runTo(17_000);
  expect(asked.length).toBe(1);
  runTo(34_999);
  expect(roundTrips).toEqual([0.1]);
  runTo(35_000);
  // A new sample has a weight of 1/8 in the moving average.
  expect(roundTrips).toEqual([0.1, 0.1125]);
  runTo(64_000);
  expect([roundTrips.length, warnings]).toEqual([2, []]);
});

it.each([
  [1000, false],
  [1001, true],
  [-1001, true],
])('PeerProber warns only of clock drift above 1 s (drift %i ms, warns: %s)', (driftMs, warns) => {
  runTo(4000);
  answer(driftMs, 100);
  runTo(30_000);
  expect(warnings).toEqual(
    warns
      ? [['prober found high clock drift', { 'remote-peer-id': 2n, 'clock-drift': `${driftMs / 1000}s`, rtt: '100ms' }]]
      : [],
  );
});

it('PeerProber warns every 5 s about an unhealthy peer until it recovers', () => {
  runTo(4000);
  asked.shift()?.(new Error('away'), undefined);
  runTo(5000);
  runTo(8000);
  asked.shift()?.(undefined, { status: 404, headers: {}, body: Buffer.from('') });
  runTo(10_000);
  runTo(12_000);
  asked.shift()?.(undefined, { status: 200, headers: {}, body: Buffer.from('{"Now":"yesterday"}') });
  runTo(15_000);
  expect(warnings.map(([message, fields]) => [message, fields?.['error']])).toEqual(
    ['away', 'unexpected response with status 404', 'unexpected response with status 200'].map((e) => [
      'prober detected unhealthy status',
      e,
    ]),
  );
  runTo(16_000);
  answer(0, 10);
  runTo(20_000);
  expect(warnings).toHaveLength(3);
});

it('PeerProber.stop cancels the pending probe and its timers', () => {
  runTo(4000);
  prober.stop();
  expect([cancelled, clock.step()]).toEqual([1, false]);
});

it("PeerProber tracks the peer's wall clock even after the local clock is changed", () => {
  expect(prober.wallMs).toBeUndefined();
  prober.probe();
  answer(-60_000, 100);
  clock.now += 1000;
  clock.wall = () => 0;
  expect(prober.wallMs).toBe(clock.now + 60_000);
});

it("PeerProber discards the peer's clock reading after a failed or very slow probe", () => {
  for (const fail of [() => answer(0, 20_000), () => asked.shift()?.(new Error('refused'), undefined)]) {
    prober.probe();
    answer(0, 100);
    prober.probe();
    fail();
    expect(prober.wallMs).toBeUndefined();
  }
});

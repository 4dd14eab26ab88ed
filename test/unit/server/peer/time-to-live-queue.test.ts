// Tests how many connections a burst of forwarded LeaseTimeToLive requests takes.
import { expect, it } from 'vitest';
import type { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import {
  concurrentRequestsMax,
  concurrentRequestsMin,
  TimeToLiveQueue,
} from '../../../../src/server/peer/time-to-live-queue.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const timeoutMs = 7000;

/** Sends a burst to a fake leader, and counts what has happened by the timeout. */
function sendBurst(count: number, { roundTripMs, handshakeMs }: { roundTripMs: number; handshakeMs: number }) {
  const clock = new FakeClock();
  const seen = { connections: 0, answered: 0, failed: 0 };
  let inFlight = 0;
  const request: PeerClient['request'] = (options, done) => {
    const ms = roundTripMs + (++inFlight > seen.connections ? handshakeMs : 0);
    seen.connections = Math.max(seen.connections, inFlight);
    return clock.after(Math.min(ms, options.timeoutMs!), () => {
      inFlight--;
      if (ms > options.timeoutMs!) done(new Error('timed out'), undefined);
      else done(undefined, { status: 404, headers: {}, body: Buffer.alloc(0) });
    });
  };
  const queue = new TimeToLiveQueue({ request } as PeerClient, clock, timeoutMs);
  for (let i = 0; i < count; i++) queue.forward(1n, false, (error) => seen[error ? 'failed' : 'answered']++);
  for (let ms = 0; ms < timeoutMs; ms++) {
    clock.advance(1);
    clock.drain();
  }
  return seen;
}

it('reuses few connections to a nearby leader, even if handshakes are slow', () => {
  const seen = sendBurst(2000, { roundTripMs: 2, handshakeMs: 500 });
  expect(seen).toEqual({ connections: concurrentRequestsMin, answered: 2000, failed: 0 });
});

it('opens more connections to a distant leader, so that a large burst does not time out', () => {
  const seen = sendBurst(5000, { roundTripMs: 100, handshakeMs: 200 });
  expect(seen).toEqual({ connections: concurrentRequestsMax, answered: 5000, failed: 0 });
});

it('fails queued requests at their timeout if the leader hangs', () => {
  const seen = sendBurst(100, { roundTripMs: Infinity, handshakeMs: 0 });
  expect(seen).toEqual({ connections: concurrentRequestsMin, answered: 0, failed: 100 });
});

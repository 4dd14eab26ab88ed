// Tests when an idle connection is pinged or closed, and when a client's pings are too frequent.
import { describe, expect, it } from 'vitest';
import { KeepalivePolicy, keepaliveCheckIntervalMs } from '../../../../src/wire/server/keepalive.ts';
import { defaultWireLimits, type WireLimits } from '../../../../src/wire/server/limits.ts';

const limits: WireLimits = {
  ...defaultWireLimits,
  keepaliveIntervalMs: 1_000,
  keepaliveTimeoutMs: 200,
  keepaliveMinMs: 50,
};

describe('KeepalivePolicy on an idle connection', () => {
  it('pings once after the interval and declares it dead after the timeout', () => {
    const policy = new KeepalivePolicy(limits, 5_000);
    const at = [5_000, 5_999, 6_000, 6_001, 6_199, 6_200].map((now) => policy.tick(now));
    expect(at).toEqual(['nothing', 'nothing', 'ping', 'nothing', 'nothing', 'dead']);
  });

  it('restarts the interval on any received frame or ping', () => {
    const policy = new KeepalivePolicy(limits, 0);
    expect(policy.tick(1_000)).toBe('ping');
    policy.activity(1_100);
    expect([2_099, 2_100].map((now) => policy.tick(now))).toEqual(['nothing', 'ping']);
    policy.pingReceived(2_200);
    expect([2_300, 3_199, 3_200, 3_400].map((now) => policy.tick(now))).toEqual(['nothing', 'nothing', 'ping', 'dead']);
  });
});

describe('KeepalivePolicy for client pings', () => {
  /** Sends a ping every `everyMs`, and returns how many are accepted before the first rejection. */
  const taken = (policy: KeepalivePolicy, from: number, everyMs: number): number => {
    for (let n = 0; n < 10; n++) if (!policy.pingReceived(from + n * everyMs)) return n;
    return Infinity;
  };

  it('tolerates two early pings, and any number at the minimum interval', () => {
    // The first ping never counts as early, so three are accepted.
    expect(taken(new KeepalivePolicy(limits, 0), 0, 49)).toBe(3);
    expect(taken(new KeepalivePolicy(limits, 0), 0, 50)).toBe(Infinity);
  });

  it('resets the count of early pings when the server sends data', () => {
    const policy = new KeepalivePolicy(limits, 0);
    for (const now of [0, 1, 2]) expect(policy.pingReceived(now)).toBe(true);
    policy.sent();
    expect(policy.pingReceived(3)).toBe(true);
    expect(taken(policy, 4, 1)).toBe(3);
  });
});

it.each<[keyof WireLimits]>([
  ['keepaliveIntervalMs'],
  ['keepaliveTimeoutMs'],
  ['bodyMs'],
  ['stalledMs'],
  ['headersMs'],
  ['handshakeMs'],
])('keepaliveCheckIntervalMs is a quarter of %s when that is the shortest limit', (name) => {
  expect(keepaliveCheckIntervalMs({ ...defaultWireLimits, [name]: 2_000 })).toBe(500);
  // The interval is at least 10 ms.
  expect(keepaliveCheckIntervalMs({ ...defaultWireLimits, [name]: 20 })).toBe(10);
});

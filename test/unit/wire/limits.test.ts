// What flags ask of the wire, with etcd's meaning of 0.
import { expect, it } from 'vitest';
import { defaultWireLimits, wireLimitsFromFlags } from '../../../src/wire/limits.ts';

const asked = { concurrentStreams: 7, keepaliveMinMs: 1, keepaliveIntervalMs: 2, keepaliveTimeoutMs: 3 };

it('0 is no limit and no pings, not none of them', () => {
  expect(wireLimitsFromFlags(asked)).toMatchObject({
    concurrentStreamsMax: 7,
    keepaliveMinMs: 1,
    keepaliveIntervalMs: 2,
    keepaliveTimeoutMs: 3,
  });
  const { concurrentStreamsMax, streamsMax } = defaultWireLimits;
  expect(
    wireLimitsFromFlags({ concurrentStreams: 0, keepaliveMinMs: 0, keepaliveIntervalMs: 0, keepaliveTimeoutMs: 0 }),
  ).toMatchObject({
    concurrentStreamsMax,
    streamsMax,
    keepaliveIntervalMs: Infinity,
    keepaliveTimeoutMs: Infinity,
  });
});

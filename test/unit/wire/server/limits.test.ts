// Tests converting server flags to connection limits, with etcd's meaning of 0.
import { expect, it } from 'vitest';
import { defaultWireLimits, wireLimitsFromFlags } from '../../../../src/wire/server/limits.ts';

const asked = { concurrentStreams: 7, keepaliveMinMs: 1, keepaliveIntervalMs: 2, keepaliveTimeoutMs: 3 };

it('wireLimitsFromFlags treats 0 as the default stream limit and as keepalive disabled', () => {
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

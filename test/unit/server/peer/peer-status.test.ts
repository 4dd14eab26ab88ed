// Tests that a peer's status is reported only when it changes.
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { PeerStatus } from '../../../../src/server/peer/peer-status.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('PeerStatus is active from the first success until the next failure', () => {
  const clock = new FakeClock();
  const reported: unknown[] = [];
  const log = {
    ...silentLog,
    info: (message: string, fields?: object) => void reported.push([message, fields]),
    warn: (message: string, fields?: object) => void reported.push([message, fields]),
  };
  const status = new PeerStatus({ clock, log, local: 1n, id: 2n, metrics: new PeerMetrics(new MetricsRegistry()) });
  status.down('dial', 'away');
  expect([status.since, reported]).toEqual([undefined, []]);
  for (clock.now = 5; clock.now < 8; clock.now++) status.up();
  expect([status.since, reported]).toEqual([5, [['peer became active', { 'peer-id': 2n }]]]);
  status.down('write', 'EPIPE');
  status.down('write', 'away');
  expect([status.since, reported.slice(1)]).toEqual([
    undefined,
    [['peer became inactive (message send to peer failed)', { 'peer-id': 2n, error: 'failed to write (EPIPE)' }]],
  ]);
});

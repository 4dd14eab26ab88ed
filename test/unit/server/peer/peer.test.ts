// Tests that a member logs etcd's messages, with the reason, when a peer's stream ends.
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { Peer } from '../../../../src/server/peer/peer.ts';
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('Peer becomes inactive and is reported unreachable when the remote end closes a stream', () => {
  const reported: unknown[] = [];
  const warn = (message: string, fields?: Record<string, unknown>): void =>
    void reported.push([message, fields?.['error']]);
  const unreachable: bigint[] = [];
  const peer = new Peer({
    id: 2n,
    own: { memberId: 1n, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    client: new PeerClient({ urls: [`http://${unreachableEndpoint}`], dialMs: 1000, lookup: () => undefined }),
    clock: new FakeClock(),
    log: { ...silentLog, warn },
    metrics: new PeerMetrics(new MetricsRegistry()),
    readTimeoutMs: 5000,
    writeTimeoutMs: 5000,
    receive: () => undefined,
    unreachable: (id) => unreachable.push(id),
    onRemoved: () => undefined,
  });
  const response = {
    bufferedBytes: 0,
    write: () => true,
    abort: () => undefined,
    end: () => undefined,
  } as unknown as HttpResponse;
  peer.attach('message', response);
  expect(peer.status.since).toBe(0);
  peer.detach('message', response, 'the peer closed the stream');
  expect(peer.status.since).toBeUndefined();
  expect(reported).toEqual([
    ['peer became inactive (message send to peer failed)', 'failed to write stream (the peer closed the stream)'],
    ['lost TCP streaming connection with remote peer', 'the peer closed the stream'],
  ]);
  expect(unreachable).toEqual([2n]);
  // Nothing is reported when this member closes the stream itself.
  peer.attach('message', response);
  peer.stop();
  expect(reported).toHaveLength(2);
});

// Tests that a follower forwards lease renewals to the leader in batches.
import { expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import type { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import {
  batchProbeIntervalMs,
  batchRenewalsMax,
  batchWaitMs,
  RenewalBatcher,
  renewalBatchUrlPath,
} from '../../../../src/server/peer/renewal-batches.ts';
import { PeerPort } from './peer-port.ts';

const missing = 404n;
const hanging = 408n;

/**
 * Connects a follower to a fake leader, which answers each renewal with the absolute value of the lease ID as its TTL.
 */
function connect({ hasBatches = true, isLeader = true } = {}) {
  const renewLease = (id: bigint, done: (error: Status | undefined, ttl: number) => void): void => {
    if (id !== hanging) done(id === missing ? errors.leaseNotFound : undefined, Math.abs(Number(id)));
  };
  const port = new PeerPort({ isLeader, renewLease });
  const paths: string[] = [];
  const request: PeerClient['request'] = ({ method, path, body }, done) => {
    paths.push(path);
    const exchange = port.request(method, hasBatches || path === '/leases' ? path : '/unknown', {}, body);
    port.clock.after(batchWaitMs + 1, () => {
      if (exchange.ended) done(undefined, { ...exchange, body: Buffer.from(exchange.text, 'latin1') });
    });
    return { cancel: () => {} };
  };
  const batcher = new RenewalBatcher({ request } as PeerClient, port.clock, 7000);
  const renew = (...ids: bigint[]) => {
    const results: unknown[] = ids.map(() => 'waiting');
    ids.forEach((id, i) => batcher.renew(id, (error, ttl) => (results[i] = error ?? ttl)));
    port.clock.drain();
    port.clock.advance(10 * batchWaitMs);
    return { results, paths: paths.splice(0) };
  };
  return { port, renew, batcher, paths };
}

it('forwards the renewals of one turn in one request', () => {
  expect(connect().renew(5n, missing, -7n)).toEqual({
    results: [5, errors.leaseNotFound, 7],
    paths: [renewalBatchUrlPath],
  });
});

it('splits more renewals than a batch holds', () => {
  const ids = Array.from({ length: batchRenewalsMax + 1 }, (_, i) => BigInt(1000 + i));
  expect(connect().renew(...ids)).toEqual({ results: ids.map(Number), paths: [renewalBatchUrlPath, '/leases'] });
});

it('confirms the rest of a batch, but not a renewal that the leader has yet to make', () => {
  expect(connect().renew(hanging, 5n)).toEqual({ results: ['waiting', 5], paths: [renewalBatchUrlPath, '/leases'] });
});

it('uses single requests for a leader without batches, and tries a batch again later', () => {
  const { port, renew } = connect({ hasBatches: false });
  expect(renew(5n, 6n)).toEqual({ results: [5, 6], paths: [renewalBatchUrlPath, '/leases', '/leases'] });
  expect(renew(5n, 6n)).toEqual({ results: [5, 6], paths: ['/leases', '/leases'] });
  port.clock.advance(batchProbeIntervalMs);
  expect(renew(5n, 6n).paths).toContain(renewalBatchUrlPath);
});

it('fails a batch with a retryable error at a member that is not the leader', () => {
  expect(connect({ isLeader: false }).renew(5n, 6n).results).toEqual([errors.noLeader, errors.noLeader]);
});

it.each([0, 9, 8 * (batchRenewalsMax + 1)])('rejects a batch of %i bytes', (bytes) => {
  expect(connect().port.request('POST', renewalBatchUrlPath, {}, new Uint8Array(bytes)).status).toBe(400);
});

it.each([{ ids: [5n] }, { ids: [5n, 6n] }])(
  'forwards a renewal without delay after many answered bursts of $ids.length',
  ({ ids }) => {
    const { port, renew, batcher, paths } = connect();
    for (let burst = 0; burst < 20; burst++) renew(...ids);
    batcher.renew(7n, () => {});
    port.clock.drain();
    expect(paths).toEqual(['/leases']);
  },
);

// Tests which lease TTLs a continuous backup fetches, and when.
import { afterEach, expect, it, vi } from 'vitest';
import { Lease } from '../../../../src/api/gen/methods.ts';
import { Code, RpcError } from '../../../../src/api/status.ts';
import type { Client } from '../../../../src/client/client.ts';
import { LeaseTtlCollector } from '../../../../src/backup/continuous/lease-ttl-collector.ts';
import { markerLeaseTtlSeconds } from '../../../../src/backup/lineage/containment-proof.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { sleep } from '../../../support/wait.mjs';

afterEach(() => vi.useRealTimers());

it('LeaseTtlCollector fetches the leases of changed keys first, and the rest gradually', async () => {
  const alive = Array.from({ length: 2000 }, (_, i) => BigInt(i + 1));
  let isAway = false;
  const call = async (method: unknown, { ID }: { ID: bigint }): Promise<unknown> => {
    if (method === Lease.leaseLeases) return { leases: alive.map((id) => ({ ID: id })) };
    if (isAway) throw new RpcError({ code: Code.Unavailable, message: 'away' });
    return { grantedTTL: ID === 7n ? markerLeaseTtlSeconds : Number(ID) + 1000 };
  };
  const times = new LeaseTtlCollector({ call } as unknown as Client, 1, new RealClock());
  await times.collect();
  for (const id of [1999n, 2000n, 3000n]) times.see(id);
  isAway = true;
  expect(await times.take()).toEqual([]);
  isAway = false;
  const first = await times.take();
  expect(
    first
      .slice(0, 3)
      .map(({ id }) => id)
      .sort(),
  ).toEqual([1999n, 2000n, 3000n]);
  expect(first.length).toBeLessThan(600);
  const found = new Map(first.map(({ id, ttlSeconds }) => [id, ttlSeconds]));
  for (let i = 0; i < 10; i++) for (const { id, ttlSeconds } of await times.take()) found.set(id, ttlSeconds);
  // All TTLs are collected except that of lease 7, which a backup created only to mark its place in the history.
  expect(found.size).toBe(2000);
  expect([found.get(7n), found.get(8n), found.get(3000n)]).toEqual([undefined, 1008, 4000]);
});

it('LeaseTtlCollector does not delay changes when leases are granted faster than it fetches', async () => {
  vi.useFakeTimers();
  const answerMs = 900;
  const asked: bigint[] = [];
  const call = async (_: unknown, { ID }: { ID: bigint }): Promise<unknown> => {
    asked.push(ID);
    await sleep(answerMs);
    return { grantedTTL: Number(ID) };
  };
  const times = new LeaseTtlCollector({ call } as unknown as Client, 1, new RealClock());
  const leases = Array.from({ length: 1000 }, (_, i) => BigInt(i + 1));
  for (const id of leases) times.see(id);
  const found = new Map<bigint, number>();
  const began = Date.now();
  const take = async (): Promise<void> => {
    for (const { id, ttlSeconds } of await times.take()) found.set(id, ttlSeconds);
  };
  const first = take();
  await vi.advanceTimersByTimeAsync(1000);
  await first;
  expect(Date.now() - began).toBe(1000);
  expect(found.size).toBeGreaterThan(0);
  // The remaining requests continue in the background, and their TTLs are returned with later changes.
  await vi.advanceTimersByTimeAsync(60_000);
  const last = take();
  await vi.advanceTimersByTimeAsync(1);
  await last;
  expect([found.size, found.get(1n), found.get(1000n)]).toEqual([1000, 1, 1000]);
  expect(asked).toHaveLength(1000);
});

it('LeaseTtlCollector prefetches TTLs, and records none for an expired lease', async () => {
  const alive = new Set([1n]);
  const call = async (_: unknown, { ID }: { ID: bigint }): Promise<unknown> => ({
    grantedTTL: alive.has(ID) ? 3600 : 0,
  });
  const times = new LeaseTtlCollector({ call } as unknown as Client, 1, new RealClock());
  for (const id of [1n, 2n]) times.see(id);
  times.prefetchTtls();
  alive.clear();
  expect(await times.take()).toMatchObject([{ id: 1n, ttlSeconds: 3600 }]);
});

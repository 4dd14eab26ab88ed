// Tests three members in one process: requests to leaders and followers, forwarding, membership changes and leader
// loss.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { KV, Lease } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import { TestCluster } from '../../../unit/server/consensus/cluster.ts';
import { until } from '../../../support/wait.mjs';
import type { RunningServer } from '../../../../src/server/server-types.ts';

const bytes = (s: string): Uint8Array => Buffer.from(s);
const put = (s: RunningServer, key: string, value: string): Promise<unknown> =>
  s.channel().unary(KV.put, { key: bytes(key), value: bytes(value) });
const get = async (s: RunningServer, key: string, serializable = false): Promise<string | undefined> => {
  const r = await s.channel().unary(KV.range, { key: bytes(key), serializable });
  const kv = r.kvs[0];
  return kv === undefined ? undefined : Buffer.from(kv.value).toString();
};

it('raises the cluster version as soon as a late member of a new cluster has started', async () => {
  const cluster = new TestCluster(['a', 'b', 'c']);
  // Disable the periodic version check, which runs every 4 s.
  const { every } = RealClock.prototype;
  const timers = vi.spyOn(RealClock.prototype, 'every').mockImplementation(function (this: RealClock, ms, fn) {
    return every.call(this, ms, ms === 4000 ? () => {} : fn);
  });
  onTestFinished(async () => {
    timers.mockRestore();
    await cluster.stop();
  });
  const allAt = (version: string) => [...cluster.servers.values()].every((s) => s.member.cluster.version === version);
  await Promise.all([cluster.startOne('a'), cluster.startOne('b')]);
  expect(timers).toHaveBeenCalledWith(4000, expect.any(Function));
  await until('the initial version', () => allAt('3.0.0'));
  await cluster.startOne('c');
  await until('the version of the members', () => allAt('3.7.0'));
  expect(cluster.fatal).toEqual([]);
});

it('makes published client URLs durable without waiting for the next batch', async () => {
  const cluster = new TestCluster(['a', 'b', 'c']);
  onTestFinished(() => cluster.stop());
  const flags = ['--backend-batch-interval=1h'];
  const members = () => [...cluster.servers.values()].map(({ member }) => member);
  await cluster.start(flags);
  // A new version is committed at once too, so publish a member again after that.
  await until('the version', () => members().every((member) => member.cluster.version === '3.7.0'));
  await cluster.stopOne('c');
  await cluster.startOne('c', flags);
  const published = cluster.servers.get('c')!.member.appliedIndex;
  await expect.poll(() => members().filter(({ backend }) => backend.durableIndex >= published).length).toBe(3);
});

describe('a three-member cluster', () => {
  let cluster: TestCluster;
  beforeEach(async () => {
    cluster = new TestCluster(['a', 'b', 'c']);
    await cluster.start();
  });
  afterEach(async () => {
    await cluster.stop();
    expect(cluster.fatal).toEqual([]);
  });

  it('elects a leader, publishes member names and agrees on the cluster version', async () => {
    for (const { member } of cluster.servers.values())
      expect(new Set(member.cluster.members().map((m) => m.name))).toEqual(new Set(['a', 'b', 'c']));
    await until('the version', () => [...cluster.servers.values()].every((s) => s.member.cluster.version === '3.7.0'));
    expect([...cluster.servers.values()].filter((s) => s.member.isLeader)).toHaveLength(1);
  });

  it('accepts a write on a follower and serves it from every member', async () => {
    const follower = cluster.followers()[0]!;
    await put(follower, 'k', 'v');
    for (const s of cluster.servers.values()) expect(await get(s, 'k')).toBe('v');
    expect(cluster.sent[MessageType.MsgProp]).toBeGreaterThan(0);
    expect(cluster.sent[MessageType.MsgReadIndex]).toBeGreaterThan(0);
  });

  it('applies concurrent writes in the same order on every member', async () => {
    const all = [...cluster.servers.values()];
    await Promise.all(Array.from({ length: 300 }, (_, i) => put(all[i % 3]!, `k${i % 17}`, `v${i}`)));
    const index = cluster.leader!.member.committedIndex;
    await until('all applied', () => all.every((s) => s.member.appliedIndex >= index));
    const contents = await Promise.all(
      all.map(
        async (s) =>
          (await s.channel().unary(KV.range, { key: bytes('k'), rangeEnd: bytes('l'), serializable: true })).kvs,
      ),
    );
    expect(contents[1]).toEqual(contents[0]);
    expect(contents[2]).toEqual(contents[0]);
    expect(all.map((s) => s.member.kv.currentRev)).toEqual([301, 301, 301]);
  });

  it('replaces a partitioned leader, which catches up after the partition heals', async () => {
    const old = cluster.leader!;
    const name = [...cluster.servers].find(([, s]) => s === old)![0];
    await put(old, 'k', '1');
    cluster.cut.add(name);
    await until('another leader', () => cluster.leader !== undefined && cluster.leader !== old);
    await put(cluster.leader!, 'k', '2');
    await until('the old one to step down', () => !old.member.isLeader);
    expect(await get(old, 'k', true)).toBe('1');
    cluster.cut.delete(name);
    await until('the old one to catch up', () => old.member.appliedIndex >= cluster.leader!.member.appliedIndex);
    expect(await get(old, 'k')).toBe('2');
  });

  it('stops a member that returns without its WAL and refuses its restart', async () => {
    const follower = cluster.followers()[0]!;
    const name = [...cluster.servers].find(([, s]) => s === follower)![0];
    for (let i = 0; i < 20; i++) await put(cluster.leader!, 'k', `${i}`);
    await until('it to have all', () => follower.member.appliedIndex >= cluster.leader!.member.appliedIndex);
    await cluster.stopOne(name);
    cluster.disks.set(name, new MemoryDisk({ defer: (fn) => void setImmediate(fn) }));
    // Do not await the start, since the member stops before it serves.
    cluster.startOne(name).catch(() => {});
    await until('its end', () => cluster.fatal.length > 0);
    expect(cluster.fatal.splice(0)).toMatchObject([{ code: 'lost' }]);
    await cluster.stopOne(name);
    await expect(cluster.startOne(name)).rejects.toMatchObject({ code: 'lost' });
    await put(cluster.leader!, 'k', 'after');
  });

  it('transfers leadership on request and when the leader shuts down', async () => {
    const target = cluster.followers()[0]!;
    const error = await new Promise((resolve) => cluster.leader!.member.moveLeader(target.member.memberId, resolve));
    expect(error).toBeUndefined();
    await until('the new leader', () => target.member.isLeader);
    const name = [...cluster.servers].find(([, s]) => s === target)![0];
    await cluster.stopOne(name);
    await until('a leader', () => cluster.leader !== undefined);
    await put(cluster.leader!, 'k', 'after');
  });

  it('renews a lease through a follower, and expires one on every member', async () => {
    const follower = cluster.followers()[0]!;
    const lasting = await follower.channel().unary(Lease.leaseGrant, { TTL: 600 });
    const ttl = await new Promise<number>((resolve, reject) =>
      follower.member.renewLease(lasting.ID, (error, t) =>
        error === undefined ? resolve(t) : reject(new Error(error.message)),
      ),
    );
    expect(ttl).toBe(600);
    const { ID } = await follower.channel().unary(Lease.leaseGrant, { TTL: 1 });
    await until('the end of the lease', () => [...cluster.servers.values()].every((s) => !s.member.lessor.has(ID)));
    const error = await new Promise((resolve) => follower.member.renewLease(ID, (e) => resolve(e)));
    expect(error).toBe(errors.leaseNotFound);
  });

  it('removes a follower and keeps accepting writes', async () => {
    const gone = cluster.followers()[0]!;
    const result = await new Promise<{ error: unknown; n: number }>((resolve) =>
      cluster.leader!.member.removeMember(gone.member.memberId, (error, r) =>
        resolve({ error, n: r?.members.length ?? 0 }),
      ),
    );
    expect(result).toEqual({ error: undefined, n: 2 });
    await put(cluster.leader!, 'k', 'two left');
    await until('its end', () => cluster.fatal.length > 0 || gone.member.cluster.isRemoved(gone.member.memberId));
    cluster.fatal.length = 0;
  });

  it('rejects a leadership transfer to an unknown member', async () => {
    const error = await new Promise((resolve) => cluster.leader!.member.moveLeader(42n, resolve));
    expect(error).toBe(errors.badLeaderTransferee);
  });

  it("keeps a member's data across its restart", async () => {
    await put(cluster.leader!, 'k', 'kept');
    await cluster.stopOne('a');
    await cluster.startOne('a');
    expect(await get(cluster.servers.get('a')!, 'k')).toBe('kept');
  });
});

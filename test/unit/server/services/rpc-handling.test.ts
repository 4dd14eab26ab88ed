// Tests what all RPCs share (metadata, learner and leader checks, and headers), and responses that etcd's recordings do
// not cover.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { Cluster, Election, KV, Lease, Lock, Maintenance } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { emptyBytes, latin1ToBytes, bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { normalizePeerUrls } from '../../../../src/server/services/cluster.ts';
import { until } from '../../../support/wait.mjs';
import { rejectionStatus, ServicesFixture } from './raftless-member.ts';

const key = utf8Bytes('k');
const openEnd = new Uint8Array(1);

describe('RPC admission', () => {
  it('S-039: rejects a client API version that is not valid UTF-8', async () => {
    const { channel } = new ServicesFixture();
    for (const version of ['\xff\xfe', '\x80', '3.7\x80']) {
      const metadata = { 'client-api-version': version };
      expect(await rejectionStatus(channel.unary(KV.range, { key }, { metadata }))).toEqual(
        errors.invalidClientAPIVersion,
      );
    }
    await channel.unary(KV.range, { key }, { metadata: { 'client-api-version': 'caf\xc3\xa9' } });
  });

  it('fails with "no leader" only for calls that require a leader', async () => {
    const { channel, member } = new ServicesFixture();
    member.loseLeader();
    const metadata = { hasleader: 'true' };
    expect(await rejectionStatus(channel.unary(KV.put, { key }, { metadata }))).toEqual(errors.noLeader);
    expect(await rejectionStatus(channel.unary(Lock.lock, { name: key, lease: 1n }, { metadata }))).toEqual(
      errors.noLeader,
    );
    await channel.unary(KV.range, { key, serializable: true }, { metadata: { hasleader: 'false' } });
  });

  it('lets a learner serve status, serializable ranges and snapshots, nothing else', async () => {
    const services = new ServicesFixture();
    services.member.isLearner = true;
    const { channel } = services;
    await channel.unary(Maintenance.status, {});
    await channel.unary(KV.range, { key, serializable: true });
    const refused = errors.notSupportedForLearner;
    expect(await rejectionStatus(channel.unary(KV.range, { key }))).toEqual(refused);
    expect(await rejectionStatus(channel.unary(KV.put, { key }))).toEqual(refused);
    expect(await rejectionStatus(channel.unary(Cluster.memberList, {}))).toEqual(refused);
    const keepAlive = services.stream(Lease.leaseKeepAlive);
    await until(() => keepAlive.end !== undefined);
    expect(keepAlive.end).toEqual(refused);
    const snapshot = services.stream(Maintenance.snapshot);
    snapshot.stream.send({});
    snapshot.stream.halfClose();
    await until(() => snapshot.end !== undefined);
    expect(snapshot.end?.code).toBe(0);
  });
});

describe('response headers', () => {
  it('carry the cluster ID, member ID, revision and raft term', async () => {
    const { channel, member } = new ServicesFixture();
    const expected = (revision: number) => ({
      clusterId: member.clusterId,
      memberId: member.memberId,
      revision,
      raftTerm: member.raftTerm,
    });
    expect((await channel.unary(KV.put, { key })).header).toEqual(expected(2));
    expect((await channel.unary(KV.put, { key })).header).toEqual(expected(3));
    expect((await channel.unary(KV.range, { key })).header).toEqual(expected(3));
    expect((await channel.unary(Cluster.memberList, {})).header).toEqual(expected(0));
    expect((await channel.unary(Maintenance.status, {})).header).toEqual(expected(3));
  });
});

describe('LeaseLeases', () => {
  it('lists thousands of leases, including extreme 64-bit IDs', async () => {
    const services = new ServicesFixture();
    const ids = [
      -1n,
      -(2n ** 63n),
      2n ** 63n - 1n,
      127n,
      128n,
      ...Array.from({ length: 8000 }, (_, i) => BigInt(i + 1) * 7919n),
    ];
    ids.forEach((id, i) => services.member.lessor.grant(id, 100 + i));
    const ask = () => services.channel.unary(Lease.leaseLeases, {});
    // Each response lists the leases as of its request, despite the concurrent revoke.
    const first = ask();
    const second = ask();
    await services.channel.unary(Lease.leaseRevoke, { ID: 127n });
    const third = ask();
    expect((await first).leases).toEqual(ids.map((ID) => ({ ID })));
    expect((await first).header).toMatchObject({ memberId: services.member.memberId, revision: 1 });
    expect((await second).leases.length).toBeGreaterThanOrEqual(ids.length - 1);
    expect((await third).leases).toEqual(ids.filter((id) => id !== 127n).map((ID) => ({ ID })));
  });
});

describe('Range and RangeStream', () => {
  it('S-085: return all 20,000 keys of a large range', async () => {
    const services = new ServicesFixture();
    const n = 20_000;
    const txn = services.member.kv.write();
    for (let i = 0; i < n; i++) txn.put(utf8Bytes(`k${String(i).padStart(6, '0')}`), utf8Bytes(`v${i}`), 0n);
    txn.end();
    const all = await services.channel.unary(KV.range, { key: openEnd, rangeEnd: openEnd });
    expect([all.kvs.length, all.count, all.more, all.header?.revision]).toEqual([n, n, false, 2]);
    expect(all.kvs.every((kv, i) => bytesToLatin1(kv.value) === `v${i}`)).toBe(true);
    const page = await services.channel.unary(KV.range, { key: openEnd, rangeEnd: openEnd, limit: 10_000 });
    expect([page.kvs.length, page.count, page.more]).toEqual([10_000, n, true]);

    const stream = services.stream(KV.rangeStream);
    stream.stream.send({ key: openEnd, rangeEnd: openEnd });
    await until(() => stream.end !== undefined);
    expect(stream.end?.code).toBe(0);
    const chunks = stream.received.map((m) => m.rangeResponse!);
    expect(chunks.slice(0, 4).map((c) => c.kvs.length)).toEqual([10, 20, 40, 80]);
    assert.deepEqual(
      chunks.flatMap((c) => c.kvs),
      all.kvs,
    );
    expect(chunks.slice(0, -1).every((c) => c.header === undefined && c.count === 0 && !c.more)).toBe(true);
    expect(chunks.at(-1)).toMatchObject({ count: n, more: false });
  });

  it('fail a slow client\'s stream with "compacted" when its revision is compacted', async () => {
    const services = new ServicesFixture();
    const txn = services.member.kv.write();
    for (let i = 0; i < 2000; i++) txn.put(utf8Bytes(`k${i}`), new Uint8Array(1000), 0n);
    txn.end();
    const stream = services.stream(KV.rangeStream);
    stream.stream.pause();
    stream.stream.send({ key: openEnd, rangeEnd: openEnd });
    await services.put('k1');
    await services.put('k1');
    await services.channel.unary(KV.compact, { revision: 4 });
    stream.stream.resume();
    await until(() => stream.end !== undefined);
    expect(stream.end).toEqual(errors.compacted);
    expect(stream.received.length).toBeLessThan(20);
  });

  it('handle a cancelled call without a handler error', async () => {
    const { channel, errors: handlerErrors } = new ServicesFixture();
    const abort = new AbortController();
    const call = channel.unary(KV.range, { key: openEnd, rangeEnd: openEnd }, { signal: abort.signal });
    abort.abort();
    expect((await rejectionStatus(call)).code).toBe(1);
    await channel.unary(KV.range, { key });
    expect(handlerErrors).toEqual([]);
  });
});

describe('requests that crash etcd', () => {
  it('S-040: are refused before they are proposed', async () => {
    const { channel, member } = new ServicesFixture();
    const before = member.appliedIndex;
    expect(await rejectionStatus(channel.unary(Maintenance.alarm, { action: 3 }))).toEqual(errors.unknownAlarmAction);
    expect(await rejectionStatus(channel.unary(Maintenance.alarm, { action: 1, alarm: 9 }))).toEqual(
      errors.unknownAlarmType,
    );
    await channel.unary(KV.put, { key });
    const txn = {
      success: [{ requestDeleteRange: { key, rangeEnd: openEnd } }, { requestPut: { key, ignoreValue: true } }],
    };
    expect((await rejectionStatus(channel.unary(KV.txn, txn))).code).toBe(3);
    expect(member.appliedIndex).toBe(before + 1);
  });
});

describe('LeaseKeepAlive', () => {
  it('answers all requests sent before the half-close, in order', async () => {
    const services = new ServicesFixture();
    for (const ID of [5n, 6n]) await services.channel.unary(Lease.leaseGrant, { ID, TTL: 60 + Number(ID) });
    const s = services.stream(Lease.leaseKeepAlive);
    const ids = Array.from({ length: 3000 }, (_, i) => BigInt(5 + (i % 3)));
    for (const ID of ids) s.stream.send({ ID });
    s.stream.halfClose();
    await until(() => s.end !== undefined);
    expect(s.end?.code).toBe(0);
    expect(s.received.map((m) => [m.ID, m.TTL])).toEqual(ids.map((id) => [id, id === 7n ? 0 : 60 + Number(id)]));
  });
});

describe('Snapshot RPC', () => {
  it('counts remainingBytes down to 0, ends with the SHA-256 and releases its reader', async () => {
    const services = new ServicesFixture();
    const s = services.stream(Maintenance.snapshot);
    s.stream.send({});
    s.stream.halfClose();
    await until(() => s.end !== undefined);
    const blobs = s.received.map((m) => m.blob);
    const data = Buffer.concat(blobs.slice(0, -1));
    expect(data.length).toBe(401_408);
    expect(Buffer.from(blobs.at(-1) ?? emptyBytes)).toEqual(createHash('sha256').update(data).digest());
    expect(s.received.at(-2)?.remainingBytes).toBe(0);
    expect(blobs.slice(0, -2).every((b) => b.length === 32_704)).toBe(true);
    expect(services.snapshots.readers).toBe(0);
  });

  it('releases its reader when a paused client cancels', async () => {
    const services = new ServicesFixture();
    const s = services.stream(Maintenance.snapshot);
    s.stream.pause();
    s.stream.send({});
    s.stream.halfClose();
    await until(() => services.snapshots.readers === 1);
    s.stream.cancel();
    await until(() => services.snapshots.readers === 0);
    expect(services.errors).toEqual([]);
  });
});

describe('locks and elections', () => {
  it('leave no keys or listeners behind when a waiting call is cancelled', async () => {
    const services = new ServicesFixture();
    const { channel, member } = services;
    for (const ID of [1n, 2n]) await channel.unary(Lease.leaseGrant, { ID, TTL: 60 });
    const held = await channel.unary(Lock.lock, { name: key, lease: 1n });
    const abort = new AbortController();
    const waiting = channel.unary(Lock.lock, { name: key, lease: 2n }, { signal: abort.signal });
    const running = channel.unary(Election.campaign, { name: key, lease: 2n, value: key }, { signal: abort.signal });
    const given = Promise.all([rejectionStatus(waiting), rejectionStatus(running)]);
    await until(() => member.kv.watchers.watcherCount === 2);
    abort.abort();
    await given;
    await until(() => member.kv.watchers.watcherCount === 0);
    await until(
      () =>
        member.kv.range({ key: latin1ToBytes('k/'), end: latin1ToBytes('k0'), rev: 0, limit: 0, countOnly: true })
          .count === 1,
    );
    await channel.unary(Lock.unlock, { key: held.key });
    expect(member.listeners).toBe(0);
  });

  it('grant a lock to waiters in request order', async () => {
    const { channel } = new ServicesFixture();
    const leases = [1n, 2n, 3n, 4n, 5n];
    for (const ID of leases) await channel.unary(Lease.leaseGrant, { ID, TTL: 60 });
    const order: bigint[] = [];
    await Promise.all(
      leases.map(async (lease) => {
        const { key: mine } = await channel.unary(Lock.lock, { name: key, lease });
        order.push(lease);
        await channel.unary(Lock.unlock, { key: mine });
      }),
    );
    expect(order).toEqual(leases);
  });

  it('end with "server stopped" when the member stops', async () => {
    const { channel, member } = new ServicesFixture();
    for (const ID of [1n, 2n]) await channel.unary(Lease.leaseGrant, { ID, TTL: 60 });
    await channel.unary(Lock.lock, { name: key, lease: 1n });
    const waiting = rejectionStatus(channel.unary(Lock.lock, { name: key, lease: 2n }));
    await until(() => member.kv.watchers.watcherCount === 1);
    member.stop();
    expect(await waiting).toEqual(errors.stopped);
  });
});

it('a stopped member refuses a read, since its store may be closed', async () => {
  const { channel, member } = new ServicesFixture();
  member.stop();
  expect(await rejectionStatus(channel.unary(KV.range, { key: utf8Bytes('k'), serializable: true }))).toEqual(
    errors.stopped,
  );
});

describe('normalizePeerUrls', () => {
  it.each([
    [
      ['http://10.0.0.2:2380', 'http://10.0.0.1:2380'],
      ['http://10.0.0.1:2380', 'http://10.0.0.2:2380'],
    ],
    [[' https://[::1]:2380 '], ['https://[::1]:2380']],
    [['unix:///tmp/x.sock'], ['unix:///tmp/x.sock']],
    [[], undefined],
    [['http://127.0.0.1'], undefined],
    [['ftp://127.0.0.1:1'], undefined],
    [['127.0.0.1:1'], undefined],
    [['http://127.0.0.1:1/'], undefined],
    [['http://::1:2380'], undefined],
    [['http://a:b'], undefined],
    [['http://:1'], ['http://:1']],
    [['http://user@a:1'], ['http://user@a:1']],
    [['http://a:1/path'], undefined],
    [['http://a:1?x'], ['http://a:1?x']],
    [['http://a:1', ''], undefined],
  ])('validates and normalizes %j', (given, wanted) => {
    expect(normalizePeerUrls(given)).toEqual(wanted);
  });
});

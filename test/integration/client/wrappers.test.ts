// Tests the namespace, ordering, leasing and mirror wrappers, against an in-process member or canned responses.
import { describe, expect, it } from 'vitest';
import * as rpc from '../../../src/api/gen/methods.ts';
import { utf8Text } from '../../../src/base/bytes.ts';
import { Client } from '../../../src/client/client.ts';
import { compare, op } from '../../../src/client/txn.ts';
import { Mutex } from '../../../src/client/concurrency/mutex.ts';
import { Session } from '../../../src/client/concurrency/session.ts';
import { type CallLayer, PassThroughLayer } from '../../../src/client/layers/layer.ts';
import { withLeasing } from '../../../src/client/layers/leasing.ts';
import { Syncer } from '../../../src/client/mirror.ts';
import { withNamespace } from '../../../src/client/layers/namespace.ts';
import { OrderingLayer, OrderViolationError, withOrdering } from '../../../src/client/layers/ordering.ts';
import type { EmbeddedMember } from '../../../src/server/embed.ts';
import { memberForEach } from '../../support/member-hooks.ts';
import { until } from '../../support/wait.mjs';
import { typeError } from '../../unit/client/type-error.ts';

let member: EmbeddedMember;
memberForEach((started) => (member = started));

const keys = (kvs: readonly { readonly key: Uint8Array }[]): string[] => kvs.map((kv) => utf8Text(kv.key));

describe('withNamespace', () => {
  it('confines range reads and deletes to the prefix', async () => {
    const { client } = member;
    const inside = withNamespace(client, 'ns/');
    for (const k of ['ns', 'ns0', 'nr', 'zz']) await client.put(k, 'outside');
    await inside.put('a', '1');
    await inside.put('z', '2');
    expect(keys((await inside.get('', { prefix: true })).kvs)).toEqual(['a', 'z']);
    expect(keys((await inside.get('b', { fromKey: true })).kvs)).toEqual(['z']);
    expect(keys((await client.get('ns/', { prefix: true })).kvs)).toEqual(['ns/a', 'ns/z']);
    const { prevKvs } = await inside.delete('', { prefix: true, prevKv: true });
    expect(keys(prevKvs)).toEqual(['a', 'z']);
    expect((await client.get('', { prefix: true })).count).toBe(4);
  });

  it('prefixes keys in nested transactions, with a prefix that ends in 0xff', async () => {
    const prefix = Buffer.from([0x61, 0xff]);
    const inside = withNamespace(member.client, prefix);
    const done = await inside
      .txn()
      .if(compare.version('k', '=', 0), { ...compare.version('a', '=', 0), rangeEnd: Buffer.from('z') })
      .then(op.put('k', 'v'), op.txn(inside.txn().then(op.get('', { fromKey: true }))))
      .commit();
    expect(done.succeeded).toBe(true);
    expect(keys(done.responses[1]?.responseTxn?.responses[0]?.responseRange?.kvs ?? [])).toEqual(['k']);
    expect((await member.client.getOne(Buffer.concat([prefix, Buffer.from('k')])))?.version).toBe(1);
  });

  it('supports watches, sessions and locks in nested namespaces', async () => {
    const inside = withNamespace(withNamespace(member.client, 'a/'), 'b/');
    const watcher = inside.watch('locks/', { prefix: true, prevKv: true });
    const seen: string[] = [];
    watcher.onBatch = ({ events }) => {
      for (const e of events) seen.push(`${e.type} ${utf8Text(e.kv?.key ?? new Uint8Array(0))}`);
    };
    await new Promise<void>((resolve) => {
      watcher.onCreated = () => resolve();
    });
    const session = await Session.create(inside);
    const mutex = new Mutex(session, 'locks/m');
    await mutex.lock();
    const key = `locks/m/${session.lease.toString(16)}`;
    expect(keys((await member.client.get('a/b/', { prefix: true })).kvs)).toEqual([`a/b/${key}`]);
    await mutex.unlock();
    await session.close();
    await until('both events', () => seen.length === 2);
    expect(seen).toEqual([`0 ${key}`, `1 ${key}`]);
    watcher.cancel();
  });

  it('refuses the empty key as a member does', async () => {
    await expect(withNamespace(member.client, 'ns/').put('', 'v')).rejects.toMatchObject({ reason: 'emptyKey' });
    await expect(withNamespace(member.client, 'ns/').get('')).rejects.toMatchObject({ reason: 'emptyKey' });
  });
});

describe('withOrdering', () => {
  /** Creates an OrderingLayer over a fake connection, which responds with `revisions` in order and repeats the last. */
  function scripted(revisions: number[]): { layer: OrderingLayer; calls: () => number } {
    let calls = 0;
    const below = {
      endpoints: ['a', 'b'],
      call: () => {
        calls++;
        const revision = revisions.length > 1 ? revisions.shift() : revisions[0];
        return Promise.resolve({ header: { revision }, kvs: [], more: false, count: 0 });
      },
    } as unknown as CallLayer;
    return { layer: new OrderingLayer(below), calls: () => calls };
  }

  it('retries a read whose revision is older than one already seen', async () => {
    const { layer, calls } = scripted([5, 3, 4, 5, 9]);
    const client = new Client(layer);
    await client.get('k', { serializable: true });
    const second = await client.get('k', { serializable: true });
    expect(second.header?.revision).toBe(5);
    expect(calls()).toBe(4);
    expect((await client.get('k', { serializable: true })).header?.revision).toBe(9);
  });

  it('throws OrderViolationError after five rounds over the endpoints', async () => {
    const { layer, calls } = scripted([5, 3]);
    const client = new Client(layer);
    await client.get('k');
    await expect(client.get('k')).rejects.toBeInstanceOf(OrderViolationError);
    expect(calls()).toBe(1 + 10);
  });

  it("returns the client's own writes in serializable reads", async () => {
    const client = withOrdering(member.client);
    for (let i = 0; i < 10; i++) {
      await client.put('k', String(i));
      expect(await client.getText('k', { serializable: true })).toBe(String(i));
    }
  });
});

describe('withLeasing', () => {
  it('answers reads of owned keys from memory', async () => {
    await member.client.put('k', '1');
    const { counting, calls } = counter(member.client);
    const client = withLeasing(counting, 'leases/');
    expect(await client.getText('k')).toBe('1');
    expect(client.connection.ownedKeys).toBe(1);
    const before = calls();
    for (let i = 0; i < 20; i++) expect(await client.getText('k')).toBe('1');
    expect((await client.get('k', { countOnly: true })).count).toBe(1);
    expect(calls()).toBe(before);
    expect(await client.getText('none')).toBeUndefined();
    await client.put('k', '2');
    const kv = await client.getOne('k');
    expect([utf8Text(kv?.value ?? new Uint8Array(0)), kv?.version]).toEqual(['2', 2]);
    expect(kv).toEqual(await member.client.getOne('k'));
    await client.delete('k');
    expect(await client.getOne('k')).toBeUndefined();
    await client.connection.release();
    expect((await member.client.get('leases/', { prefix: true })).count).toBe(0);
  });

  it('releases a cached key when another client writes it, and both read the new value', async () => {
    const [a, b] = [withLeasing(member.client, 'leases/'), withLeasing(member.client, 'leases/')];
    await a.put('k', '1');
    expect(await a.getText('k')).toBe('1');
    await b.put('k', '2');
    expect(a.connection.ownedKeys).toBe(0);
    expect(await a.getText('k')).toBe('2');
    expect(await b.getText('k')).toBe('2');
    await a.delete('k');
    expect(await b.getText('k')).toBeUndefined();
    await a.connection.release();
    await b.connection.release();
  });

  it('keeps transactions, ranges and increments of several clients linearizable', async () => {
    const clients = Array.from({ length: 3 }, () => withLeasing(member.client, 'leases/'));
    const rounds = 8;
    const increment = async (client: Client): Promise<void> => {
      for (let n = 0; n < rounds;) {
        const kv = await client.getOne('counter');
        const value = String(Number(kv === undefined ? '0' : utf8Text(kv.value)) + 1);
        const { succeeded } = await client
          .txn()
          .if(compare.modRevision('counter', '=', kv?.modRevision ?? 0))
          .then(op.put('counter', value))
          .commit();
        if (succeeded) n++;
      }
    };
    await Promise.all(clients.map(increment));
    const expected = String(rounds * clients.length);
    expect(await member.client.getText('counter')).toBe(expected);
    for (const client of clients) expect(await client.getText('counter')).toBe(expected);
    await clients[0]?.delete('', { prefix: true });
    for (const client of clients) expect(await client.getText('counter')).toBeUndefined();
    for (const client of clients) await client.connection.release();
  });

  it("invalidates every client's cached keys on a range delete", async () => {
    const [a, b] = [withLeasing(member.client, 'leases/'), withLeasing(member.client, 'leases/')];
    for (const k of ['k/a', 'k/b', 'k/c']) await member.client.put(k, 'old');
    expect(await b.getText('k/a')).toBe('old');
    expect(await a.getText('k/b')).toBe('old');
    expect(await b.getText('k/c')).toBe('old');
    expect((await a.delete('k/', { prefix: true })).deleted).toBe(3);
    for (const client of [a, b]) for (const k of ['k/a', 'k/b', 'k/c']) expect(await client.getText(k)).toBeUndefined();
    await a.connection.release();
    await b.connection.release();
  });

  it("honours a read's timeout and signal while no member responds", async () => {
    class Silent extends PassThroughLayer {
      override call = (): Promise<never> => new Promise(() => undefined);
    }
    const client = withLeasing(new Client(new Silent(member.client.connection)), 'leases/');
    await expect(client.get('k', { timeoutMs: 30 })).rejects.toMatchObject({ reason: 'contextDeadlineExceeded' });
    await expect(client.get('k', { signal: AbortSignal.abort('enough') })).rejects.toMatchObject({ cause: 'enough' });
  });

  it('a Session is lost when its underlying connection is closed', async () => {
    const session = await Session.create(new Client(member.client.connection), { ttlSeconds: 3600 });
    await until('a renewal', async () => (await member.client.leaseTimeToLive(session.lease)).TTL > 0);
    member.client.close();
    await until('the session to be lost', () => session.lost.aborted);
  });

  it('does not cache keys that are attached to a lease', async () => {
    const client = withLeasing(member.client, 'leases/');
    const lease = (await client.grantLease(60)).ID;
    await client.put('k', '1', { lease });
    expect(await client.getText('k')).toBe('1');
    expect(client.connection.ownedKeys).toBe(0);
    await client.revokeLease(lease);
    expect(await client.getText('k')).toBeUndefined();
    await client.connection.release();
  });
});

describe('mirror Syncer', () => {
  it('returns the initial keys in pages, then every later change', async () => {
    const { client } = member;
    for (let i = 0; i < 2300; i += 100)
      await client
        .txn()
        .then(...Array.from({ length: 100 }, (_, n) => op.put(`m/${String(i + n).padStart(5, '0')}`, 'v')))
        .commit();
    await client.put('n', 'outside');
    const syncer = new Syncer(client, { prefix: 'm/' });
    const found: string[] = [];
    let pages = 0;
    for await (const page of syncer.base()) {
      // A write during the initial scan must appear in the updates, and not in the scan.
      if (pages++ === 0) await client.put('m/99999', 'late');
      found.push(...keys(page.kvs));
    }
    expect([pages, found.length, new Set(found).size]).toEqual([3, 2300, 2300]);
    const updates: string[] = [];
    const watcher = syncer.updates();
    const reading = (async () => {
      for await (const { events } of watcher)
        for (const e of events) updates.push(`${e.type} ${utf8Text(e.kv?.key ?? new Uint8Array(0))}`);
    })();
    await client.delete('m/00000');
    await until('the updates', () => updates.length === 2);
    expect(updates).toEqual(['0 m/99999', '1 m/00000']);
    watcher.cancel();
    await reading;
    expect(() => new Syncer(client).updates()).toThrow(typeError('snapshot', 'revision'));
  });

  it('starts at the given revision', async () => {
    const { client } = member;
    const revision = (await client.put('a', '1')).header?.revision ?? 0;
    await client.put('a', '2');
    const syncer = new Syncer(client, { revision });
    const values: string[] = [];
    for await (const page of syncer.base()) values.push(...page.kvs.map((kv) => utf8Text(kv.value)));
    expect(values).toEqual(['1']);
    const { value } = await syncer.updates()[Symbol.asyncIterator]().next();
    expect(value?.events.length).toBe(1);
  });
});

/** Wraps a client to record the method name of each call. */
function counter(client: Client): { counting: Client; calls: () => number; seen: string[] } {
  const seen: string[] = [];
  class Counting extends PassThroughLayer {
    override call: CallLayer['call'] = (method, request, options) => {
      seen.push(method.name);
      return this.below.call(method, request, options);
    };
    override stream: CallLayer['stream'] = (method, options) => {
      seen.push(method.name);
      return this.below.stream(method, options);
    };
  }
  return { counting: new Client(new Counting(client.connection)), calls: () => seen.length, seen };
}

it("a connection layer sees all of a client's calls, including lease keepalives", async () => {
  const { counting: client, seen } = counter(member.client);
  await client.put('k', 'v');
  await client.txn().commit();
  const session = await Session.create(client);
  await until('a renewal', () => seen.includes(rpc.Lease.leaseKeepAlive.name));
  await session.close();
  expect(new Set(seen)).toEqual(new Set(['Put', 'Txn', 'LeaseGrant', 'LeaseKeepAlive', 'LeaseRevoke']));
});

// Tests which reads the proxy serves from its cache. A write invalidates the cache both when it is sent and when it
// completes.
import { beforeEach, describe, expect, it } from 'vitest';
import { Auth, KV, Lock, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { Code, errors } from '../../../../src/api/status.ts';
import { Gauge } from '../../../../src/base/metrics.ts';
import { forwardAndClearCache, registerAuthProxy, registerKvProxy } from '../../../../src/server/proxy/kv-proxy.ts';
import type { ProxyMetrics } from '../../../../src/server/proxy/metrics.ts';
import { RangeCache } from '../../../../src/server/proxy/range-cache.ts';
import { ProxyUpstream } from '../../../../src/server/proxy/upstream.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { type UnaryResult, callUnary, FakeMembers, flushTasks } from './fake-members.ts';

let clock: FakeClock;
let members: FakeMembers;
let table: GrpcHandlerTable;
let cache: RangeCache;
let metrics: Pick<ProxyMetrics, 'cacheHits' | 'cacheMisses'>;
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000 });
  members = new FakeMembers();
  table = new GrpcHandlerTable();
  cache = new RangeCache(new Gauge(), clock);
  metrics = { cacheHits: new Gauge(), cacheMisses: new Gauge() };
  const upstream = new ProxyUpstream(members, clock, false);
  registerKvProxy(table, upstream, cache, metrics as ProxyMetrics);
  registerAuthProxy(table, upstream, cache);
  forwardAndClearCache(table, Lock.unlock as MethodDef, upstream, cache);
});

const b = (text: string): Uint8Array => Buffer.from(text);
const refused = { code: Code.Unavailable, message: 'away' };
const kv = (key: string, value: string): object => ({ key: b(key), value: b(value) });

interface Read {
  readonly key?: string;
  readonly end?: string;
  readonly revision?: number;
  readonly token?: string;
  readonly serializable?: boolean;
}
function read({ key = 'k', end = '', revision = 0, token = '', serializable = true }: Read = {}): UnaryResult {
  return callUnary(
    table,
    KV.range,
    { key: b(key), rangeEnd: b(end), revision, serializable },
    { metadata: token === '' ? {} : { token } },
  );
}
/** Returns whether the read is served from the cache. */
const isKept = (what: Read = {}): boolean => {
  const before = members.calls.length;
  const { response, failure } = read(what);
  if (members.calls.length === before) return response !== undefined && failure === undefined;
  members.calls.pop();
  return false;
};
/** Performs a read, so that its response is cached. */
async function keep(what: Read = {}): Promise<void> {
  read(what);
  await members.calls.pop()?.respond({ kvs: [kv(what.key ?? 'k', 'v')], count: 1 });
}

describe('KV proxy Range', () => {
  it('serves only serializable reads without a token from the cache', async () => {
    // A linearizable read fills the cache, but is never served from it.
    const first = read({ serializable: false });
    await members.calls.pop()?.respond({ kvs: [kv('k', 'v')], count: 1 });
    expect(first.response).toMatchObject({ count: 1 });
    expect([isKept(), isKept({ serializable: false }), isKept({ token: 'ann' }), isKept({ key: 'other' })]).toEqual([
      true,
      false,
      false,
      false,
    ]);
    expect(read().response).toEqual(first.response);
    expect([metrics.cacheHits.value, metrics.cacheMisses.value]).toEqual([2, 1]);
  });

  it('caches no read or transaction that has a token', async () => {
    await keep({ token: 'ann' });
    callUnary(table, KV.txn, { success: [range('k')] }, { metadata: { token: 'ann' } });
    await members.calls.pop()?.respond({ succeeded: true, responses: [{ responseRange: { count: 0 } }] });
    expect(cache.size).toBe(0);
  });

  it('forwards an upstream error and caches nothing', async () => {
    const first = read();
    await members.calls.pop()?.reject(refused);
    expect([first.failure, isKept()]).toEqual([refused, false]);
  });

  it('rejects a serializable read of a compacted revision without an upstream call', async () => {
    const compaction = callUnary(table, KV.compact, { revision: 7 });
    expect(isKept({ revision: 6 })).toBe(false);
    expect(read({ revision: 6 }).failure).toBeUndefined();
    members.calls.pop();
    await members.calls.pop()?.respond();
    expect(compaction.response).toBeDefined();
    expect(read({ revision: 6 }).failure).toEqual(errors.compacted);
    expect(metrics.cacheHits.value).toBe(1);
    expect([read({ revision: 7 }).failure, read({ revision: 6, serializable: false }).failure]).toEqual([
      undefined,
      undefined,
    ]);
  });

  it('does not treat a revision as compacted after a failed compaction', async () => {
    const compaction = callUnary(table, KV.compact, { revision: 7 });
    await members.calls.pop()?.reject(refused);
    expect(compaction.failure).toEqual(refused);
    expect(read({ revision: 6 }).failure).toBeUndefined();
  });
});

const put = (key: string): object => ({ requestPut: { key: b(key) } });
const range = (key: string, revision = 0): object => ({ requestRange: { key: b(key), revision } });

describe('KV proxy cache', () => {
  it.each([
    ['a put', () => callUnary(table, KV.put, { key: b('k') })],
    ['a delete of a range', () => callUnary(table, KV.deleteRange, { key: b('a'), rangeEnd: b('z') })],
    ['a txn that puts', () => callUnary(table, KV.txn, { success: [put('k')] })],
    ['a txn that puts in its failure branch', () => callUnary(table, KV.txn, { failure: [put('k')] })],
    [
      'a txn that deletes',
      () => callUnary(table, KV.txn, { success: [{ requestDeleteRange: { key: b('a'), rangeEnd: b('z') } }] }),
    ],
    ['a nested txn that puts', () => callUnary(table, KV.txn, { success: [{ requestTxn: { failure: [put('k')] } }] })],
    ['a txn that compares the key', () => callUnary(table, KV.txn, { compare: [{ key: b('k') }] })],
    ['a txn that puts and reads', () => callUnary(table, KV.txn, { success: [put('k'), range('x')] })],
    ['an unlock', () => callUnary(table, Lock.unlock, { key: b('x') })],
    ['UserGrantRole', () => callUnary(table, Auth.userGrantRole, { user: 'u', role: 'r' })],
  ])('is invalidated both before and after forwarding %s', async (_name, write) => {
    for (const how of ['answer', 'refuse'] as const) {
      await keep();
      const outcome = write();
      const [asked] = members.calls.splice(0);
      expect(isKept()).toBe(false);
      // Cache a read while the write is in flight. It may be stale, so the write's completion must invalidate it.
      await keep();
      expect(isKept()).toBe(true);
      read({ key: 'k', end: 'l' });
      const [overtaken] = members.calls.splice(0);
      if (how === 'answer') await asked?.respond({ succeeded: true, responses: [] });
      else await asked?.reject(refused);
      await overtaken?.respond({ count: 1 });
      expect([isKept(), isKept({ key: 'k', end: 'l' })]).toEqual([false, false]);
      expect(how === 'answer' ? outcome.response : outcome.failure).toEqual(
        how === 'answer' ? expect.anything() : refused,
      );
    }
  });

  it.each([
    ['a put of another key', () => callUnary(table, KV.put, { key: b('other') })],
    ['a txn on another key', () => callUnary(table, KV.txn, { success: [put('other')] })],
    ['a login', () => callUnary(table, Auth.authenticate, { name: 'a', password: 'b' })],
    ['UserGet', () => callUnary(table, Auth.userGet, { name: 'a' })],
    ['RoleList', () => callUnary(table, Auth.roleList, {})],
    ['AuthStatus', () => callUnary(table, Auth.authStatus, {})],
  ])('is not invalidated by %s', async (_name, call) => {
    await keep();
    const outcome = call();
    await members.calls.pop()?.respond();
    expect([isKept(), outcome.response]).toEqual([true, expect.anything()]);
  });
});

it.each([
  ['a put that timed out', KV.put, errors.timeout, { k: false, other: true }],
  ['a refused put', KV.put, errors.permissionDenied, { k: true, other: true }],
  ['an unlock that timed out', Lock.unlock, errors.timeout, { k: false, other: false }],
])('the KV proxy caches no key that may still change after %s', async (_name, method, status, cached) => {
  callUnary(table, method, { key: b('k') });
  await members.calls.pop()?.reject(status);
  clock.advance(9999);
  for (const key of ['k', 'other']) await keep({ key });
  expect({ k: isKept(), other: isKept({ key: 'other' }) }).toEqual(cached);
  clock.advance(1);
  await keep();
  expect(isKept()).toBe(true);
});

describe('KV proxy Txn', () => {
  const answer = (...keys: readonly string[]): object => ({
    responses: keys.map((key) => ({ responseRange: { kvs: [kv(key, 'read')], count: 1 } })),
  });

  it('caches the ranges of the executed branch', async () => {
    for (const succeeded of [true, false]) {
      cache.clear();
      const txn = { success: [range('a'), range('b', 5)], failure: [range('c')] };
      const outcome = callUnary(table, KV.txn, txn);
      await members.calls.pop()?.respond({ succeeded, ...(succeeded ? answer('a', 'b') : answer('c')) });
      expect(outcome.response).toMatchObject({ succeeded });
      const kept = [{ key: 'a' }, { key: 'b', revision: 5 }, { key: 'b' }, { key: 'c' }].map((what) => isKept(what));
      expect(kept).toEqual(succeeded ? [true, true, false, false] : [false, false, false, true]);
    }
  });

  it('does not cache ranges written by the same txn or a concurrent put', async () => {
    callUnary(table, KV.txn, { success: [range('a'), put('a'), range('b'), range('c')] });
    const [txn] = members.calls.splice(0);
    callUnary(table, KV.put, { key: b('b') });
    await members.calls.pop()?.respond();
    const [a, bb, c] = [answer('a'), answer('b'), answer('c')].map(
      (one) => (one as { responses: object[] }).responses[0],
    );
    await txn?.respond({ succeeded: true, responses: [a, { responsePut: {} }, bb, c] });
    expect(['a', 'b', 'c'].map((key) => isKept({ key }))).toEqual([false, false, true]);
  });

  it('caches nothing when the txn fails', async () => {
    const outcome = callUnary(table, KV.txn, { success: [range('a')] });
    await members.calls.pop()?.reject(refused);
    expect([outcome.failure, isKept({ key: 'a' })]).toEqual([refused, false]);
  });
});

it('the KV proxy forwards RangeStream upstream', async () => {
  const { ClientCall } = await import('./fake-members.ts');
  const client = new ClientCall(table, KV.rangeStream);
  await client.send({ key: b('k') });
  await flushTasks();
  expect(members.streams.map((s) => s.method.name)).toEqual(['RangeStream']);
});

// What the proxy serves from memory, and what makes it forget: before a write leaves, and again when its answer is here.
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
import { type Answered, callAt, FakeMembers, turns } from './fake-members.ts';

let members: FakeMembers;
let table: GrpcHandlerTable;
let cache: RangeCache;
let metrics: Pick<ProxyMetrics, 'cacheHits' | 'cacheMisses'>;
beforeEach(() => {
  const clock = new FakeClock({ startMs: 1000 });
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
function read({ key = 'k', end = '', revision = 0, token = '', serializable = true }: Read = {}): Answered {
  return callAt(
    table,
    KV.range,
    { key: b(key), rangeEnd: b(end), revision, serializable },
    { metadata: token === '' ? {} : { token } },
  );
}
/** Whether a read is answered without the members. */
const isKept = (what: Read = {}): boolean => {
  const before = members.calls.length;
  const { response, failure } = read(what);
  if (members.calls.length === before) return response !== undefined && failure === undefined;
  members.calls.pop();
  return false;
};
/** Reads it once, so that it is kept. */
async function keep(what: Read = {}): Promise<void> {
  read(what);
  await members.calls.pop()?.answer({ kvs: [kv(what.key ?? 'k', 'v')], count: 1 });
}

describe('a range', () => {
  it('is kept for serializable reads of who asked; others go to the members', async () => {
    // A linearizable read is kept as well, and never served from memory.
    const first = read({ serializable: false });
    await members.calls.pop()?.answer({ kvs: [kv('k', 'v')], count: 1 });
    expect(first.response).toMatchObject({ count: 1 });
    expect([isKept(), isKept({ serializable: false }), isKept({ token: 'ann' }), isKept({ key: 'other' })]).toEqual([
      true,
      false,
      false,
      false,
    ]);
    expect(read().response).toEqual(first.response);
    expect([metrics.cacheHits.value, metrics.cacheMisses.value]).toEqual([2, 2]);
  });

  it('that fails is not kept, and says why', async () => {
    const first = read();
    await members.calls.pop()?.refuse(refused);
    expect([first.failure, isKept()]).toEqual([refused, false]);
  });

  it('of a compacted revision is refused without the members', async () => {
    const compaction = callAt(table, KV.compact, { revision: 7 });
    expect(isKept({ revision: 6 })).toBe(false);
    expect(read({ revision: 6 }).failure).toBeUndefined();
    members.calls.pop();
    await members.calls.pop()?.answer();
    expect(compaction.response).toBeDefined();
    expect(read({ revision: 6 }).failure).toEqual(errors.compacted);
    expect(metrics.cacheHits.value).toBe(1);
    expect([read({ revision: 7 }).failure, read({ revision: 6, serializable: false }).failure]).toEqual([
      undefined,
      undefined,
    ]);
  });

  it('is refused by no compaction that failed', async () => {
    const compaction = callAt(table, KV.compact, { revision: 7 });
    await members.calls.pop()?.refuse(refused);
    expect(compaction.failure).toEqual(refused);
    expect(read({ revision: 6 }).failure).toBeUndefined();
  });
});

const put = (key: string): object => ({ requestPut: { key: b(key) } });
const range = (key: string, revision = 0): object => ({ requestRange: { key: b(key), revision } });

describe('what a write may change', () => {
  it.each([
    ['a put', () => callAt(table, KV.put, { key: b('k') })],
    ['a delete of a range', () => callAt(table, KV.deleteRange, { key: b('a'), rangeEnd: b('z') })],
    ['a txn that puts', () => callAt(table, KV.txn, { success: [put('k')] })],
    ['one that puts when it fails', () => callAt(table, KV.txn, { failure: [put('k')] })],
    [
      'one that deletes',
      () => callAt(table, KV.txn, { success: [{ requestDeleteRange: { key: b('a'), rangeEnd: b('z') } }] }),
    ],
    ['one inside another', () => callAt(table, KV.txn, { success: [{ requestTxn: { failure: [put('k')] } }] })],
    ['a compare, which is a hint that it moves', () => callAt(table, KV.txn, { compare: [{ key: b('k') }] })],
    ['one that reads too', () => callAt(table, KV.txn, { success: [put('k'), range('x')] })],
    ['an unlock', () => callAt(table, Lock.unlock, { key: b('x') })],
    ['a new role of a user', () => callAt(table, Auth.userGrantRole, { user: 'u', role: 'r' })],
  ])('%s is forgotten before it leaves, and after its answer or failure', async (_name, write) => {
    for (const how of ['answer', 'refuse'] as const) {
      await keep();
      const outcome = write();
      const [asked] = members.calls.splice(0);
      expect(isKept()).toBe(false);
      // What is read meanwhile may be of before.
      await keep();
      expect(isKept()).toBe(true);
      read({ key: 'k', end: 'l' });
      const [overtaken] = members.calls.splice(0);
      if (how === 'answer') await asked?.answer({ succeeded: true, responses: [] });
      else await asked?.refuse(refused);
      await overtaken?.answer({ count: 1 });
      expect([isKept(), isKept({ key: 'k', end: 'l' })]).toEqual([false, false]);
      expect(how === 'answer' ? outcome.response : outcome.failure).toEqual(
        how === 'answer' ? expect.anything() : refused,
      );
    }
  });

  it.each([
    ['a put elsewhere', () => callAt(table, KV.put, { key: b('other') })],
    ['a txn elsewhere', () => callAt(table, KV.txn, { success: [put('other')] })],
    ['a login', () => callAt(table, Auth.authenticate, { name: 'a', password: 'b' })],
    ['a look at a user', () => callAt(table, Auth.userGet, { name: 'a' })],
    ['a list of roles', () => callAt(table, Auth.roleList, {})],
    ['a look at the state of access control', () => callAt(table, Auth.authStatus, {})],
  ])('is not touched by %s', async (_name, call) => {
    await keep();
    const outcome = call();
    await members.calls.pop()?.answer();
    expect([isKept(), outcome.response]).toEqual([true, expect.anything()]);
  });
});

describe('what a txn reads', () => {
  const answer = (...keys: readonly string[]): object => ({
    responses: keys.map((key) => ({ responseRange: { kvs: [kv(key, 'read')], count: 1 } })),
  });

  it('is kept, of the branch that was taken', async () => {
    for (const succeeded of [true, false]) {
      cache.clear();
      const txn = { success: [range('a'), range('b', 5)], failure: [range('c')] };
      const outcome = callAt(table, KV.txn, txn, { metadata: { token: 'ann' } });
      await members.calls.pop()?.answer({ succeeded, ...(succeeded ? answer('a', 'b') : answer('c')) });
      expect(outcome.response).toMatchObject({ succeeded });
      const kept = [{ key: 'a' }, { key: 'b', revision: 5 }, { key: 'b' }, { key: 'c' }].map((what) =>
        isKept({ ...what, token: 'ann' }),
      );
      expect(kept).toEqual(succeeded ? [true, true, false, false] : [false, false, false, true]);
      expect(isKept({ key: succeeded ? 'a' : 'c' })).toBe(false);
    }
  });

  it('and writes as well is not, whoever wrote', async () => {
    callAt(table, KV.txn, { success: [range('a'), put('a'), range('b'), range('c')] });
    const [txn] = members.calls.splice(0);
    callAt(table, KV.put, { key: b('b') });
    await members.calls.pop()?.answer();
    const [a, bb, c] = [answer('a'), answer('b'), answer('c')].map(
      (one) => (one as { responses: object[] }).responses[0],
    );
    await txn?.answer({ succeeded: true, responses: [a, { responsePut: {} }, bb, c] });
    expect(['a', 'b', 'c'].map((key) => isKept({ key }))).toEqual([false, false, true]);
  });

  it('is not when it failed', async () => {
    const outcome = callAt(table, KV.txn, { success: [range('a')] });
    await members.calls.pop()?.refuse(refused);
    expect([outcome.failure, isKept({ key: 'a' })]).toEqual([refused, false]);
  });
});

it('a stream of ranges goes through', async () => {
  const { ClientCall } = await import('./fake-members.ts');
  const client = new ClientCall(table, KV.rangeStream);
  await client.ask({ key: b('k') });
  await turns();
  expect(members.streams.map((s) => s.method.name)).toEqual(['RangeStream']);
});

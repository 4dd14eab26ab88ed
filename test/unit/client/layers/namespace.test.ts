// Tests that withNamespace adds its prefix to the keys of each request type, and strips it from each response type.
import { describe, expect, it } from 'vitest';
import * as rpc from '../../../../src/api/gen/methods.ts';
import type { MethodDef } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { Client } from '../../../../src/client/client.ts';
import type { CallLayer } from '../../../../src/client/layers/layer.ts';
import { NamespaceTranslator, withNamespace } from '../../../../src/client/layers/namespace.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

const b = (text: string): Buffer => Buffer.from(text);
/** Recursively converts byte arrays to strings. */
const readable = (o: unknown): unknown =>
  o instanceof Uint8Array
    ? Buffer.from(o).toString('latin1')
    : Array.isArray(o)
      ? o.map(readable)
      : typeof o === 'object' && o !== null
        ? Object.fromEntries(Object.entries(o).map(([k, v]) => [k, readable(v)]))
        : o;
const inside = new NamespaceTranslator(b('p/'));
const asked = <Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>): unknown =>
  readable(inside.request(method as MethodDef<Req, never>, request));
/** Encodes and decodes a response as if a member had sent it, and passes it through the namespace. */
const told = <Req, Res>(method: MethodDef<Req, Res>, answer: MessageInit<Res>): unknown =>
  inside.response(method, method.response.decode(method.response.encode(answer)));
const pair = { key: b('p/k'), value: b('p/v') };
const inner = { key: b('k'), value: b('p/v') };

describe('withNamespace on requests', () => {
  const range = { key: b('a'), rangeEnd: b('c') };
  it.each<[string, unknown, unknown]>([
    ['a single-key Range', asked(rpc.KV.range, { key: b('a'), limit: 3 }), { key: 'p/a', rangeEnd: '', limit: 3 }],
    ['a range', asked(rpc.KV.range, range), { key: 'p/a', rangeEnd: 'p/c' }],
    ['an open-ended range', asked(rpc.KV.range, { key: b('a'), rangeEnd: b('\0') }), { key: 'p/a', rangeEnd: 'p0' }],
    [
      'a range whose end is one non-zero byte',
      asked(rpc.KV.range, { key: b('a'), rangeEnd: b('b') }),
      { key: 'p/a', rangeEnd: 'p/b' },
    ],
    [
      'a range whose end starts with a zero byte',
      asked(rpc.KV.range, { key: b('\0'), rangeEnd: b('\0\0') }),
      { key: 'p/\0', rangeEnd: 'p/\0\0' },
    ],
    ['a streamed range', asked(rpc.KV.rangeStream, range), { key: 'p/a', rangeEnd: 'p/c' }],
    ['a put', asked(rpc.KV.put, { key: b('a'), value: b('v') }), { key: 'p/a', value: 'v' }],
    [
      'a deletion',
      asked(rpc.KV.deleteRange, { ...range, prevKv: true }),
      { key: 'p/a', rangeEnd: 'p/c', prevKv: true },
    ],
    ['a lock', asked(rpc.Lock.lock, { name: b('l'), lease: 1n }), { name: 'p/l', lease: 1n }],
    ['an unlock', asked(rpc.Lock.unlock, { key: b('l/1') }), { key: 'p/l/1' }],
    ['Campaign', asked(rpc.Election.campaign, { name: b('e'), value: b('v') }), { name: 'p/e', value: 'v' }],
    [
      'Proclaim',
      asked(rpc.Election.proclaim, { leader: { name: b('e'), key: b('e/1'), rev: 4 }, value: b('v') }),
      { leader: { name: 'p/e', key: 'p/e/1', rev: 4 }, value: 'v' },
    ],
    [
      'Resign',
      asked(rpc.Election.resign, { leader: { name: b('e'), key: b('e/1') } }),
      { leader: { name: 'p/e', key: 'p/e/1' } },
    ],
    ['Resign without a leader key', asked(rpc.Election.resign, {}), { leader: undefined }],
    ['Leader', asked(rpc.Election.leader, { name: b('e') }), { name: 'p/e' }],
    ['Observe', asked(rpc.Election.observe, { name: b('e') }), { name: 'p/e' }],
    [
      'a watch',
      asked(rpc.Watch.watch, { createRequest: { key: b('a'), prevKv: true } }),
      { createRequest: { key: 'p/a', rangeEnd: '', prevKv: true } },
    ],
    // As on the server, an empty watch key means the lowest possible key.
    [
      'a watch of everything',
      asked(rpc.Watch.watch, { createRequest: { rangeEnd: b('\0') } }),
      { createRequest: { key: 'p/\0', rangeEnd: 'p0' } },
    ],
    [
      'a watch cancellation',
      asked(rpc.Watch.watch, { cancelRequest: { watchId: 3 } }),
      { cancelRequest: { watchId: 3 } },
    ],
    ['a request without key fields', asked(rpc.Lease.leaseGrant, { TTL: 5 }), { TTL: 5 }],
  ])('prefixes the keys, if any, of %s', (_, found, wanted) => expect(found).toEqual(wanted));

  it('prefixes every key in a transaction, including nested ones', () => {
    const put = { requestPut: { key: b('a') } };
    const txn = {
      compare: [
        { key: b('a'), version: 1 },
        { key: b('a'), rangeEnd: b('c') },
      ],
      success: [{ requestRange: range }, put, { requestDeleteRange: range }],
      failure: [{ requestTxn: { success: [put] } }],
    };
    expect(asked(rpc.KV.txn, txn)).toEqual({
      compare: [
        { key: 'p/a', rangeEnd: '', version: 1 },
        { key: 'p/a', rangeEnd: 'p/c' },
      ],
      success: [
        { requestRange: { key: 'p/a', rangeEnd: 'p/c' } },
        { requestPut: { key: 'p/a' } },
        { requestDeleteRange: { key: 'p/a', rangeEnd: 'p/c' } },
      ],
      failure: [{ requestTxn: { compare: [], success: [{ requestPut: { key: 'p/a' } }], failure: [] } }],
    });
    expect(asked(rpc.KV.txn, {})).toEqual({ compare: [], success: [], failure: [] });
  });

  it('rejects an empty key, also inside a transaction', () => {
    for (const request of [{}, { key: b('') }]) {
      for (const method of [rpc.KV.range, rpc.KV.rangeStream, rpc.KV.put, rpc.KV.deleteRange])
        expect(() => asked(method as MethodDef<object, object>, request)).toThrow('key is not provided');
      for (const op of [{ requestRange: request }, { requestPut: request }, { requestDeleteRange: request }])
        expect(() => asked(rpc.KV.txn, { success: [op] })).toThrow('key is not provided');
    }
  });
});

describe('withNamespace on responses', () => {
  const found = { responseRange: { kvs: [pair] } };
  it.each<[string, unknown, unknown]>([
    ['of a range', told(rpc.KV.range, { kvs: [pair, pair] }), { kvs: [inner, inner] }],
    [
      'of a streamed range',
      told(rpc.KV.rangeStream, { rangeResponse: { kvs: [pair] } }),
      { rangeResponse: { kvs: [inner] } },
    ],
    ['of a streamed range with an empty chunk', told(rpc.KV.rangeStream, {}), {}],
    ['of a put', told(rpc.KV.put, { prevKv: pair }), { prevKv: inner }],
    ['of a put without prevKv', told(rpc.KV.put, {}), { prevKv: undefined }],
    ['of a deletion', told(rpc.KV.deleteRange, { deleted: 1, prevKvs: [pair] }), { deleted: 1, prevKvs: [inner] }],
    [
      'of a transaction',
      told(rpc.KV.txn, {
        responses: [
          found,
          { responsePut: { prevKv: pair } },
          { responseDeleteRange: { prevKvs: [pair] } },
          { responseTxn: { responses: [found] } },
        ],
      }),
      {
        responses: [
          { responseRange: { kvs: [inner] } },
          { responsePut: { prevKv: inner } },
          { responseDeleteRange: { prevKvs: [inner] } },
          { responseTxn: { responses: [{ responseRange: { kvs: [inner] } }] } },
        ],
      },
    ],
    [
      'of a watch',
      told(rpc.Watch.watch, { events: [{ kv: pair, prevKv: pair }, { kv: pair }] }),
      { events: [{ kv: inner, prevKv: inner }, { kv: inner }] },
    ],
    // The lease's keys outside the namespace are omitted.
    [
      'of a lease',
      told(rpc.Lease.leaseTimeToLive, { keys: [b('p/a'), b('p'), b('q/a'), b('p/')] }),
      { keys: [b('a'), b('')] },
    ],
    ['of a lock', told(rpc.Lock.lock, { key: b('p/l/1') }), { key: b('l/1') }],
    [
      'of Campaign',
      told(rpc.Election.campaign, { leader: { name: b('p/e'), key: b('p/e/1') } }),
      { leader: { name: b('e'), key: b('e/1') } },
    ],
    ['of Campaign without a leader key', told(rpc.Election.campaign, {}), { leader: undefined }],
    ['of Leader', told(rpc.Election.leader, { kv: pair }), { kv: inner }],
    ['of Observe', told(rpc.Election.observe, { kv: pair }), { kv: inner }],
    ['of an RPC without key fields', told(rpc.Lease.leaseGrant, { TTL: 5 }), { TTL: 5 }],
  ])('strips the prefix from any keys in the response %s', (_, answer, wanted) =>
    expect(answer).toMatchObject(wanted as object),
  );
});

it('withNamespace adds the prefix to a unary request and strips it from the response', async () => {
  const script = new ScriptedLayer<object, object>();
  script.answers.push({ kvs: [{ ...pair }] });
  expect(await withNamespace(new Client(script.layer), 'p/').getOne('k', { timeoutMs: 5 })).toEqual(inner);
  expect(readable(script.calls)).toMatchObject([
    { method: 'Range', request: { key: 'p/k' }, options: { timeoutMs: 5 } },
  ]);
});

it('withNamespace maps stream keys in both directions, and forwards stream controls', async () => {
  const script = new ScriptedLayer<object, object>();
  const outer = new Client(script.layer);
  const layer: CallLayer = withNamespace(outer, 'p/').connection;
  const { stream } = await layer.stream(rpc.Watch.watch, { timeoutMs: 5 });
  expect(script.streamRequests).toMatchObject([{ path: rpc.Watch.watch.path, options: { timeoutMs: 5 } }]);
  const calls: string[] = [];
  for (const name of ['halfClose', 'cancel', 'pause', 'resume'] as const)
    Object.assign(script.last, { [name]: () => calls.push(name) });
  stream.send({ createRequest: { key: b('a') } });
  expect(readable(script.last.sent)).toEqual([{ createRequest: { key: 'p/a', rangeEnd: '' } }]);
  const got: unknown[] = [];
  expect(stream.onMessage).toBeUndefined();
  stream.onMessage = (m) => got.push(m);
  expect(stream.onMessage).toBe(script.last.onMessage);
  script.last.answer({ events: [{ kv: { ...pair } }] });
  expect(got).toEqual([{ events: [{ kv: inner }] }]);
  stream.onMessage = undefined;
  expect(script.last.onMessage).toBeUndefined();
  const ended = (): void => undefined;
  stream.onEnd = ended;
  expect([stream.onEnd, script.last.onEnd]).toEqual([ended, ended]);
  stream.halfClose();
  stream.pause();
  stream.resume();
  stream.cancel();
  expect(calls).toEqual(['halfClose', 'pause', 'resume', 'cancel']);
  // An empty prefix needs no wrapper.
  expect(withNamespace(outer, '')).toBe(outer);
});

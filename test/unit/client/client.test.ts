// Tests which requests the Client's methods send, and how they convert the responses.
import { beforeEach, describe, expect, it } from 'vitest';
import { errors, RpcError } from '../../../src/api/status.ts';
import { checkTtl, toRequestKeyRange } from '../../../src/client/arguments.ts';
import { Client } from '../../../src/client/client.ts';
import { compare, op } from '../../../src/client/txn.ts';
import { EtcdError } from '../../../src/client/errors.ts';
import { ScriptedLayer } from './scripted-layer.ts';
import { typeError } from './type-error.ts';

let script: ScriptedLayer<object, object>;
let client: Client;
const b = (text: string): Buffer => Buffer.from(text);
const zero = Uint8Array.from([0]);
const none = new Uint8Array(0);
const sent = (): unknown[] => script.calls.splice(0).map(({ method, request }) => [method, request]);

beforeEach(() => {
  script = new ScriptedLayer();
  client = new Client(script.layer);
});

it.each([
  ['one key', 'a', {}, b('a'), none],
  ['a prefix', 'a', { prefix: true }, b('a'), b('b')],
  ['the empty prefix', '', { prefix: true }, zero, zero],
  ['all keys from a given key', 'a', { fromKey: true }, b('a'), zero],
  ['all keys from the empty key', '', { fromKey: true }, zero, zero],
  ['an explicit range end', 'a', { end: 'c' }, b('a'), b('c')],
  ['the empty key', '', {}, none, none],
  ['the empty key with a range end', '', { end: 'c' }, none, b('c')],
  ['prefix: false', 'a', { prefix: false, fromKey: false }, b('a'), none],
])('toRequestKeyRange builds the key and range end for %s', (_, key, span, first, rangeEnd) => {
  const found = toRequestKeyRange(key, span);
  expect([Buffer.from(found.key), Buffer.from(found.rangeEnd)]).toEqual([Buffer.from(first), Buffer.from(rangeEnd)]);
});

describe('Client key operations', () => {
  const signal = new AbortController().signal;

  it('get maps its options to the Range request, and rejects invalid ones', async () => {
    await client.get('a', { limit: 3, revision: 4, serializable: true, keysOnly: true, countOnly: false, signal });
    expect(script.calls[0]?.options?.signal).toBe(signal);
    await client.get('a', { sort: { by: 'MOD', order: 'DESCEND' } });
    await client.get('a', { sort: { by: 'VALUE', order: 'ASCEND' } });
    const range = { key: b('a'), rangeEnd: none };
    expect(sent()).toMatchObject([
      [
        'Range',
        {
          ...range,
          limit: 3,
          revision: 4,
          serializable: true,
          keysOnly: true,
          countOnly: false,
          sortOrder: undefined,
          sortTarget: undefined,
        },
      ],
      ['Range', { ...range, limit: undefined, revision: undefined, sortOrder: 2, sortTarget: 3 }],
      ['Range', { ...range, sortOrder: 1, sortTarget: 4 }],
    ]);
    await expect(client.get('a', { limit: Number.NaN })).rejects.toThrow(typeError('limit', 'number'));
    await expect(client.get('a', { revision: 'x' as never })).rejects.toThrow(
      typeError('revision', 'number', 'string'),
    );
  });

  it('put and delete map their options to the request', async () => {
    await client.put('a', 'v', { lease: 5n, prevKv: true, ignoreLease: false });
    await client.put('a', undefined as never, { ignoreValue: true });
    await client.delete('a', { prefix: true, prevKv: true });
    expect(sent()).toMatchObject([
      ['Put', { key: b('a'), value: b('v'), lease: 5n, prevKv: true, ignoreLease: false }],
      ['Put', { key: b('a'), value: none, ignoreValue: true }],
      ['DeleteRange', { key: b('a'), rangeEnd: b('b'), prevKv: true }],
    ]);
    await expect(client.put('a', undefined as never, { ignoreValue: false })).rejects.toThrow(
      typeError('value', 'string', 'bytes'),
    );
  });

  it('typed helpers decode text, bytes and JSON, and encode JSON', async () => {
    const answer = (value: string): number => script.answers.push({ kvs: [{ key: b('a'), value: b(value) }] });
    answer('ü');
    expect(await client.getText('a')).toBe('ü');
    answer('ü');
    expect(await client.getBytes('a')).toEqual(b('ü'));
    answer('{"a":1}');
    expect(await client.getJson('a')).toEqual({ a: 1 });
    answer('{');
    await expect(client.getJson('a')).rejects.toThrow(SyntaxError);
    expect([await client.getText('a'), await client.getBytes('a'), await client.getJson('a')]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    sent();
    await client.putJson('a', [1]);
    expect(sent()).toMatchObject([['Put', { value: b('[1]') }]]);
    await expect(client.putJson('a', undefined)).rejects.toThrow(typeError('JSON', '"a"', 'undefined'));
  });

  it('put with ttl grants a lease, and revokes it if the put fails', async () => {
    script.answers.push({ ID: 9n });
    await client.put('a', 'v', { ttl: 60, prevKv: true });
    expect(sent()).toMatchObject([
      ['LeaseGrant', { TTL: 60 }],
      ['Put', { key: b('a'), value: b('v'), lease: 9n, prevKv: true }],
    ]);
    const refused = new EtcdError(new RpcError(errors.permissionDenied), 'script');
    script.answers.push({ ID: 9n }, refused, new Error('away'));
    await expect(client.put('a', 'v', { ttl: 60, signal })).rejects.toBe(refused);
    expect(script.calls.at(-1)).toMatchObject({
      method: 'LeaseRevoke',
      request: { ID: 9n },
      options: { timeoutMs: 1000 },
    });
    expect(script.calls.at(-1)?.options?.signal).toBeUndefined();
    // A put that timed out may have succeeded. The lease is not revoked, since that would delete the key.
    const silent = new EtcdError(new RpcError(errors.contextDeadlineExceeded), 'script');
    script.answers.push({ ID: 9n }, silent);
    await expect(client.put('a', 'v', { ttl: 60 })).rejects.toBe(silent);
    expect(script.calls.at(-1)?.method).toBe('Put');
    await expect(client.put('a', 'v', { ttl: 0.5 })).rejects.toThrow(typeError('ttl', '0.5'));
    for (const both of [{ lease: 1n }, { ignoreLease: true }])
      await expect(client.put('a', 'v', { ttl: 60, ...both })).rejects.toThrow(typeError('ttl', 'lease'));
  });

  it('watch maps its options to the create request', async () => {
    client.watch('a', { prefix: true, startRevision: 4, prevKv: true, progressNotify: true, noPut: true });
    client.watch('a', { noDelete: true });
    expect(client.watch('b', { signal: AbortSignal.abort() }).ended).toBe(true);
    client.watch('a');
    await expect.poll(() => script.last.sent.length).toBe(3);
    client.requestWatchProgress();
    expect(script.last.sent).toMatchObject([
      {
        createRequest: {
          key: b('a'),
          rangeEnd: b('b'),
          startRevision: 4,
          prevKv: true,
          progressNotify: true,
          filters: [0],
        },
      },
      { createRequest: { rangeEnd: none, startRevision: 0, filters: [1] } },
      { createRequest: { filters: [] } },
      { progressRequest: {} },
    ]);
    client.close();
    expect([script.last.cancelled, script.closed]).toEqual([true, true]);
  });
});

it('checkTtl accepts only positive integers', () => {
  checkTtl(1);
  for (const wrong of [0, -1, 0.5, Infinity, '1', undefined]) expect(() => checkTtl(wrong)).toThrow(TypeError);
});

describe('Client.txn', () => {
  it('accumulates repeated if, then and else calls into one request', async () => {
    const txn = client
      .txn()
      .if(compare.version('a', '=', 1))
      .if(compare.createRevision('a', '>', 2), compare.modRevision('a', '<', 3));
    txn
      .if(compare.value('a', '!=', 'v'), compare.lease('a', '=', 4n))
      .then(op.put('a', 'v', { lease: 5n, prevKv: true }));
    txn.then(op.get('a', { prefix: true, limit: 1 })).else(op.delete('a', { fromKey: true, prevKv: true }));
    await txn.else(op.txn(client.txn().then(op.get('b')))).commit({ timeoutMs: 5 });
    expect(script.calls[0]?.options).toEqual({ timeoutMs: 5 });
    const key = b('a');
    expect(sent()).toMatchObject([
      [
        'Txn',
        {
          compare: [
            { key, result: 0, target: 0, version: 1 },
            { key, result: 1, target: 1, createRevision: 2 },
            { key, result: 2, target: 2, modRevision: 3 },
            { key, result: 3, target: 3, value: b('v') },
            { key, result: 0, target: 4, lease: 4n },
          ],
          success: [
            { requestPut: { key, value: b('v'), lease: 5n, prevKv: true } },
            { requestRange: { key, rangeEnd: b('b'), limit: 1 } },
          ],
          failure: [
            { requestDeleteRange: { key, rangeEnd: zero, prevKv: true } },
            { requestTxn: { success: [{ requestRange: { key: b('b') } }] } },
          ],
        },
      ],
    ]);
  });

  it.each([[undefined], [null], ['x']])('rejects %j as a comparison or operation', (wrong) => {
    for (const build of ['if', 'then', 'else'] as const)
      expect(() => client.txn()[build](op.get('a') as never, wrong as never)).toThrow(TypeError);
    expect(() => client.txn().if(wrong as never)).toThrow(`not ${wrong === null ? 'null' : typeof wrong}`);
  });
});

describe('Client leases', () => {
  it('are granted, looked up and revoked by their ids', async () => {
    await client.grantLease(5, 7n);
    await client.revokeLease(7n);
    await client.leaseTimeToLive(7n, { keys: true });
    expect(sent()).toEqual([
      ['LeaseGrant', { TTL: 5, ID: 7n }],
      ['LeaseRevoke', { ID: 7n }],
      ['LeaseTimeToLive', { ID: 7n, keys: true }],
    ]);
    script.answers.push({ leases: [{ ID: 1n }, { ID: 2n }] });
    expect(await client.leases()).toEqual([1n, 2n]);
    for (const wrong of [Number.NaN, '5', undefined])
      await expect(client.grantLease(wrong as number)).rejects.toThrow(TypeError);
  });

  it('that are kept alive fire onLost when the client is closed', () => {
    const kept = client.keepLease(7n, 60);
    let lost = false;
    kept.onLost = () => (lost = true);
    client.close();
    expect(lost).toBe(true);
    expect(() => client.keepLease(7 as never, 60)).toThrow(TypeError);
  });
});

describe('Client cluster operations', () => {
  it("sync replaces the endpoints with the voters' URLs from a linearizable MemberList", async () => {
    const members = [
      { clientURLs: ['http://a', 'http://b'], isLearner: false },
      { clientURLs: ['http://learner'], isLearner: true },
      { clientURLs: ['http://c'], isLearner: false },
    ];
    script.answers.push({ members }, { members }, { members: [] });
    const below = script.layer;
    const single = [{ clientURLs: ['http://alone'], isLearner: false }];
    client = new Client(below);
    expect(await client.members()).toBe(members);
    expect(client.endpoints).toEqual(['script']);
    await client.sync();
    expect([client.endpoints, below.endpoints]).toEqual([
      ['http://a', 'http://b', 'http://c'],
      ['http://a', 'http://b', 'http://c'],
    ]);
    // If the member list has no client URLs, the client keeps its endpoints.
    await client.sync();
    expect(client.endpoints.length).toBe(3);
    script.answers.push({ members: single });
    await client.sync();
    expect(client.endpoints).toEqual(['http://alone']);
    expect(sent()).toEqual(Array(4).fill(['MemberList', { linearizable: true }]));
  });

  it('alarms returns alarm names, and status and compact send their requests', async () => {
    script.answers.push({
      alarms: [
        { memberID: 1n, alarm: 1 },
        { memberID: 2n, alarm: 2 },
      ],
    });
    expect(await client.alarms()).toEqual([
      { memberId: 1n, alarm: 'NOSPACE' },
      { memberId: 2n, alarm: 'CORRUPT' },
    ]);
    await client.status();
    await client.compact(5, { physical: true });
    expect(sent()).toEqual([
      ['Alarm', { action: 0, memberID: 0n, alarm: 0 }],
      ['Status', {}],
      ['Compact', { revision: 5, physical: true }],
    ]);
  });
});

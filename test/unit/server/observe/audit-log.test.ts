// Tests `--audit-log`: which calls are logged, with which fields, and that values and passwords are left out.
import { beforeEach, describe, expect, it } from 'vitest';
import { DeleteRangeResponse, TxnResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, Cluster, KV, Lease, Lock, type MethodDef, Watch } from '../../../../src/api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../../../../src/api/proto-io.ts';
import { Code } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { AuditLog } from '../../../../src/server/observe/audit-log.ts';
import { type CompletedCallInfo, type MethodObserver, noopCallObserver } from '../../../../src/wire/server/observer.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

type Entry = Readonly<Record<string, unknown>>;

let lines: string[];
beforeEach(() => {
  lines = [];
});
const entries = (): Entry[] => lines.map((line) => JSON.parse(line) as Entry);
const clock = Object.assign(new FakeClock({ startMs: 1000 }), { wall: () => Date.UTC(2026, 0, 2, 3, 4, 5) });
const audit = (...prefixes: string[]): AuditLog =>
  new AuditLog({ clock, prefixes, write: (line) => void lines.push(line) });
const peer = { address: '10.0.0.1:5', commonName: undefined, viaGateway: false };

/** Completes a call, and returns its audit log entry, if any. */
function ended<Req, Res>(
  log: AuditLog,
  method: MethodDef<Req, Res>,
  request: MessageInit<Req>,
  more: Partial<CompletedCallInfo> & { readonly revision?: number; readonly code?: Code } = {},
): Entry | undefined {
  lines = [];
  const { revision, code = Code.OK, ...rest } = more;
  const requestBytes = (method.request as ProtoCodec<Req>).encode(request);
  const answer =
    revision === undefined
      ? undefined
      : [(method.response as ProtoCodec<Res>).encode({ header: { revision } } as unknown as MessageInit<Res>)];
  const call = {
    method,
    peer,
    request: method.request.decode(requestBytes),
    requestBytes,
    answer,
    user: 'alice',
    ...rest,
  };
  log
    .over(noopCallObserver)
    .method(method as unknown as MethodDef)
    .handled(call as unknown as CompletedCallInfo, code, 1);
  expect(lines.length).toBeLessThan(2);
  return entries()[0];
}

it('AuditLog records the time, user, address, call, keys and outcome, but not the value', () => {
  expect(
    ended(audit(), KV.put, { key: utf8Bytes('a'), value: utf8Bytes('secret'), lease: 31n }, { revision: 42 }),
  ).toEqual({
    ts: '2026-01-02T03:04:05.000000Z',
    user: 'alice',
    address: '10.0.0.1:5',
    call: 'KV/Put',
    keys: [{ key: 'a' }],
    lease: '1f',
    'at-revision': 42,
    outcome: 'OK',
  });
  expect(lines[0]).toMatch(/^[^\n]*\n$/);
  expect(lines[0]).not.toContain('secret');
});

it('AuditLog identifies a caller by its client certificate, including via the gateway', () => {
  const certified = { ...peer, commonName: 'apiserver' };
  const put = (more: Partial<CompletedCallInfo>): Entry | undefined =>
    ended(audit(), KV.put, { key: utf8Bytes('a') }, more);
  expect(put({ peer: certified, user: undefined })).toMatchObject({ certificate: 'apiserver', address: '10.0.0.1:5' });
  expect(put({ peer: { ...peer, viaGateway: true, holder: 'apiserver' }, user: undefined })).toMatchObject({
    certificate: 'apiserver',
  });
  expect(put({ peer: certified, user: 'alice' })).toMatchObject({ user: 'alice', certificate: 'apiserver' });
  for (const alone of [
    { ...peer, commonName: 'alice' },
    { ...peer, commonName: '' },
  ])
    expect(put({ peer: alone, user: 'alice' })).not.toHaveProperty('certificate');
});

it('AuditLog records X-Forwarded-For in addition to the peer address', () => {
  const metadata = new Map([['x-forwarded-for', ['10.0.0.9, 10.0.0.8:77']]]);
  expect(ended(audit(), KV.put, { key: utf8Bytes('a') }, { metadata })).toMatchObject({
    address: '10.0.0.1:5',
    'forwarded-for': '10.0.0.9, 10.0.0.8:77',
  });
});

it('AuditLog records the error of a failed call and "canceled" for a cancelled one', () => {
  const failure = { code: Code.PermissionDenied, message: 'etcdserver: permission denied' };
  expect(ended(audit(), KV.range, { key: utf8Bytes('a') }, { code: failure.code, failure })).toMatchObject({
    outcome: failure.message,
  });
  const canceled = ended(audit(), KV.range, {}, { code: Code.Canceled, request: undefined });
  expect(canceled).toMatchObject({ call: 'KV/Range', outcome: 'canceled' });
  expect(canceled).not.toHaveProperty('keys');
  expect(canceled).not.toHaveProperty('at-revision');
});

it('AuditLog records lease "kept" for a put with ignoreLease', () => {
  const requestPut = { key: utf8Bytes('a'), ignoreLease: true };
  expect(ended(audit(), KV.put, requestPut)).toMatchObject({ lease: 'kept' });
  const answer = [TxnResponse.encode({ succeeded: true, responses: [{ responsePut: {} }] })];
  expect(ended(audit(), KV.txn, { success: [{ requestPut }] }, { answer })).toMatchObject({
    written: [{ key: 'a', lease: 'kept' }],
  });
});

it('AuditLog writes IDs in hexadecimal, keeps names and omits passwords', () => {
  expect(ended(audit(), Lease.leaseGrant, { ID: 0xabcn, TTL: 60 })).toMatchObject({ ID: 'abc', TTL: 60 });
  expect(ended(audit(), Cluster.memberUpdate, { ID: 0xan, peerURLs: ['http://a:1'] })).toMatchObject({
    ID: 'a',
    peerURLs: ['http://a:1'],
  });
  ended(audit(), Auth.userAdd, { name: 'bob', password: 'geheim' });
  expect(entries()[0]).toMatchObject({ user: 'alice', name: 'bob' });
  expect(lines[0]).not.toContain('geheim');
  // For a login, the user is taken from the request.
  expect(ended(audit(), Auth.authenticate, { name: 'bob', password: 'geheim' }, { user: undefined })).toMatchObject({
    user: 'bob',
  });
});

it('AuditLog reads the revision from the response header and omits it if malformed', () => {
  const revisionOf = (answer: Uint8Array[]): unknown =>
    ended(audit(), KV.put, { key: utf8Bytes('a') }, { answer })?.['at-revision'];
  const header = [0x0a, 2, 0x18, 7];
  for (const rest of [[], [0x12, 3, 0x0a, 1, 0x61]])
    expect(revisionOf([Uint8Array.from([...header, ...rest])])).toBe(7);
  // Revision 1, that of an empty store, is valid.
  expect(revisionOf([Uint8Array.of(0x0a, 2, 0x18, 1)])).toBe(1);
  const others = [[], [0x0a], [0x12, 2, 0x18, 7], header.slice(0, 3), [0x0a, 200, 1, ...header]];
  for (const bytes of others) expect(revisionOf([Uint8Array.from(bytes)]), String(bytes)).toBeUndefined();
  expect(revisionOf([])).toBeUndefined();
});

describe('AuditLog: requested keys', () => {
  const put = (key: string): object => ({ requestPut: { key: utf8Bytes(key) } });

  it('lists the keys of a txn’s compares, both branches and nested txns', () => {
    const request = {
      compare: [{ key: utf8Bytes('c') }],
      success: [
        put('s'),
        { requestRange: { key: utf8Bytes('r'), rangeEnd: utf8Bytes('s') } },
        { requestTxn: { failure: [put('inner')] } },
      ],
      failure: [{ requestDeleteRange: { key: utf8Bytes('d') } }, {}],
    };
    expect(ended(audit(), KV.txn, request)?.['keys']).toEqual([
      { key: 'c' },
      { key: 's' },
      { key: 'r', range_end: 's' },
      { key: 'inner' },
      { key: 'd' },
    ]);
  });

  it.each([
    [100, undefined],
    [101, 1],
  ])('lists at most 100 of a txn’s %i keys (more-keys: %s)', (count, more) => {
    const entry = ended(audit(), KV.txn, { success: Array.from({ length: count }, (_, i) => put(`k${i}`)) });
    expect([(entry?.['keys'] as unknown[]).length, entry?.['more-keys']]).toEqual([100, more]);
  });

  it('lists the key range of a granted permission', () => {
    const perm = { key: utf8Bytes('a'), rangeEnd: utf8Bytes('b') };
    expect(ended(audit(), Auth.roleGrantPermission, { name: 'r', perm })).toMatchObject({
      keys: [{ key: 'a', range_end: 'b' }],
      name: 'r',
    });
    expect(ended(audit('x'), Auth.roleGrantPermission, { name: 'r' })).toMatchObject({ name: 'r' });
  });

  it('records changes of permissions outside the selected prefixes', () => {
    const key = utf8Bytes('billing/');
    const logged = { name: 'r', keys: [{ key: 'billing/' }] };
    expect(ended(audit('x'), Auth.roleGrantPermission, { name: 'r', perm: { key } })).toMatchObject(logged);
    expect(ended(audit('x'), Auth.roleRevokePermission, { role: 'r', key })).toMatchObject({ keys: logged.keys });
    expect(ended(audit('x'), KV.put, { key })).toBeUndefined();
  });

  it('encodes binary keys as base64 and truncates keys to 1 KiB', () => {
    expect(ended(audit(), KV.put, { key: Uint8Array.of(255, 0) })?.['keys']).toEqual([{ key_base64: '/wA=' }]);
    expect(ended(audit(), KV.put, { key: utf8Bytes('k'.repeat(1024)) })?.['keys']).toEqual([{ key: 'k'.repeat(1024) }]);
    expect(ended(audit(), KV.put, { key: utf8Bytes('k'.repeat(1025)) })?.['keys']).toEqual([
      { key: 'k'.repeat(1024), key_length: '1025' },
    ]);
  });
});

describe('AuditLog: written keys', () => {
  const put = (key: string, lease = 0n): object => ({
    requestPut: { key: utf8Bytes(key), value: utf8Bytes('secret'), lease },
  });
  const remove = (key: string, rangeEnd: string): object => ({
    requestDeleteRange: { key: utf8Bytes(key), rangeEnd: utf8Bytes(rangeEnd) },
  });
  const deleted = (count: number): object => ({
    responseDeleteRange: { header: {}, deleted: count, prevKvs: [{ value: utf8Bytes('secret') }] },
  });
  const request = {
    compare: [{ key: utf8Bytes('c') }],
    success: [
      put('s', 31n),
      remove('a', 'b'),
      remove('x', 'y'),
      { requestTxn: { success: [put('no')], failure: [put('inner')] } },
    ],
    failure: [put('f'), { requestRange: { key: utf8Bytes('r') } }],
  };

  it('lists the puts and effective deletes of the executed branch, including nested txns', () => {
    const responses = [
      { responsePut: {} },
      deleted(2),
      deleted(0),
      { responseTxn: { header: {}, responses: [{ responsePut: {} }] } },
    ];
    const answer = [
      TxnResponse.encode({ header: { revision: 300 } }),
      TxnResponse.encode({ succeeded: true, responses }),
    ];
    const written = [{ key: 's', lease: '1f' }, { key: 'a', range_end: 'b', deleted: 2 }, { key: 'inner' }];
    expect(ended(audit(), KV.txn, request, { answer })).toMatchObject({ succeeded: true, written, 'at-revision': 300 });
    // The result is the same if the handler returns a message instead of encoded bytes.
    const response = TxnResponse.decode(Buffer.concat(answer));
    expect(ended(audit(), KV.txn, request, { response })).toMatchObject({ succeeded: true, written });
    const other = [
      TxnResponse.encode({
        responses: [{ responsePut: {} }, { responseRange: { kvs: [{ value: utf8Bytes('secret') }] } }],
      }),
    ];
    expect(ended(audit(), KV.txn, request, { answer: other })).toMatchObject({
      succeeded: false,
      written: [{ key: 'f' }],
    });
    expect(lines.join('')).not.toContain('secret');
  });

  it('omits the writes of a txn that returned an error', () => {
    const entry = ended(audit(), KV.txn, request, { code: Code.Unavailable });
    expect(entry).not.toHaveProperty('written');
    expect(entry).not.toHaveProperty('succeeded');
  });

  it('lists at most 4,096 writes and counts the rest', () => {
    const success = Array.from({ length: 4097 }, (_, i) => put(`k${i}`));
    const answer = [TxnResponse.encode({ succeeded: true, responses: success.map(() => ({ responsePut: {} })) })];
    const entry = ended(audit(), KV.txn, { success }, { answer });
    expect([(entry?.['written'] as unknown[]).length, entry?.['more-written']]).toEqual([4096, 1]);
  });

  it('records the number of keys that a DeleteRange deleted', () => {
    const answer = [
      DeleteRangeResponse.encode({ header: { revision: 7 } }),
      DeleteRangeResponse.encode({ deleted: 300, prevKvs: [{}] }),
    ];
    expect(ended(audit(), KV.deleteRange, { key: utf8Bytes('a') }, { answer })).toMatchObject({
      keys: [{ key: 'a' }],
      deleted: 300,
    });
  });
});

describe('AuditLog with a prefix filter', () => {
  it.each<[string, string | undefined, boolean]>([
    ['app/', undefined, true],
    ['app/x', undefined, true],
    ['app', undefined, false],
    ['apq', undefined, false],
    ['b', undefined, false],
    ['a', 'b', true],
    ['a', 'app/', false],
    ['a', 'app/0', true],
    ['app/x', 'app/y', true],
    ['b', 'c', false],
    ['0', '9', false],
    ['b', '\0', false],
    ['a', '\0', true],
    ['\0', '\0', true],
    ['a', '', false],
  ])('logs a range from %j to %j only if it overlaps a prefix (%s)', (key, end, told) => {
    const request = { key: utf8Bytes(key), ...(end === undefined ? {} : { rangeEnd: utf8Bytes(end) }) };
    expect(ended(audit('A/', 'app/'), KV.range, request) !== undefined).toBe(told);
  });

  it('logs a call that has no keys', () => {
    expect(ended(audit('app/'), Auth.authEnable, {})).toMatchObject({ call: 'Auth/AuthEnable' });
  });
});

describe('AuditLog: streams', () => {
  const asked = (method: object, message: object, refused?: string): Entry | undefined => {
    lines = [];
    audit('app/').requested(method as MethodDef, peer, 'alice', message, refused);
    return entries()[0];
  };

  it('logs a watch when it is created, not when the stream ends', () => {
    const createRequest = { key: utf8Bytes('app/'), rangeEnd: utf8Bytes('app0') };
    const entry = {
      call: 'Watch/Watch',
      user: 'alice',
      address: '10.0.0.1:5',
      keys: [{ key: 'app/', range_end: 'app0' }],
    };
    expect(asked(Watch.watch, { createRequest })).toMatchObject({ ...entry, outcome: 'OK' });
    expect(asked(Watch.watch, { createRequest }, 'permission denied')).toMatchObject({
      ...entry,
      outcome: 'permission denied',
    });
    expect(asked(KV.rangeStream, createRequest)).toMatchObject({ call: 'KV/RangeStream' });
    const observer: MethodObserver = noopCallObserver.method(Watch.watch as unknown as MethodDef);
    expect(
      audit()
        .over({ method: () => observer })
        .method(Watch.watch as unknown as MethodDef),
    ).toBe(observer);
  });

  it('skips filtered watches, requests without keys and unary requests on arrival', () => {
    expect(asked(Watch.watch, { createRequest: { key: utf8Bytes('b') } })).toBeUndefined();
    expect(asked(Watch.watch, { cancelRequest: { watchId: 1 } })).toBeUndefined();
    expect(asked(Lease.leaseKeepAlive, { ID: 7n })).toBeUndefined();
    expect(asked(KV.put, { key: utf8Bytes('app/') })).toBeUndefined();
  });
});

it('AuditLog attributes internal writes to the outer call and skips internal reads and watches', () => {
  const own = { peer: { ...peer, within: Lock.lock as unknown as MethodDef } };
  expect(ended(audit(), KV.put, { key: utf8Bytes('a') }, own)).toMatchObject({
    call: 'KV/Put',
    within: 'Lock/Lock',
    address: '10.0.0.1:5',
  });
  expect(ended(audit(), KV.range, { key: utf8Bytes('a') }, own)).toBeUndefined();
  audit().requested(
    Watch.watch as unknown as MethodDef,
    own.peer,
    'alice',
    { createRequest: { key: utf8Bytes('a') } },
    undefined,
  );
  expect(lines).toEqual([]);
});

it('AuditLog forwards all events to the observer that it wraps', () => {
  const reported: unknown[] = [];
  const inner: MethodObserver = {
    started: () => reported.push('started'),
    handled: (_call, code, ms) => reported.push([code, ms]),
    received: (bytes) => reported.push(['received', bytes]),
    sent: (bytes) => reported.push(['sent', bytes]),
  };
  const method = KV.put as unknown as MethodDef;
  const observer = audit()
    .over({ method: () => inner })
    .method(method);
  observer.started();
  observer.received(3);
  observer.sent(4);
  observer.handled({ method, peer, request: undefined, requestBytes: new Uint8Array(0) }, Code.Canceled, 5);
  expect(reported).toEqual(['started', ['received', 3], ['sent', 4], [Code.Canceled, 5]]);
});

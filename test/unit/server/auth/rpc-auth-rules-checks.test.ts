// Tests which auth store checks the authorization rules make for each RPC.
import { expect, it } from 'vitest';
import {
  AlarmRequest,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
  WatchRequest,
} from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, KV, Lease, Lock, Maintenance, Watch, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import type { AuthStore } from '../../../../src/server/auth/auth-store.ts';
import { authorizeRpc, allowsAnonymousCall } from '../../../../src/server/auth/rpc-auth-rules.ts';

const info = { username: 'ann', revision: 1 };

function asked(method: unknown, request: unknown): string[] {
  const questions: string[] = [];
  const note = (question: string) => void questions.push(question);
  const auth = {
    enabled: true,
    checkUser: () => note('user'),
    checkAdmin: () => note('admin'),
    checkLease: (_info: unknown, id: bigint, write: boolean) => note(`${write ? 'writes' : 'reads'} ${id}`),
    checkRange: (_info: unknown, key: Uint8Array, end: Uint8Array, write: boolean) =>
      note(`${write ? 'writes' : 'reads'} ${JSON.stringify(bytesToLatin1(key))} ${JSON.stringify(bytesToLatin1(end))}`),
    check: (_info: unknown, r: object) => note(Object.keys(r).join()),
  } as unknown as AuthStore;
  expect(authorizeRpc({ auth }, method as MethodDef, info, request)).toBeUndefined();
  return questions;
}

it.each<[unknown, unknown, string[]]>([
  [Lease.leaseGrant, {}, ['user']],
  [Lease.leaseRevoke, { ...LeaseRevokeRequest.create(), ID: 5n }, ['user', 'writes 5']],
  [Lease.leaseKeepAlive, { ID: 5n }, ['user', 'writes 5']],
  [Lease.leaseTimeToLive, { ...LeaseTimeToLiveRequest.create(), ID: 5n }, ['user']],
  [Lease.leaseTimeToLive, { ID: 5n, keys: true }, ['user', 'reads 5']],
  [Lease.leaseLeases, {}, ['user']],
  [Maintenance.alarm, AlarmRequest.create(), ['user']],
  [Maintenance.alarm, { ...AlarmRequest.create(), action: 1 }, ['admin']],
  [Watch.watch, { createRequest: { key: utf8Bytes('a'), rangeEnd: utf8Bytes('b') } }, ['reads "a" "b"']],
  // An empty watch key is checked as the lowest possible key.
  [Watch.watch, { createRequest: { key: utf8Bytes(''), rangeEnd: utf8Bytes('b') } }, ['reads "\\u0000" "b"']],
  [Watch.watch, WatchRequest.create(), []],
  [KV.range, {}, ['range']],
  [KV.rangeStream, {}, ['range']],
  [KV.put, {}, ['put']],
  [KV.deleteRange, {}, ['deleteRange']],
  [KV.txn, {}, ['txn']],
  [KV.compact, {}, ['admin']],
  [Auth.userGet, {}, ['authUserGet']],
  [Auth.roleGet, {}, ['authRoleGet']],
  [Auth.authStatus, {}, []],
  [Auth.authenticate, {}, []],
  [Lock.lock, {}, []],
])('authorizeRpc runs the required permission checks for %o with request %o', (method, request, questions) => {
  expect(asked(method, request)).toEqual(questions);
});

it('authorizeRpc rejects an anonymous caller before checking the lease', () => {
  const auth = {
    enabled: true,
    checkUser: () => errors.userEmpty,
    checkLease: expect.unreachable,
  } as unknown as AuthStore;
  for (const m of [Lease.leaseRevoke, Lease.leaseKeepAlive])
    expect(authorizeRpc({ auth }, m as unknown as MethodDef, undefined, { ID: 5n })).toBe(errors.userEmpty);
});

it('allowsAnonymousCall is true only for calls that do not check the caller’s identity', () => {
  const anonymous = (m: unknown, request: unknown = {}): boolean => allowsAnonymousCall(m as MethodDef, request);
  expect([Auth.authenticate, Lock.lock, Watch.watch].map((m) => anonymous(m))).toEqual([true, true, true]);
  expect([Auth.authStatus, KV.range, Lease.leaseGrant].map((m) => anonymous(m))).toEqual([false, false, false]);
  expect(anonymous(Watch.watch, { createRequest: {} })).toBe(false);
});

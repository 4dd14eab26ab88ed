// Tests the check of a lease's owners against a server without AuthStatus, and the text that names them.
import { expect, it } from 'vitest';
import { Permission_Type } from '../../../../src/api/gen/authpb.ts';
import { Auth } from '../../../../src/api/gen/methods.ts';
import { Code, RpcError } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { describeLockOut, LeaseOwnerCheck } from '../../../../src/bulk/auth/lease-owners.ts';

const unimplemented = new RpcError({ code: Code.Unimplemented, message: 'unknown method AuthStatus' });

/** A server whose only user may write the key `own`, which has the lease. */
function checkWith(authStatusError: Error): LeaseOwnerCheck {
  const own = utf8Bytes('own');
  const perm = [{ permType: Permission_Type.READWRITE, key: own, rangeEnd: new Uint8Array(0) }];
  const call = async (method: unknown) => {
    if (method === Auth.authStatus) throw authStatusError;
    return { users: ['shop'], roles: ['shop'], perm, TTL: 60, keys: [own] };
  };
  return new LeaseOwnerCheck({ call, commandTimeoutMs: 0 });
}

it.each([
  ['as it is', unimplemented],
  ['wrapped by a command', new Error('failed', { cause: unimplemented })],
])('LeaseOwnerCheck reads the roles of etcd 3.4, whose refusal of AuthStatus arrives %s', async (_, error) => {
  const check = checkWith(error);
  expect(await check.assess(1n, utf8Bytes('own'))).toEqual({ kind: 'none' });
  expect(await check.assess(1n, utf8Bytes('foreign'))).toEqual({ kind: 'unknown' });
});

it.each([
  [['a'], 'the user "a" could'],
  [['a', 'b', 'c'], 'the users "a", "b", "c" could'],
  [['a', 'b', 'c', 'd', 'e'], 'the users "a", "b", "c" and 2 more could'],
])('describeLockOut names at most three of the users %j', (users, text) => {
  expect(describeLockOut(users)).toContain(text);
});

import { describe, expect, it } from 'vitest';
import { methods, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import type { AuthStore } from '../../../../src/server/auth/auth-store.ts';
import { authorizeRpc, findAuthRule, type RpcAuthRequirement } from '../../../../src/server/auth/rpc-auth-rules.ts';
import { MiniMember } from '../apply/mini-member.ts';

function authOn(): MiniMember {
  const m = new MiniMember();
  const hash = Buffer.from('$2a$10$x').toString('base64');
  m.apply({ authUserAdd: { name: 'root', hashedPassword: hash } });
  m.apply({ authUserGrantRole: { user: 'root', role: 'root' } });
  m.apply({ authUserAdd: { name: 'u', hashedPassword: hash } });
  m.apply({ authEnable: {} });
  return m;
}

describe('RPC authorization rules', () => {
  it('exist for every method', () => {
    expect(methods.length).toBeGreaterThan(45);
    expect(methods.filter((m) => findAuthRule(m)?.need === undefined).map((m) => m.path)).toEqual([]);
  });

  it('exempt only the expected methods from permission checks', () => {
    const of = (need: RpcAuthRequirement): string[] =>
      methods.filter((m) => findAuthRule(m)?.need === need).map((m) => m.path.slice(1));
    expect(of('open')).toEqual(['etcdserverpb.Auth/AuthStatus', 'etcdserverpb.Auth/Authenticate']);
    expect(of('inner').every((p) => /^v3(lock|election)pb\./.test(p))).toBe(true);
    expect(of('user')).toEqual([
      'etcdserverpb.Lease/LeaseGrant',
      'etcdserverpb.Cluster/MemberList',
      'etcdserverpb.Maintenance/Status',
    ]);
  });

  it('reject anonymous callers of methods that require authentication', () => {
    const { auth } = authOn();
    for (const m of methods) {
      const need = findAuthRule(m)?.need;
      const request = {
        ...(m.request.create() as object),
        createRequest: { key: Buffer.from('a'), rangeEnd: Buffer.alloc(0) },
      };
      const outcome = authorizeRpc({ auth }, m, undefined, request);
      if (need === 'open' || need === 'inner') expect(outcome, m.path).toBeUndefined();
      // Two empty requests need no permission: a Txn has no keys, and UserGet asks for the caller's own name, ''.
      else if (/Txn|UserGet/.test(m.path)) continue;
      else expect(outcome, m.path).toBe(errors.userEmpty);
    }
  });

  it('allow root every method and deny privileged methods to a user without roles', () => {
    const { auth } = authOn();
    const user = { username: 'u', revision: auth.revision };
    for (const m of methods) {
      const request = {
        ...(m.request.create() as object),
        key: Buffer.from('a'),
        action: 1,
        createRequest: { key: Buffer.from('a'), rangeEnd: Buffer.alloc(0) },
        compare: [{ key: Buffer.from('a') }],
      };
      const scope = { auth };
      expect(authorizeRpc(scope, m, auth.rootInfo(), request), m.path).toBeUndefined();
      const need = findAuthRule(m)?.need;
      if (need === 'admin' || need === 'keys' || need === 'own') {
        expect(authorizeRpc(scope, m, user, request), m.path).toBe(errors.permissionDenied);
      } else expect(authorizeRpc(scope, m, user, request), m.path).toBeUndefined();
    }
  });

  it('deny a method that has no rule, even to root', () => {
    const { auth } = authOn();
    const odd = { ...methods[0], path: '/etcdserverpb.KV/Odd' } as MethodDef;
    expect(authorizeRpc({ auth }, odd, auth.rootInfo(), {})).toBe(errors.permissionDenied);
  });

  it('allow every method while auth is disabled', () => {
    const auth = { enabled: false } as AuthStore;
    for (const m of methods) expect(authorizeRpc({ auth }, m, undefined, {})).toBeUndefined();
  });
});

// Tests changes to users and roles, and that each one increments the auth revision.
import { beforeEach, describe, expect, it } from 'vitest';
import { User } from '../../../../src/api/gen/authpb.ts';
import {
  AuthRoleGetResponse,
  AuthRoleListResponse,
  AuthUserGetResponse,
  AuthUserListResponse,
  InternalRaftRequest,
} from '../../../../src/api/gen/etcdserverpb.ts';
import type { ApplyResult, RaftRequest } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { BucketAuthStore } from '../../../../src/server/auth/bucket-auth-store.ts';
import type { PasswordHasher } from '../../../../src/server/auth/password-hasher.ts';
import { SimpleTokenProvider } from '../../../../src/server/auth/simple-tokens.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { plainHasher } from '../apply/mini-member.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let backend: ModelBackend;
let store: BucketAuthStore;
let hashed: string[];
let reasons: unknown[];
const makeStore = (hasher: Partial<PasswordHasher> = {}): BucketAuthStore =>
  new BucketAuthStore({
    backend,
    tokens: new SimpleTokenProvider({
      clock: new FakeClock({ startMs: 1000 }),
      random: new SeededRandom(1),
      ttlMs: 1000,
    }),
    hasher: {
      ...plainHasher,
      hash: (password, cost, done) => {
        hashed.push(password);
        plainHasher.hash(password, cost, done);
      },
      ...hasher,
    },
    bcryptCost: 10,
    certificateUsers: false,
    log: { ...silentLog, warn: (_message, fields) => reasons.push(fields?.['error']) },
  });
beforeEach(() => {
  [hashed, reasons] = [[], []];
  backend = new ModelBackend();
  store = makeStore();
  for (const name of ['s', 'r']) change({ authRoleAdd: { name } });
  for (const name of ['u', 'ann']) change({ authUserAdd: { name, hashedPassword: 'aGFzaA==' } });
  for (const role of ['s', 'r']) change({ authUserGrantRole: { user: 'ann', role } });
  change({ authUserGrantRole: { user: 'u', role: 's' } });
});

const apply = (r: RaftRequest): ApplyResult => store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode(r)));
/** Applies a request, and expects it to succeed and increment the auth revision. */
function change(r: RaftRequest): void {
  const before = store.revision;
  expect([apply(r).error, store.revision]).toEqual([undefined, before + 1]);
}
/** Applies a request that must change nothing, and returns its error. */
function refused(r: RaftRequest): Status | undefined {
  const before = store.revision;
  const { error } = apply(r);
  expect(store.revision).toBe(before);
  return error;
}
const body = (r: RaftRequest): Buffer => Buffer.concat(apply(r).body);
const users = (): string[] => AuthUserListResponse.decode(body({ authUserList: {} })).users;
const roles = (): string[] => AuthRoleListResponse.decode(body({ authRoleList: {} })).roles;
const rolesOf = (name: string): string[] => AuthUserGetResponse.decode(body({ authUserGet: { name } })).roles;
const grants = (role: string): string[] =>
  AuthRoleGetResponse.decode(body({ authRoleGet: { role } })).perm.map(
    (p) => `${bytesToLatin1(p.key)}-${bytesToLatin1(p.rangeEnd)} ${p.permType}`,
  );
const perm = (key: string, end = '', permType = 0) => ({
  perm: { permType, key: utf8Bytes(key), rangeEnd: utf8Bytes(end) },
});

describe('BucketAuthStore: users', () => {
  it('lists users and their roles in order, and reflects revokes and deletions', () => {
    expect([users(), rolesOf('ann'), rolesOf('u')]).toEqual([['ann', 'u'], ['r', 's'], ['s']]);
    change({ authUserRevokeRole: { name: 'ann', role: 'r' } });
    expect([rolesOf('ann'), rolesOf('u')]).toEqual([['s'], ['s']]);
    change({ authUserDelete: { name: 'ann' } });
    expect([users(), apply({ authUserGet: { name: 'ann' } }).error]).toEqual([['u'], errors.userNotFound]);
    store = makeStore();
    expect(users()).toEqual(['u']);
  });

  it('rejects changes with an empty, duplicate or unknown user name', () => {
    expect(refused({ authUserAdd: { name: '' } })).toBe(errors.userEmpty);
    expect(refused({ authUserAdd: { name: 'ann' } })).toBe(errors.userAlreadyExist);
    expect(refused({ authUserDelete: { name: 'x' } })).toBe(errors.userNotFound);
    expect(refused({ authUserChangePassword: { name: 'x' } })).toBe(errors.userNotFound);
    expect(refused({ authUserGrantRole: { user: 'x', role: 'r' } })).toBe(errors.userNotFound);
    expect(refused({ authUserGrantRole: { user: 'ann', role: 'x' } })).toBe(errors.roleNotFound);
    expect(refused({ authUserGrantRole: { user: 'ann', role: 'r' } })).toBeUndefined();
    expect(refused({ authUserRevokeRole: { name: 'x', role: 'r' } })).toBe(errors.userNotFound);
    expect(refused({ authUserRevokeRole: { name: 'u', role: 'r' } })).toBe(errors.roleNotGranted);
  });

  it('never stores a password for a noPassword user', () => {
    const stored = (): User => User.decode(backend.get('authUsers', utf8Bytes('c'))!);
    change({ authUserAdd: { name: 'c', options: { noPassword: true }, hashedPassword: 'aGFzaA==' } });
    expect([stored().password.length, stored().options]).toEqual([0, { noPassword: true }]);
    change({ authUserChangePassword: { name: 'c', hashedPassword: 'aGFzaA==' } });
    expect(stored().password.length).toBe(0);
    change({ authUserChangePassword: { name: 'ann', hashedPassword: 'bmV3' } });
    expect(bytesToLatin1(User.decode(backend.get('authUsers', utf8Bytes('ann'))!).password)).toBe('new');
    store.prepare({ authUserAdd: { name: 'd', password: 'secret', options: { noPassword: true } } }, () => {});
    expect(hashed).toEqual([]);
  });

  it('drops users and roles that a restored snapshot does not contain', () => {
    backend.delete('authUsers', utf8Bytes('u'));
    backend.delete('authRoles', utf8Bytes('r'));
    store.restore();
    expect([users(), roles()]).toEqual([['ann'], ['s']]);
  });
});

describe('BucketAuthStore: roles', () => {
  it('revokes a deleted role from all users and keeps their other roles', () => {
    change({ authRoleDelete: { role: 'r' } });
    expect([roles(), rolesOf('ann'), rolesOf('u')]).toEqual([['s'], ['s'], ['s']]);
    expect(refused({ authUserGrantRole: { user: 'u', role: 'r' } })).toBe(errors.roleNotFound);
    expect(refused({ authRoleDelete: { role: 'r' } })).toBe(errors.roleNotFound);
    change({ authRoleAdd: { name: 'r' } });
  });

  it('rejects changes with an empty, duplicate or unknown role name', () => {
    expect(refused({ authRoleAdd: { name: '' } })).toBe(errors.roleEmpty);
    expect(refused({ authRoleAdd: { name: 'r' } })).toBe(errors.roleAlreadyExist);
    expect(refused({ authRoleGrantPermission: { name: 'x', ...perm('a') } })).toBe(errors.roleNotFound);
    expect(refused({ authRoleGrantPermission: { name: 'r' } })).toBe(errors.permissionNotGiven);
    expect(refused({ authRoleGrantPermission: { name: 'r', ...perm('b', 'a') } })).toBe(errors.invalidAuthMgmt);
    expect(refused({ authRoleRevokePermission: { role: 'x', key: utf8Bytes('a') } })).toBe(errors.roleNotFound);
    expect(refused({ authRoleRevokePermission: { role: 'r', key: utf8Bytes('a') } })).toBe(errors.permissionNotGranted);
    expect(apply({ authRoleGet: { role: 'x' } }).error).toBe(errors.roleNotFound);
  });

  it('sorts permissions by key and replaces one that is granted again', () => {
    for (const [key, end, type] of [
      ['c', '', 0],
      ['a', 'b', 1],
      ['b', '', 2],
      ['b', '', 1],
    ] as const)
      change({ authRoleGrantPermission: { name: 'r', ...perm(key, end, type) } });
    expect(grants('r')).toEqual(['a-b 1', 'b- 1', 'c- 0']);
    change({ authRoleRevokePermission: { role: 'r', key: utf8Bytes('b') } });
    expect(refused({ authRoleRevokePermission: { role: 'r', key: utf8Bytes('a') } })).toBe(errors.permissionNotGranted);
    expect(grants('r')).toEqual(['a-b 1', 'c- 0']);
    expect(grants('s')).toEqual([]);
  });
});

describe('BucketAuthStore: logins and lease access', () => {
  const login = (name: string): unknown => {
    let told: unknown = 'nothing';
    store.prepare({ authenticate: { name, password: 'x' } }, (error) => (told = error));
    return told;
  };
  beforeEach(() => {
    change({ authUserAdd: { name: 'root', hashedPassword: 'aGFzaA==' } });
    change({ authUserGrantRole: { user: 'root', role: 'root' } });
    apply({ authEnable: {} });
  });

  it('returns the same error for an unknown user and a wrong password, and logs the cause', () => {
    expect([login('nobody'), login('ann'), login('nobody else')]).toEqual([
      errors.authFailed,
      errors.authFailed,
      errors.authFailed,
    ]);
    expect(reasons).toEqual(['no such user', 'wrong password', 'no such user']);
    // The dummy hash that is checked for unknown users is computed only once.
    expect(hashed).toHaveLength(1);
  });

  it('fails logins and password changes when the hasher is busy or stopped', () => {
    store = makeStore({ hash: (_p, _c, done) => done('busy', ''), compare: (_p, _h, done) => done('stopped', false) });
    expect([login('nobody'), login('ann')]).toEqual([errors.requestTooManyRequests, errors.stopped]);
    const reported: unknown[] = [];
    store.prepare({ authUserAdd: { name: 'n', password: 'x' } }, (...answer) => reported.push(answer));
    store.prepare({ authUserChangePassword: { name: 'n', password: 'x' } }, (...answer) => reported.push(answer));
    expect(reported).toEqual([
      [errors.requestTooManyRequests, undefined],
      [errors.requestTooManyRequests, undefined],
    ]);
  });

  it('lets any user access a lease without keys, and root any lease', () => {
    backend.append({ main: 2, sub: 0, tombstone: false, key: utf8Bytes('k'), kv: utf8Bytes(''), lease: 5n });
    const ann = { username: 'ann', revision: store.revision };
    const may = (info: Parameters<BucketAuthStore['checkLease']>[0], id: bigint) => store.checkLease(info, id, true);
    expect([may(undefined, 0n), may(ann, 6n), may(ann, 5n), may(store.rootInfo(), 5n)]).toEqual([
      undefined,
      undefined,
      errors.permissionDenied,
      undefined,
    ]);
    expect(may(undefined, 5n)).toBe(errors.userEmpty);
  });
});

it('RoleGet orders permissions with the same key as etcd 3.7.4 does', () => {
  change({ authRoleAdd: { name: 'many' } });
  for (let i = 10; i <= 25; i++) {
    const perm = { permType: 0, key: utf8Bytes(i % 3 === 0 ? 'j' : 'k'), rangeEnd: utf8Bytes(`z${i}`) };
    change({ authRoleGrantPermission: { name: 'many', perm } });
  }
  const answer = AuthRoleGetResponse.decode(Buffer.concat(apply({ authRoleGet: { role: 'many' } }).body));
  expect(answer.perm.map((p) => bytesToLatin1(p.key) + bytesToLatin1(p.rangeEnd)).join(' ')).toBe(
    'jz12 jz15 jz18 jz21 jz24 kz13 kz11 kz14 kz16 kz17 kz19 kz20 kz22 kz23 kz10 kz25',
  );
});

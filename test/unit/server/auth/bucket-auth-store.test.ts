// Tests auth cases that etcd's recordings do not show: stale revisions, restarts, snapshots, failing closed, caller
// identity and secrets.
import { describe, expect, it, vi } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { User } from '../../../../src/api/gen/authpb.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { emptyBytes, bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import type { AuthInfo, RaftRequest } from '../../../../src/api/proposal.ts';
import { BucketAuthStore, type BucketAuthStoreOptions } from '../../../../src/server/auth/bucket-auth-store.ts';
import type { PasswordHasher } from '../../../../src/server/auth/password-hasher.ts';
import type { TokenProvider } from '../../../../src/server/auth/token-provider.ts';
import { MiniMember, plainHasher } from '../apply/mini-member.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const peer = { address: '10.0.0.1:5', commonName: undefined, viaGateway: false };
const noTokens: TokenProvider = {
  prefix: () => 'p',
  assign: () => ({ error: undefined, token: () => 't' }),
  info: (token, revision) => (token.startsWith('of-') ? { username: token.slice(3), revision } : undefined),
  indexOf: () => 0,
  invalidateUser() {},
  enable() {},
  disable() {},
};

function makeStore(options: Partial<BucketAuthStoreOptions> & { backend?: ModelBackend } = {}): BucketAuthStore {
  return new BucketAuthStore({
    backend: new ModelBackend(),
    tokens: noTokens,
    hasher: plainHasher,
    bcryptCost: 10,
    certificateUsers: false,
    log: silentLog,
    ...options,
  });
}

function apply(store: BucketAuthStore, request: RaftRequest): Status | undefined {
  let prepared: RaftRequest = request;
  store.prepare(request, (error, ready) => {
    expect(error).toBeUndefined();
    prepared = ready ?? {};
  });
  return store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode(prepared))).error;
}

/** Adds root, and a user `u` whose role `r` may read and write the range [a, m). */
function withUsers(store: BucketAuthStore): BucketAuthStore {
  const steps: RaftRequest[] = [
    { authUserAdd: { name: 'root', password: 'rp' } },
    { authUserGrantRole: { user: 'root', role: 'root' } },
    { authUserAdd: { name: 'u', password: 'p' } },
    { authRoleAdd: { name: 'r' } },
    { authUserGrantRole: { user: 'u', role: 'r' } },
    { authRoleGrantPermission: { name: 'r', perm: { permType: 2, key: bytes('a'), rangeEnd: bytes('m') } } },
    { authEnable: {} },
  ];
  for (const step of steps) expect(apply(store, step)).toBeUndefined();
  return store;
}

const put = (key: string): RaftRequest => ({ put: { key: bytes(key), value: bytes('v') } });

describe('BucketAuthStore: auth revision', () => {
  it('rejects a request with an outdated auth revision, even from root', () => {
    const store = withUsers(makeStore());
    const info: AuthInfo = { username: 'u', revision: store.revision };
    expect(store.check(info, put('a'))).toBeUndefined();
    apply(store, { authRoleAdd: { name: 'other' } });
    expect(store.check(info, put('a'))).toBe(errors.authOldRevision);
    expect(store.check({ ...info, revision: store.revision }, put('a'))).toBeUndefined();
    expect(store.check({ username: 'root', revision: 1 }, put('a'))).toBe(errors.authOldRevision);
  });

  it('initializes the auth revision to 1 and persists it', () => {
    const backend = new ModelBackend();
    expect(makeStore({ backend }).revision).toBe(1);
    expect(backend.get('auth', utf8Bytes('authRevision'))).toEqual(Buffer.from('0000000000000001', 'hex'));
    expect(backend.get('auth', utf8Bytes('authEnabled'))).toBeUndefined();
    expect(makeStore({ backend }).revision).toBe(1);
  });
});

describe('BucketAuthStore: default deny', () => {
  const store = withUsers(makeStore());
  const now = store.revision;
  it.each<[string, AuthInfo | undefined, Status | undefined]>([
    ['denies a put without a user', undefined, errors.userEmpty],
    ['denies a put with auth revision 0', { username: 'u', revision: 0 }, errors.userEmpty],
    ['denies a put by an unknown user', { username: 'ghost', revision: now }, errors.permissionDenied],
    ['denies a put with an empty user name', { username: '', revision: now }, errors.permissionDenied],
    ['denies a put by a user named __proto__', { username: '__proto__', revision: now }, errors.permissionDenied],
    ['denies a put by a user without permission', { username: 'u', revision: now }, errors.permissionDenied],
    ['allows a put by root', { username: 'root', revision: now }, undefined],
  ])('%s', (_, info, outcome) => {
    expect(store.check(info, put('z'))).toBe(outcome);
  });

  it('denies admin operations to anonymous, unknown and non-root users', () => {
    expect(store.checkAdmin(undefined)).toBe(errors.userEmpty);
    expect(store.checkAdmin({ username: '', revision: now })).toBe(errors.userEmpty);
    expect(store.checkAdmin({ username: 'ghost', revision: now })).toBe(errors.userNotFound);
    expect(store.checkAdmin({ username: 'u', revision: now })).toBe(errors.permissionDenied);
    expect(store.checkAdmin(store.rootInfo())).toBeUndefined();
    expect(store.check({ username: 'u', revision: now }, { authUserAdd: { name: 'x' } })).toBe(errors.permissionDenied);
  });

  it('denies access that a deleted role used to grant', () => {
    const s = withUsers(makeStore());
    apply(s, { authRoleDelete: { role: 'r' } });
    expect(s.check({ username: 'u', revision: s.revision }, put('a'))).toBe(errors.permissionDenied);
  });
});

describe('BucketAuthStore: key permissions', () => {
  const store = withUsers(makeStore());
  const info: AuthInfo = { username: 'u', revision: store.revision };
  const denied = (r: RaftRequest): boolean => store.check(info, r) === errors.permissionDenied;

  it('S-002: checks compares and both branches at any depth of a txn', () => {
    let inside: NonNullable<NonNullable<RaftRequest['txn']>['success']>[number] = { requestPut: { key: bytes('z') } };
    for (let depth = 0; depth < 10; depth++) {
      expect(denied({ txn: { success: [inside] } })).toBe(true);
      expect(denied({ txn: { failure: [inside] } })).toBe(true);
      inside = { requestTxn: depth % 2 === 0 ? { success: [inside] } : { failure: [inside] } };
    }
    expect(denied({ txn: { compare: [{ key: bytes('z') }] } })).toBe(true);
    expect(denied({ txn: { compare: [{ key: bytes('a'), rangeEnd: Buffer.of(0) }] } })).toBe(true);
    expect(denied({ txn: { success: [{ requestTxn: { compare: [{ key: bytes('z') }] } }] } })).toBe(true);
    expect(denied({ txn: { success: [{ requestTxn: { success: [{ requestPut: { key: bytes('b') } }] } }] } })).toBe(
      false,
    );
  });

  it('S-004: interprets range ends as the key-value store does', () => {
    const range = (key: string, end: Uint8Array): boolean => denied({ range: { key: bytes(key), rangeEnd: end } });
    expect(range('a', bytes('m'))).toBe(false);
    expect(range('a', bytes('m\0'))).toBe(true);
    expect(range('a', Buffer.of(0))).toBe(true);
    expect(range('b', bytes('a'))).toBe(false);
    expect(range('z', bytes('a'))).toBe(true);
    expect(range('l\xff\xff', emptyBytes)).toBe(false);
    expect(range('m', emptyBytes)).toBe(true);
  });

  it('S-003, S-006: requires permission on all keys of a lease to attach to or revoke it', () => {
    const m = new MiniMember();
    withUsers(m.auth);
    m.apply({ leaseGrant: { ID: 5n, TTL: 60 } }, m.auth.rootInfo());
    m.apply({ put: { key: bytes('z'), lease: 5n } }, m.auth.rootInfo());
    const user: AuthInfo = { username: 'u', revision: m.auth.revision };
    const joining = { key: bytes('a'), value: bytes('v'), lease: 5n };
    expect(m.apply({ put: joining }, user).error).toBe(errors.permissionDenied);
    expect(m.apply({ txn: { success: [{ requestTxn: { success: [{ requestPut: joining }] } }] } }, user).error).toBe(
      errors.permissionDenied,
    );
    expect(m.apply({ leaseRevoke: { ID: 5n } }, user).error).toBe(errors.permissionDenied);
    expect(m.lessor.has(5n)).toBe(true);
    expect(m.apply({ leaseRevoke: { ID: 5n } }, m.auth.rootInfo()).error).toBeUndefined();
  });
});

it('checkLease checks many keys per granted range and still finds a key outside the grants', () => {
  const m = new MiniMember();
  withUsers(m.auth);
  m.apply(
    { authRoleGrantPermission: { name: 'r', perm: { permType: 2, key: bytes('x'), rangeEnd: Buffer.of(0) } } },
    m.auth.rootInfo(),
  );
  m.apply({ leaseGrant: { ID: 5n, TTL: 60 } }, m.auth.rootInfo());
  const attach = (key: string): void => void m.apply({ put: { key: bytes(key), lease: 5n } }, m.auth.rootInfo());
  for (let i = 0; i < 200; i++) attach(`${i % 2 === 0 ? 'b' : 'y'}${i}`);
  const user: AuthInfo = { username: 'u', revision: m.auth.revision };
  const asked = vi.spyOn(m.backend, 'leaseKeys');
  expect(m.auth.checkLease(user, 5n, true)).toBeUndefined();
  expect(asked.mock.calls.length).toBeLessThan(5);
  attach('n');
  expect(m.auth.checkLease(user, 5n, true)).toBe(errors.permissionDenied);
});

describe('an entry that fails the permission check', () => {
  it('S-046: advances the consistent index but not the revision', () => {
    const m = new MiniMember();
    withUsers(m.auth);
    const before = m.kv.currentRev;
    const index = m.index;
    expect(m.apply(put('a')).error).toBe(errors.userEmpty);
    expect(m.apply(put('z'), { username: 'u', revision: m.auth.revision }).error).toBe(errors.permissionDenied);
    expect(m.kv.currentRev).toBe(before);
    expect(m.backend.consistentIndex).toBe(index + 2);
  });
});

describe('auth state', () => {
  it('S-046, S-047: is reloaded after a restart and after a received snapshot', () => {
    const backend = new ModelBackend();
    const first = withUsers(makeStore({ backend }));
    const again = makeStore({ backend });
    expect(again.enabled).toBe(true);
    expect(again.revision).toBe(first.revision);
    const info: AuthInfo = { username: 'u', revision: first.revision };
    expect(again.check(info, put('a'))).toBeUndefined();
    // Simulate a snapshot that replaces the auth buckets.
    const other = new ModelBackend();
    const member = withUsers(makeStore({ backend: other }));
    for (const [key] of other.entries('authRoles')) other.delete('authRoles', key);
    member.restore();
    expect(member.check({ username: 'u', revision: member.revision }, put('a'))).toBe(errors.permissionDenied);
  });

  it('loses the tokens of users whom a received snapshot deletes or gives a new password', () => {
    const backend = new ModelBackend();
    const leader = withUsers(makeStore({ backend }));
    for (const name of ['deleted', 'changed']) apply(leader, { authUserAdd: { name, password: 'p' } });
    const invalidateUser = vi.fn();
    const follower = makeStore({ backend, tokens: { ...noTokens, invalidateUser } });
    apply(leader, { authUserDelete: { name: 'deleted' } });
    apply(leader, { authUserChangePassword: { name: 'changed', password: 'new' } });
    apply(leader, { authUserRevokeRole: { name: 'u', role: 'r' } });
    follower.restore();
    expect(invalidateUser.mock.calls.flat().sort()).toEqual(['changed', 'deleted']);
  });

  it('is stored as etcd stores it', () => {
    const backend = new ModelBackend();
    withUsers(makeStore({ backend }));
    const [key, value] = backend.entries('authUsers')[1] ?? [emptyBytes, emptyBytes];
    expect(bytesToLatin1(key)).toBe('u');
    const user = User.decode(value);
    expect(user.options).toEqual({ noPassword: false });
    expect(bytesToLatin1(user.password)).toBe('$2a$10$p');
    expect(user.roles).toEqual(['r']);
    expect(backend.get('auth', utf8Bytes('authEnabled'))).toEqual(Buffer.of(1));
  });

  it('keeps a duplicate grant when another permission has the same key, as etcd does', () => {
    const store = makeStore();
    apply(store, { authRoleAdd: { name: 'r' } });
    for (const [end, permType] of [
      ['', 0],
      ['z', 0],
      ['z', 1],
      ['', 2],
    ] as const)
      apply(store, {
        authRoleGrantPermission: { name: 'r', perm: { permType, key: bytes('a'), rangeEnd: bytes(end) } },
      });
    const result = store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode({ authRoleGet: { role: 'r' } })));
    expect(Buffer.concat(result.body).toString('hex')).toBe('1205080212016112061201611a017a120808011201611a017a');
  });
});

describe('BucketAuthStore.apply', () => {
  it('S-041: validates malformed auth entries that older members may have written', () => {
    const store = makeStore();
    const run = (r: RaftRequest): Status | undefined =>
      store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode(r))).error;
    expect(run({ authUserAdd: { name: 'plain', password: 'secret' } })).toBeUndefined();
    let outcome: Status | undefined;
    run({ authUserAdd: { name: 'root', hashedPassword: '' } });
    run({ authUserGrantRole: { user: 'root', role: 'root' } });
    run({ authEnable: {} });
    store.prepare({ authenticate: { name: 'plain', password: 'secret' } }, (error) => (outcome = error));
    expect(outcome).toBe(errors.authFailed);
    store.prepare({ authenticate: { name: 'plain', password: '' } }, (error) => (outcome = error));
    expect(outcome).toBe(errors.authFailed);
    expect(run({ authRoleGrantPermission: { name: 'none' } })).toBe(errors.permissionNotGiven);
    expect(run({ authUserAdd: { name: '' } })).toBe(errors.userEmpty);
    expect(run({ authRoleAdd: { name: '' } })).toBe(errors.roleEmpty);
  });
});

describe('S-011, S-034: BucketAuthStore.authInfo', () => {
  const store = withUsers(makeStore({ certificateUsers: true }));
  const now = store.revision;
  const metadata = (entries: Record<string, string[]>): Map<string, string[]> => new Map(Object.entries(entries));
  it.each<[string, Record<string, string[]>, object, AuthInfo | undefined, Status | undefined]>([
    ['identifies the user by the token metadata', { token: ['of-u'] }, {}, { username: 'u', revision: now }, undefined],
    [
      'identifies the user by the authorization header',
      { authorization: ['of-u'] },
      {},
      { username: 'u', revision: now },
      undefined,
    ],
    [
      'accepts the prefix "Bearer"',
      { authorization: ['Bearer of-u'] },
      {},
      { username: 'u', revision: now },
      undefined,
    ],
    [
      'accepts the prefix "bearer"',
      { authorization: ['bearer  of-u'] },
      {},
      { username: 'u', revision: now },
      undefined,
    ],
    [
      'prefers the token metadata to the authorization header',
      { token: ['of-u'], authorization: ['x'] },
      {},
      { username: 'u', revision: now },
      undefined,
    ],
    ['rejects an invalid token', { token: ['x'] }, {}, undefined, errors.invalidAuthToken],
    ['rejects an empty token', { token: [''] }, {}, undefined, errors.invalidAuthToken],
    ['rejects two tokens', { token: ['of-u', 'of-root'] }, {}, undefined, errors.invalidAuthToken],
    [
      'identifies the user by the client certificate',
      {},
      { commonName: 'u' },
      { username: 'u', revision: now },
      undefined,
    ],
    [
      'rejects an invalid token despite a client certificate',
      { token: ['x'] },
      { commonName: 'u' },
      undefined,
      errors.invalidAuthToken,
    ],
    ['ignores the certificate of a gateway call', {}, { commonName: 'root', viaGateway: true }, undefined, undefined],
    ['returns no user without credentials', {}, {}, undefined, undefined],
  ])('%s', (_, entries, who, info, error) => {
    expect(store.authInfo(metadata(entries), { ...peer, ...who })).toEqual({ info, error });
  });

  it('ignores certificates unless enabled, and all credentials while auth is disabled', () => {
    const plain = withUsers(makeStore());
    expect(plain.authInfo(new Map(), { ...peer, commonName: 'root' }).info).toBeUndefined();
    const off = makeStore({ certificateUsers: true });
    expect(off.authInfo(metadata({ token: ['x'] }), { ...peer, commonName: 'root' })).toEqual({
      info: undefined,
      error: undefined,
    });
    expect(off.check(undefined, put('a'))).toBeUndefined();
  });
});

describe('BucketAuthStore: passwords', () => {
  it('S-008, S-009: keeps plaintext passwords out of raft entries and logs', () => {
    const lines: string[] = [];
    const write = (message: string, fields?: object): void => void lines.push(message + JSON.stringify(fields));
    const log: Log = { ...silentLog, info: write, warn: write, error: write, debug: write, named: () => log };
    const store = withUsers(
      makeStore({ log, hasher: { ...plainHasher, hash: (_p, _c, done) => done(undefined, '$2a$10$hash') } }),
    );
    const entries: string[] = [];
    const keep = (_: unknown, r: RaftRequest | undefined): void =>
      void entries.push(Buffer.from(InternalRaftRequest.encode(r ?? {})).toString('latin1'));
    store.prepare({ authUserAdd: { name: 'n', password: 'pw-secret' } }, keep);
    store.prepare({ authUserAdd: { name: 'n', password: 'pw-secret', options: { noPassword: true } } }, keep);
    store.prepare({ authUserChangePassword: { name: 'u', password: 'pw-secret' } }, keep);
    store.prepare({ authenticate: { name: 'u', password: 'pw-secret' } }, keep);
    store.prepare({ authenticate: { name: 'nobody', password: 'pw-secret' } }, keep);
    store.authInfo(new Map([['token', ['token-secret']]]), peer);
    expect(entries).toHaveLength(5);
    expect(lines.length).toBeGreaterThan(2);
    expect([...entries, ...lines].join('\n')).not.toContain('secret');
  });

  it('S-092: runs a hash comparison for unknown users as for known ones', () => {
    const compared: string[] = [];
    const hasher: PasswordHasher = {
      ...plainHasher,
      compare: (p, h, done) => (compared.push(h), plainHasher.compare(p, h, done)),
    };
    const store = withUsers(makeStore({ hasher }));
    const outcomes: (Status | undefined)[] = [];
    store.prepare({ authenticate: { name: 'u', password: 'wrong' } }, (error) => outcomes.push(error));
    store.prepare({ authenticate: { name: 'nobody', password: 'wrong' } }, (error) => outcomes.push(error));
    expect(compared).toHaveLength(2);
    // An empty password is refused for both alike.
    for (const name of ['u', 'nobody'])
      store.prepare({ authenticate: { name, password: '' } }, (error) => outcomes.push(error));
    expect(outcomes).toEqual(Array(4).fill(errors.authFailed));
    expect(compared).toHaveLength(2);
  });

  it('rechecks a login if the password changed during the comparison', () => {
    const waiting: (() => void)[] = [];
    const hasher: PasswordHasher = {
      ...plainHasher,
      compare: (p, h, done) => void waiting.push(() => plainHasher.compare(p, h, done)),
    };
    const store = withUsers(makeStore({ hasher }));
    const outcomes: (Status | undefined)[] = [];
    store.prepare({ authenticate: { name: 'u', password: 'p' } }, (error) => outcomes.push(error));
    plainHasher.hash('other', 4, (_, hash) =>
      apply(store, { authUserChangePassword: { name: 'u', hashedPassword: btoa(hash) } }),
    );
    waiting.shift()?.();
    expect(outcomes).toEqual([]);
    waiting.shift()?.();
    expect(outcomes).toEqual([errors.authFailed]);
  });

  it('maps each hasher failure to its gRPC status code', () => {
    for (const [failure, code] of [
      ['busy', 8],
      ['too-long', 2],
      ['stopped', 14],
    ] as const) {
      const store = makeStore({ hasher: { ...plainHasher, hash: (_p, _c, done) => done(failure, '') } });
      store.prepare({ authUserAdd: { name: 'n', password: 'x' } }, (error) => expect(error?.code).toBe(code));
    }
  });
});

it('cached permissions are invalidated by an auth change or a received snapshot', () => {
  const backend = new ModelBackend();
  const store = withUsers(makeStore({ backend }));
  const may = (): Status | undefined => store.check({ username: 'u', revision: store.revision }, put('a'));
  const range = { key: bytes('a'), rangeEnd: bytes('m') };
  expect(may()).toBeUndefined();
  apply(store, { authRoleRevokePermission: { role: 'r', ...range } });
  expect(may()).toBe(errors.permissionDenied);
  apply(store, { authRoleGrantPermission: { name: 'r', perm: { permType: 2, ...range } } });
  expect(may()).toBeUndefined();
  for (const [key] of backend.entries('authRoles')) backend.delete('authRoles', key);
  store.restore();
  expect(may()).toBe(errors.permissionDenied);
});

it('a user whose stored record names a missing role gets its permissions once the role is added', () => {
  const backend = new ModelBackend();
  withUsers(makeStore({ backend }));
  const user = User.decode(backend.get('authUsers', bytes('u'))!);
  backend.put('authUsers', bytes('u'), User.encode({ ...user, roles: ['late', 'r'] }));
  const store = makeStore({ backend });
  const check = () => store.checkRange({ username: 'u', revision: store.revision }, bytes('z'), emptyBytes, false);
  expect(check()).toBe(errors.permissionDenied);
  apply(store, { authRoleAdd: { name: 'late' }, header: { username: 'root', authRevision: store.revision } });
  apply(store, {
    authRoleGrantPermission: { name: 'late', perm: { key: bytes('z') } },
    header: { username: 'root', authRevision: store.revision },
  });
  expect(check()).toBeUndefined();
});

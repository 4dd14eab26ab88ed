// Tests how the auth store identifies callers, invalidates tokens when users change, and hashes passwords.
import { beforeEach, describe, expect, it } from 'vitest';
import { AuthRoleGetResponse, InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { AuthInfo, RaftRequest } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { BucketAuthStore, type BucketAuthStoreOptions } from '../../../../src/server/auth/bucket-auth-store.ts';
import type { TokenProvider } from '../../../../src/server/auth/token-provider.ts';
import { plainHasher } from '../apply/mini-member.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

let reported: string[];
let costs: number[];
let closed: number;
beforeEach(() => {
  [reported, costs, closed] = [[], [], 0];
});

const tokens: TokenProvider = {
  prefix: () => 'letters',
  assign: ({ username, revision, index, prefix }) => ({
    error: undefined,
    token: () => `${username} ${revision} ${index} ${prefix}`,
  }),
  info: (token, revision) => (token.startsWith('of-') ? { username: token.slice(3), revision } : undefined),
  indexOf: (token) => token.length,
  invalidateUser: (name) => void reported.push(`without ${name}`),
  enable: () => void reported.push('on'),
  disable: () => void reported.push('off'),
};

function makeStore(options: Partial<BucketAuthStoreOptions> = {}): BucketAuthStore {
  const hasher = {
    ...plainHasher,
    hash: (...[password, cost, done]: Parameters<typeof plainHasher.hash>) => {
      costs.push(cost);
      plainHasher.hash(password, cost, done);
    },
    close: () => closed++,
  };
  return new BucketAuthStore({
    backend: new ModelBackend(),
    tokens,
    hasher,
    bcryptCost: 10,
    certificateUsers: true,
    log: silentLog,
    ...options,
  });
}

function apply(store: BucketAuthStore, request: RaftRequest) {
  let prepared: RaftRequest | undefined;
  let refused: Status | undefined;
  store.prepare(request, (error, ready) => ([refused, prepared] = [error, ready]));
  return prepared === undefined
    ? { error: refused, body: [] }
    : store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode(prepared)));
}

function enabled(options: Partial<BucketAuthStoreOptions> = {}): BucketAuthStore {
  const store = makeStore(options);
  for (const step of [
    { authUserAdd: { name: 'root', password: 'r' } },
    { authUserGrantRole: { user: 'root', role: 'root' } },
    { authUserAdd: { name: 'ann', password: 'a' } },
    { authEnable: {} },
  ])
    expect(apply(store, step).error).toBeUndefined();
  expect(reported.at(-1)).toBe('on');
  reported.length = 0;
  return store;
}

const from = (commonName: string | undefined, viaGateway = false) => ({ address: '', commonName, viaGateway });
const metadata = (name: string, ...values: (string | Uint8Array)[]) => new Map([[name, values]]);
const none = new Map<string, string[]>();

describe('BucketAuthStore.authInfo', () => {
  it.each([
    ['the token metadata', metadata('token', 'of-ann')],
    ['the authorization header', metadata('authorization', 'of-ann')],
    ['an authorization header with "Bearer"', metadata('authorization', 'Bearer of-ann')],
    ['an authorization header with lower-case "bearer"', metadata('authorization', 'bearer  of-ann')],
  ])('identifies the user by %s', (_, of) => {
    const store = enabled();
    expect(store.authInfo(of, from('other'))).toEqual({
      error: undefined,
      info: { username: 'ann', revision: store.revision },
    });
    expect(store.tokenIndex(of)).toBe(6);
  });

  it.each([
    ['unknown', metadata('token', 'odd')],
    ['empty', metadata('token', '')],
    ['one of several', metadata('token', 'of-ann', 'of-root')],
    ['binary', metadata('token', utf8Bytes('of-ann'))],
  ])('rejects a token that is %s, even with a client certificate', (_, of) => {
    expect(enabled().authInfo(of, from('ann'))).toEqual({ error: errors.invalidAuthToken, info: undefined });
  });

  it('uses the user of an internal call even if the token is invalid', () => {
    const store = enabled();
    const peer = { ...from('other'), user: { username: 'ann', passwordStamp: undefined } };
    expect(store.authInfo(metadata('token', 'odd'), peer)).toEqual({
      error: undefined,
      info: { username: 'ann', revision: store.revision },
    });
  });

  it('uses the certificate’s common name if enabled, but never for gateway calls', () => {
    const store = enabled();
    const ann = { username: 'ann', revision: store.revision };
    expect(store.authInfo(none, from('ann')).info).toEqual(ann);
    expect(store.authInfo(metadata('token'), from('ann')).info).toEqual(ann);
    expect(store.authInfo(none, from('ann', true)).info).toBeUndefined();
    expect(store.authInfo(none, from(undefined)).info).toBeUndefined();
    expect(enabled({ certificateUsers: false }).authInfo(none, from('ann')).info).toBeUndefined();
    expect(store.tokenIndex(none)).toBe(0);
  });

  it('returns no user and no error while auth is disabled', () => {
    const store = makeStore();
    expect(store.authInfo(metadata('token', 'odd'), from('ann'))).toEqual({ error: undefined, info: undefined });
    expect([
      store.tokenIndex(metadata('token', 'odd')),
      store.rootInfo(),
      store.checkUser(undefined),
      store.checkAdmin(undefined),
    ]).toEqual([0, undefined, undefined, undefined]);
    expect(store.checkLease(undefined, 5n, true)).toBeUndefined();
    expect(enabled().checkUser(undefined)).toBe(errors.userEmpty);
    expect(enabled().checkUser({ username: 'ann', revision: 1 })).toBeUndefined();
  });
});

describe('BucketAuthStore tokens', () => {
  it('are invalidated by a password change, user deletion or disabling auth', () => {
    const backend = new ModelBackend();
    const store = enabled({ backend });
    apply(store, { authEnable: {} });
    apply(store, { authUserChangePassword: { name: 'ann', password: 'new' } });
    apply(store, { authUserDelete: { name: 'ann' } });
    apply(store, { authRoleAdd: { name: 'r' } });
    expect(reported).toEqual(['without ann', 'without ann']);
    const before = store.revision;
    apply(store, { authDisable: {} });
    apply(store, { authDisable: {} });
    expect([reported.slice(2), store.enabled, store.revision]).toEqual([['off'], false, before + 1]);
    expect(makeStore({ backend }).enabled).toBe(false);
    reported.pop();
    store.close();
    expect([reported.slice(3), closed]).toEqual([['off'], 1]);
  });

  it('are enabled at startup only if the stored state has auth enabled', () => {
    const backend = new ModelBackend();
    makeStore({ backend });
    expect(reported).toEqual(['off']);
    enabled({ backend });
    makeStore({ backend });
    expect(reported).toEqual(['on']);
  });

  it('are issued at login with the index that precedes the Authenticate entry', () => {
    const backend = new ModelBackend();
    backend.consistentIndex = 41;
    const store = enabled({ backend });
    const login = (name: string, password: string) => apply(store, { authenticate: { name, password } });
    const answer = login('ann', 'a');
    expect(Buffer.concat(answer.body).toString()).toContain(`ann ${store.revision} 41 letters`);
    expect(login('ann', 'b').error).toBe(errors.authFailed);
    apply(store, { authUserAdd: { name: 'cert', options: { noPassword: true }, password: 'ignored' } });
    expect(login('cert', 'ignored').error).toBe(errors.noPasswordUser);
    apply(store, { authUserChangePassword: { name: 'cert', password: 'late' } });
    expect(login('cert', 'late').error).toBe(errors.noPasswordUser);
    apply(store, { authUserChangePassword: { name: 'ann', password: '' } });
    expect(login('ann', '').error).toBe(errors.authFailed);
    // Apply an Authenticate entry directly, bypassing the password check.
    expect(
      store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode({ authenticate: { name: 'cert' } }))).error,
    ).toBe(errors.authFailed);
    apply(store, { authDisable: {} });
    expect(login('ann', 'a').error).toBe(errors.authNotEnabled);
  });
});

it.each([
  [3, 10],
  [4, 4],
  [12, 12],
  [31, 31],
  [32, 10],
])('BucketAuthStore configured with bcrypt cost %d hashes with cost %d', (bcryptCost, used) => {
  apply(makeStore({ bcryptCost }), { authUserAdd: { name: 'x', password: 'secret pass' } });
  expect(costs).toEqual([used]);
});

it('the root user and its role cannot be removed while auth is enabled', () => {
  const store = enabled();
  apply(store, { authRoleAdd: { name: 'root' } });
  const removals: RaftRequest[] = [
    { authRoleDelete: { role: 'root' } },
    { authUserRevokeRole: { name: 'root', role: 'root' } },
    { authUserDelete: { name: 'root' } },
  ];
  for (const r of removals) expect(apply(store, r).error).toBe(errors.invalidAuthMgmt);
  // The root role can still be revoked from other users.
  apply(store, { authUserGrantRole: { user: 'ann', role: 'root' } });
  expect(apply(store, { authUserRevokeRole: { name: 'ann', role: 'root' } }).error).toBeUndefined();
  apply(store, { authDisable: {} });
  for (const r of removals.toSpliced(1, 1)) expect(apply(store, r).error).toBeUndefined();
});

it('RoleGet reports read-write permission on all keys for the root role', () => {
  const store = makeStore();
  apply(store, { authRoleAdd: { name: 'root' } });
  const [perm] = AuthRoleGetResponse.decode(Buffer.concat(apply(store, { authRoleGet: { role: 'root' } }).body)).perm;
  expect([perm?.permType, perm?.key.length, [...perm!.rangeEnd]]).toEqual([2, 0, [0]]);
});

describe('BucketAuthStore and JWTs', () => {
  /** A store in which root has this hash, and every token is root's from revision 4, with another member's stamp. */
  function makeJwtStore(hash: string): BucketAuthStore {
    const info = () => ({ username: 'root', revision: 4, passwordStamp: 'of another hash' });
    const store = makeStore({
      tokens: { ...tokens, info },
      hasher: { ...plainHasher, compare: (_, __, done) => done(undefined, true) },
    });
    change(store, { authUserAdd: { name: 'root', hashedPassword: btoa(hash) } });
    change(store, { authUserGrantRole: { user: 'root', role: 'root' } });
    change(store, { authEnable: {} });
    return store;
  }
  const change = (store: BucketAuthStore, request: RaftRequest) =>
    store.apply(InternalRaftRequest.decode(InternalRaftRequest.encode(request)));
  const identify = (store: BucketAuthStore) =>
    store.authInfo(new Map([['token', ['jwt', 'jwt']]]), { address: '', commonName: undefined, viaGateway: false });

  it('accepts a token after an unrelated change, although etcd 3.4 gave each member another hash', () => {
    const store = makeJwtStore('hash');
    const logged = InternalRaftRequest.decode(
      InternalRaftRequest.encode({ authUserChangePassword: { name: 'root', password: 'plain' } }),
    );
    store.apply((store.hashLoggedPassword(logged) as { request: InternalRaftRequest }).request);
    expect(identify(store)).toMatchObject({ error: undefined, info: { username: 'root' } });
    change(store, { authRoleAdd: { name: 'other' } });
    expect(identify(store)).toMatchObject({ error: undefined, info: { username: 'root' } });
  });

  it.each([0, 1, 2, 5])('after a restore, a new password revokes a token from %i changes after the backup', (later) => {
    let token: AuthInfo = { username: 'root', revision: 3 };
    const backend = new ModelBackend();
    const open = () => makeStore({ backend, tokens: { ...tokens, info: () => token } });
    const logIn = (store: BucketAuthStore, revision: number): void => {
      token = { username: 'root', revision: store.revision };
      const peer = { address: '', commonName: undefined, viaGateway: false };
      token = { ...store.loginOf(new Map([['token', ['jwt']]]), peer)!, revision };
    };
    const original = open();
    change(original, { authUserAdd: { name: 'root', hashedPassword: btoa('stolen') } });
    change(original, { authUserGrantRole: { user: 'root', role: 'root' } });
    change(original, { authEnable: {} });
    logIn(original, original.revision + later);

    const restored = open();
    expect(identify(restored).error).toBeUndefined();
    change(restored, { authUserChangePassword: { name: 'root', hashedPassword: btoa('new') } });
    for (let i = 0; i < 6; i++) {
      expect(identify(restored).error).toBe(errors.invalidAuthToken);
      change(restored, { authRoleAdd: { name: `role${i}` } });
    }
    logIn(restored, restored.revision);
    expect(identify(restored).error).toBeUndefined();
    // A member that lags accepts a token for a password that it has not applied yet.
    token = { ...token, revision: restored.revision + 1, passwordStamp: 'of the next hash' };
    expect(identify(restored).error).toBeUndefined();
  });

  it('still refuses a token after the same password was set, once it has loaded the stored state', () => {
    const backend = new ModelBackend();
    let token: AuthInfo | undefined;
    const open = () => makeStore({ backend, tokens: { ...tokens, info: () => token } });
    const [store, password] = [open(), { name: 'root', hashedPassword: btoa('hash') }];
    change(store, { authUserAdd: password });
    change(store, { authUserGrantRole: { user: 'root', role: 'root' } });
    change(store, { authEnable: {} });
    token = { username: 'root', revision: store.revision };
    const login = store.loginOf(new Map([['token', ['jwt']]]), {
      address: '',
      commonName: undefined,
      viaGateway: false,
    })!;
    token = { ...token, ...login };
    const lagging = open();
    expect(identify(lagging).error).toBeUndefined();

    change(store, { authUserChangePassword: password });
    lagging.restore();
    for (const member of [open(), lagging]) {
      expect(identify(member).error).toBe(errors.invalidAuthToken);
      expect(member.isLoginValid(login)).toBe(true);
    }
    token = { ...token, revision: store.revision };
    expect(identify(open()).error).toBeUndefined();
  });

  it.each([
    ['$2a$10$hash', true],
    ['$2a$04$hash', false],
  ])('keeps the hash %s for the same password, unless its cost is too low', async (hash, isKept) => {
    const request = { authUserChangePassword: { name: 'root', password: 'same' } };
    const prepared = await new Promise<RaftRequest | undefined>((resolve) =>
      makeJwtStore(hash).prepare(request, (_, result) => resolve(result)),
    );
    expect(prepared?.authUserChangePassword?.hashedPassword === btoa(hash)).toBe(isKept);
  });
});

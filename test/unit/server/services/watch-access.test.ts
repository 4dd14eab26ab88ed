import { beforeEach, expect, it, vi } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { RaftRequest } from '../../../../src/api/proposal.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { BucketAuthStore } from '../../../../src/server/auth/bucket-auth-store.ts';
import { SimpleTokenProvider } from '../../../../src/server/auth/simple-tokens.ts';
import { WatchAccess, WatchAccessGuard } from '../../../../src/server/services/watch-access.ts';
import { KeyRangeSet } from '../../../../src/store/key-ranges.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { plainHasher } from '../apply/mini-member.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const range = (name: string) => ({ key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) });
const apply = (request: RaftRequest) =>
  expect(auth.apply(InternalRaftRequest.decode(InternalRaftRequest.encode(request))).error).toBeUndefined();
const grant = (name: string, permType = 0) =>
  apply({ authRoleGrantPermission: { name: 'app', perm: { permType, ...range(name) } } });
const revoke = (name: string) => apply({ authRoleRevokePermission: { role: 'app', ...range(name) } });

/** So many that a check takes several turns. The last two have grants of their own. */
const watchers = [...Array.from({ length: 2000 }, (_, i) => `many/${i}`), 'a/key', 'b/key'].map((keyText) => ({
  keyText,
  endText: '',
  single: true,
}));
const [first, a, b] = [watchers[0], ...watchers.slice(-2)];
let clock: FakeClock;
let auth: BucketAuthStore;
let admits: (watcher: object) => boolean;
let end: () => void;
const finishChecks = () => {
  while (clock.turn());
};

beforeEach(() => {
  clock = new FakeClock();
  auth = new BucketAuthStore({
    backend: new ModelBackend(),
    tokens: new SimpleTokenProvider({ clock, random: new SeededRandom(1), ttlMs: 1000 }),
    hasher: plainHasher,
    bcryptCost: 10,
    certificateUsers: true,
    log: silentLog,
  });
  for (const name of ['root', 'app']) {
    apply({ authRoleAdd: { name } });
    apply({ authUserAdd: { name } });
    apply({ authUserGrantRole: { user: name, role: name } });
  }
  for (const name of ['many', 'a', 'b']) grant(name);
  apply({ authEnable: {} });
  const guard = new WatchAccessGuard(auth, clock);
  const stream = { watchers: new Map(watchers.entries()), size: watchers.length, resume() {} };
  end = vi.fn(() => guard.delete(access));
  const access = new WatchAccess({ metadata: new Map(), peer: { commonName: 'app' } }, stream, end);
  guard.add(access);
  guard.identify(access);
  admits = (watcher) => guard.admits(access, watcher);
  clock.msPerRead = 0.5;
});

it('a stream with many watches keeps receiving while its role loses other ranges in every turn', () => {
  for (let i = 0; i < 50; i++) {
    grant('other');
    revoke('other');
    clock.turn();
    expect(admits(a)).toBe(true);
  }
});

it('a watch gets no event after its permission is revoked, even while an earlier access check is still running', () => {
  grant('other');
  revoke('other');
  clock.turn();
  revoke('many');
  do expect(admits(first)).toBe(false);
  while (clock.turn());
  expect(admits(a)).toBe(false);
});

it('a stream ends 5 s after a revocation, although other changes never pause', () => {
  revoke('b');
  const revokedMs = clock.now;
  while (end.mock.calls.length === 0 && clock.now < revokedMs + 10_000) {
    grant('other');
    revoke('other');
    clock.turn();
    clock.advance(20);
    expect(admits(b)).toBe(false);
  }
  expect(Math.floor((clock.now - revokedMs) / 1000)).toBe(5);
});

it('a stream continues if each of several permissions returns within 5 s', () => {
  revoke('a');
  finishChecks();
  clock.advance(4000);
  grant('a');
  revoke('b');
  finishChecks();
  clock.advance(4000);
  finishChecks();
  grant('b');
  finishChecks();
  clock.advance(10_000);
  finishChecks();
  expect(end).not.toHaveBeenCalled();
  expect(watchers.every(admits)).toBe(true);
});

it('a change that takes no permission to read checks no stream', () => {
  grant('new', 1);
  grant('many/inner', 1);
  revoke('new');
  grant('a', 2);
  apply({ authRoleAdd: { name: 'other' } });
  expect(clock.deferredCount).toBe(0);
  grant('a', 1);
  expect(admits(a)).toBe(false);
});

it('a change of a large role, or of another one, does not merge its ranges again', () => {
  for (let i = 0; i < 500; i++) grant(`large/${i}`);
  const mayRead = (name: string) => {
    const { key, rangeEnd } = range(name);
    return auth.checkRange({ username: 'app', revision: auth.revision }, key, rangeEnd, false) === undefined;
  };
  expect(mayRead('new')).toBe(false);
  using add = vi.spyOn(KeyRangeSet.prototype, 'add');
  apply({ authRoleAdd: { name: 'other' } });
  expect(mayRead('large/7')).toBe(true);
  grant('new');
  revoke('large/7');
  expect([mayRead('new'), mayRead('large/7')]).toEqual([true, false]);
  expect(add.mock.calls.length).toBeLessThan(20);
});

import { expect, it } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { errors } from '../../../../src/api/status.ts';
import { LoggedPasswordHasher } from '../../../../src/server/auth/logged-passwords.ts';
import type { PasswordHasher } from '../../../../src/server/auth/password-hasher.ts';

const decode = (init: object): InternalRaftRequest => InternalRaftRequest.decode(InternalRaftRequest.encode(init));

function makeHasher(): { hasher: LoggedPasswordHasher; jobs: Parameters<PasswordHasher['hash']>[2][] } {
  const jobs: Parameters<PasswordHasher['hash']>[2][] = [];
  const worker: PasswordHasher = { hash: (_, __, done) => void jobs.push(done), compare: () => {}, close: () => {} };
  return { hasher: new LoggedPasswordHasher(worker, 4), jobs };
}

it.each(['authUserAdd', 'authUserChangePassword'])(
  '%s waits for one hash, and retries if the worker is busy',
  (field) => {
    const { hasher, jobs } = makeHasher();
    const request = decode({ [field]: { name: 'u', password: 'plain' } });
    expect([hasher.hash(request), hasher.hash(request)]).toEqual(['pending', 'pending']);
    jobs.shift()?.('busy', '');
    expect(hasher.hash(request)).toBe('pending');
    jobs.shift()?.(undefined, 'hash');
    expect(hasher.hash(request)).toMatchObject({
      request: { [field]: { name: 'u', password: '', hashedPassword: 'aGFzaA==' } },
    });
    expect(jobs).toEqual([]);
  },
);

it("a password that is too long rejects its request with etcd's error", () => {
  const { hasher, jobs } = makeHasher();
  const request = decode({ authUserAdd: { name: 'u', password: 'p'.repeat(73) } });
  hasher.hash(request);
  jobs.shift()?.('too-long', '');
  expect(hasher.hash(request)).toEqual({ error: errors.noPasswordUser });
});

it.each([
  { authUserAdd: { name: 'u', hashedPassword: 'aGFzaA==' } },
  { authUserAdd: { name: 'u', password: 'unused', options: { noPassword: true } } },
  { authUserChangePassword: { name: 'u' } },
  { authRoleAdd: { name: 'r' } },
])('%j needs no hash', (init) => {
  const request = decode(init);
  expect(makeHasher().hasher.hash(request)).toEqual({ request });
});

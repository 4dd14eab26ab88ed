/**
 * Hashes the plain-text passwords in log entries of etcd 3.4, whose members each hashed them at apply time. Later
 * versions hash a password before they propose it.
 */
import type { InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import { errors } from '../../api/status.ts';
import type { LoggedPasswordResult } from './auth-store.ts';
import type { PasswordHasher } from './password-hasher.ts';

export class LoggedPasswordHasher {
  readonly #hasher: PasswordHasher;
  readonly #cost: number;
  readonly #results = new WeakMap<InternalRaftRequest, LoggedPasswordResult>();
  readonly #hashed = new WeakSet<object>();

  constructor(hasher: PasswordHasher, cost: number) {
    this.#hasher = hasher;
    this.#cost = cost;
  }

  /** Whether this is the `authUserAdd` or `authUserChangePassword` of a request that `hash` has made. */
  hasHashed(part: object): boolean {
    return this.#hashed.has(part);
  }

  /** See `AuthStore.hashLoggedPassword`. */
  hash(request: InternalRaftRequest): LoggedPasswordResult {
    const { authUserAdd: add, authUserChangePassword: change } = request;
    const { password = '', hashedPassword = '' } = add ?? change ?? {};
    if (password === '' || hashedPassword !== '' || add?.options?.noPassword === true) return { request };
    if (!this.#results.has(request)) {
      this.#results.set(request, 'pending');
      this.#hasher.hash(password, this.#cost, (failure, hash) => {
        const hashed = { password: '', hashedPassword: Buffer.from(hash, 'latin1').toString('base64') };
        const authUserAdd = add && { ...add, ...hashed };
        const authUserChangePassword = change && { ...change, ...hashed };
        this.#hashed.add(authUserAdd ?? authUserChangePassword ?? request);
        if (failure === undefined)
          this.#results.set(request, { request: { ...request, authUserAdd, authUserChangePassword } });
        else if (failure === 'too-long') this.#results.set(request, { error: errors.noPasswordUser });
        // Other failures are local and pass, so the next call tries again.
        else this.#results.delete(request);
      });
    }
    return this.#results.get(request) ?? 'pending';
  }
}

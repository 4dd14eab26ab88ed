// Tests which calls the client retries or fails over, using channels with scripted failures.
import { describe, expect, it } from 'vitest';
import * as rpc from '../../../../src/api/gen/methods.ts';
import { KV } from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { FailoverConnection } from '../../../../src/client/connection.ts';
import { EtcdError } from '../../../../src/client/errors.ts';
import { isWriteRequest, decideRecovery, needsLeader } from '../../../../src/client/failover/retry.ts';
import type { Channel } from '../../../../src/wire/channel.ts';
import { sleep } from '../../../support/wait.mjs';

const away = (unsent: boolean): RpcError =>
  new RpcError({ code: Code.Unavailable, message: 'connection error' }, { unsent });

/** Creates a connection in which each endpoint responds by calling its function in `scripts`. */
function connection(scripts: Record<string, (call: number) => unknown>): { made: FailoverConnection; calls: string[] } {
  const calls: string[] = [];
  const made = new FailoverConnection({
    endpoints: Object.keys(scripts),
    connect: (target) =>
      ({
        endpoint: target.text,
        ready: true,
        unary: (method: { path: string }) => {
          calls.push(`${target.text} ${method.path.split('/').at(-1)}`);
          const answer = scripts[target.text]?.(calls.length);
          return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
        },
        close: () => undefined,
      }) as unknown as Channel,
  });
  return { made, calls };
}

const ok = { header: undefined, kvs: [], more: false, count: 0 };
const failure = async (p: Promise<unknown>): Promise<EtcdError> => {
  try {
    await p;
  } catch (error) {
    expect(error).toBeInstanceOf(EtcdError);
    return error as EtcdError;
  }
  throw new Error('no failure');
};

describe('client failover', () => {
  it('retries a read on another member when one is unavailable', async () => {
    const { made, calls } = connection({ a: () => away(false), b: () => ok });
    await made.call(KV.range, { key: Buffer.from('k') });
    expect(calls).toEqual(['a Range', 'b Range']);
  });

  it('never retries a write that may have reached the member', async () => {
    const { made, calls } = connection({ a: () => away(false), b: () => ok });
    expect((await failure(made.call(KV.put, { key: Buffer.from('k') }))).code).toBe(Code.Unavailable);
    expect(calls).toEqual(['a Put']);
  });

  it('retries a write that was never sent', async () => {
    const { made, calls } = connection({ a: () => away(true), b: () => ok });
    await made.call(KV.put, { key: Buffer.from('k') });
    expect(calls).toEqual(['a Put', 'b Put']);
  });

  it('retries on another member when a learner rejects the call', async () => {
    const refused = new RpcError(errors.notSupportedForLearner);
    const { made, calls } = connection({ a: () => refused, b: () => ok });
    await made.call(KV.put, { key: Buffer.from('k') });
    expect(calls).toEqual(['a Put', 'b Put']);
    const alone = connection({ a: () => refused });
    expect((await failure(alone.made.call(KV.put, { key: Buffer.from('k') }))).code).toBe(
      errors.notSupportedForLearner.code,
    );
    expect(alone.calls.length).toBe(1);
  });

  it('retries a call that was rejected for an old auth revision', async () => {
    const { made, calls } = connection({ a: (n) => (n < 4 ? new RpcError(errors.authOldRevision) : ok) });
    await made.call(KV.put, { key: Buffer.from('k') });
    expect(calls.length).toBe(4);
    // Without a password, the client cannot log in, so it does not retry.
    const nobody = connection({ a: () => new RpcError(errors.userEmpty) });
    expect((await failure(nobody.made.call(KV.put, { key: Buffer.from('k') }))).reason).toBe('userEmpty');
    expect(nobody.calls.length).toBe(1);
  });

  it('reports an exceeded deadline with the connection error as its cause', async () => {
    const { made } = connection({ a: () => away(true) });
    const error = await failure(made.call(KV.range, { key: Buffer.from('k') }, { timeoutMs: 60 }));
    expect(error.message).toBe(errors.contextDeadlineExceeded.message);
    const chain = [error.cause, (error.cause as Error).cause].map((e) => (e as Error | undefined)?.message);
    expect(chain).toContain('connection error');
  });

  describe('among endpoints that are not connected yet', () => {
    /**
     * Creates a connection to slow endpoints. `come` maps each endpoint to the milliseconds that connecting takes, or
     * to undefined if connecting times out.
     */
    function dialled(
      come: Record<string, number | undefined>,
      connectTimeoutMs = 60,
    ): { made: FailoverConnection; calls: string[] } {
      const calls: string[] = [];
      const made = new FailoverConnection({
        endpoints: Object.keys(come),
        connectTimeoutMs,
        connect: (target) => {
          const channel = {
            endpoint: target.text,
            ready: false,
            connect: async () => {
              const ms = come[target.text];
              await sleep(ms ?? connectTimeoutMs);
              if (ms === undefined) throw away(true);
              channel.ready = true;
            },
            unary: () => {
              calls.push(target.text);
              return Promise.resolve(ok);
            },
            close: () => undefined,
          };
          return channel as unknown as Channel;
        },
      });
      return { made, calls };
    }

    it('does not wait for an unreachable endpoint once another has connected', async () => {
      const { made, calls } = dialled({ dead: undefined, slow: 20_000, alive: 5 }, 20_000);
      await made.call(KV.put, { key: Buffer.from('k') });
      await made.call(KV.range, { key: Buffer.from('k') });
      expect(calls).toEqual(['alive', 'alive']);
    });

    it('retries an endpoint that rejected the call instead of waiting for an unreachable one', async () => {
      const calls: string[] = [];
      const made = new FailoverConnection({
        endpoints: ['away', 'stopping', 'busy'],
        connectTimeoutMs: 20_000,
        // `reachTimeoutMs` expires before the first rejection arrives. The call must not fail as unreachable, since a
        // member that rejects a call has been reached.
        reachTimeoutMs: 0,
        connect: (target) =>
          ({
            endpoint: target.text,
            ready: target.text !== 'away',
            connect: () => new Promise(() => undefined),
            unary: () => {
              calls.push(target.text);
              return calls.length < 3 ? Promise.reject(away(true)) : Promise.resolve(ok);
            },
            close: () => undefined,
          }) as unknown as Channel,
      });
      await made.call(KV.put, { key: Buffer.from('k') });
      expect([calls.length, calls.includes('away')]).toEqual([3, false]);
    });

    it('also uses endpoints that connect later', async () => {
      const { made, calls } = dialled({ a: 1, b: 2 });
      await made.call(KV.range, { key: Buffer.from('k') });
      await sleep(20);
      for (let i = 0; i < 4; i++) await made.call(KV.range, { key: Buffer.from('k') });
      expect(new Set(calls)).toEqual(new Set(['a', 'b']));
    });

    it('fails as DeadlineExceeded and unsent if no endpoint connects in time', async () => {
      const { made } = dialled({ a: undefined, b: undefined }, 20_000);
      const error = await failure(made.call(KV.put, { key: Buffer.from('k') }, { timeoutMs: 30 }));
      expect([error.code, error.unsent, error.endpoint]).toEqual([Code.DeadlineExceeded, true, 'a,b']);
    });

    it('keeps retrying until the deadline while all endpoints are unreachable', async () => {
      const { made } = dialled({ a: undefined, b: undefined }, 10);
      const error = await failure(made.call(KV.put, { key: Buffer.from('k') }, { timeoutMs: 300 }));
      expect(error.message).toBe(errors.contextDeadlineExceeded.message);
      expect((error.cause as Error).cause).toMatchObject({ message: 'connection error' });
    });
  });

  it('isWriteRequest detects writes, also in nested transactions', () => {
    expect(isWriteRequest(KV.put, {})).toBe(true);
    expect(isWriteRequest(KV.range, {})).toBe(false);
    expect(isWriteRequest(KV.txn, { success: [{ requestRange: {} }] })).toBe(false);
    expect(isWriteRequest(KV.txn, { success: [{ requestTxn: { failure: [{ requestPut: {} }] } }] })).toBe(true);
  });
});

it('isWriteRequest treats every RPC as a write except the known read-only ones', () => {
  const reads = new Set([
    'Range',
    'RangeStream',
    'LeaseKeepAlive',
    'LeaseTimeToLive',
    'LeaseLeases',
    'MemberList',
    'Status',
    'Hash',
    'HashKV',
  ]);
  for (const name of [
    'Snapshot',
    'AuthStatus',
    'Authenticate',
    'UserGet',
    'UserList',
    'RoleGet',
    'RoleList',
    'Leader',
    'Watch',
  ])
    reads.add(name);
  const services = [rpc.KV, rpc.Lease, rpc.Cluster, rpc.Maintenance, rpc.Auth, rpc.Lock, rpc.Election, rpc.Watch];
  const methods = services.flatMap(
    (service) => Object.values(service) as { readonly name: string; readonly path: string }[],
  );
  expect(
    methods.filter((m) => m.name !== 'Txn' && isWriteRequest(m as never, {}) === reads.has(m.name)).map((m) => m.path),
  ).toEqual([]);
  expect(methods.length).toBeGreaterThan(40);
});

it('decideRecovery retries a call only when that is safe', () => {
  const again = (error: unknown, write: boolean, endpoints: number): boolean =>
    decideRecovery(error, write ? 'write' : 'read', endpoints) === 'retry';
  expect([again(away(false), false, 1), again(away(false), true, 1), again(away(true), true, 1)]).toEqual([
    true,
    false,
    true,
  ]);
  const learner = new RpcError(errors.notSupportedForLearner);
  expect([again(learner, true, 2), again(learner, true, 1)]).toEqual([true, false]);
  expect([
    again(new RpcError(errors.permissionDenied, { unsent: true }), false, 2),
    again(new Error('x'), false, 2),
  ]).toEqual([false, false]);
});

it.each([
  ['invalidAuthToken', 'login login login login'],
  ['authOldRevision', 'login login login login'],
  ['userEmpty', 'login login login login'],
  ['timeout', 'fail retry retry retry'],
  ['noLeader', 'fail retry retry retry'],
  ['contextDeadlineExceeded', 'fail fail retry retry'],
  ['requestTooManyRequests', 'fail fail retry retry'],
  ['contextCanceled', 'fail fail fail retry'],
  ['permissionDenied', 'fail fail fail fail'],
  ['authFailed', 'fail fail fail fail'],
] as const)('decideRecovery treats %s alike from a member and from etcd’s proxy', (name, expected) => {
  for (const status of [errors[name], { ...errors[name], code: Code.Unknown }]) {
    const operations = ['write', 'read', 'task', 'stream'] as const;
    expect(operations.map((operation) => decideRecovery(new RpcError(status), operation)).join(' ')).toBe(expected);
  }
});

it('needsLeader excludes serializable reads', () => {
  const stale = { requestRange: { serializable: true } };
  expect(needsLeader(KV.range, {})).toBe(true);
  expect(needsLeader(KV.range, stale.requestRange)).toBe(false);
  expect(needsLeader(KV.txn, { success: [stale] })).toBe(false);
  expect(needsLeader(KV.txn, { success: [stale], failure: [{ requestPut: {} }] })).toBe(true);
});

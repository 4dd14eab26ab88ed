// Tests that the console responds promptly when the cluster has no leader or has lost members.
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { describe, expect, it } from 'vitest';
import { Code, RpcError } from '../../../src/api/status.ts';
import type { Client } from '../../../src/client/client.ts';
import type { ClusterAccess } from '../../../src/console/access.ts';
import { BatchRunScheduler } from '../../../src/console/batch-runs.ts';
import { DownloadTickets } from '../../../src/console/downloads.ts';
import { handleApplyBatch } from '../../../src/console/methods/batch.ts';
import { handleListLeases, handleListLocks } from '../../../src/console/methods/leases.ts';
import type { ConsoleRequest } from '../../../src/console/methods/request.ts';
import { detectClusterProblem } from '../../../src/console/methods/cluster-health.ts';
import { handleAdminOperation } from '../../../src/console/methods/operations.ts';
import { resolveUserPermissions } from '../../../src/console/methods/permissions.ts';
import { handleListUsers } from '../../../src/console/methods/users.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { readRangeWithStaleFallback } from '../../../src/console/reads.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { withReason } from '../../support/error-reason.ts';

it('permission checks and reads fall back instead of hanging when there is no leader', async () => {
  const client = {
    endpoints: ['a:1', 'b:1'],
    call: (_method: object, { serializable }: { readonly serializable?: boolean }) =>
      serializable === true ? Promise.resolve('what one member has') : new Promise(() => undefined),
    status: () => Promise.resolve({ leader: 0n }),
  } as unknown as Client;
  const access = { user: '', client, member: () => client } as unknown as ClusterAccess;
  expect(await resolveUserPermissions(access, new AbortController().signal)).toMatchObject({
    unsure: true,
    needsLogin: false,
  });
  expect(await readRangeWithStaleFallback(access, {})).toBe('what one member has');
});

it.each(['users', 'leases', 'locks'] as const)('listing %s fails immediately when there is no leader', async (list) => {
  const client = {
    endpoints: ['a:1'],
    call: () => new Promise(() => undefined),
    leases: () => new Promise(() => undefined),
    status: () => Promise.resolve({ leader: 0n }),
  } as unknown as Client;
  const access = { user: '', client, member: () => client } as unknown as ClusterAccess;
  const question = { access, params: {}, signal: new AbortController().signal } as unknown as ConsoleRequest<never>;
  await expect(
    { users: handleListUsers, leases: handleListLeases, locks: handleListLocks }[list](question),
  ).rejects.toThrow('no leader');
});

it('removing a member is refused with advice when there is no leader', async () => {
  const client = { endpoints: ['a:1'], call: () => new Promise(() => undefined), status: async () => ({ leader: 0n }) };
  const request = {
    access: { client, member: () => client },
    params: { what: 'remove-member', member: '1', force: true },
  };
  await expect(handleAdminOperation(request as never)).rejects.toThrow(
    /^nothing was done: the cluster has no leader.*Start the members that are down/,
  );
});

describe('a partitioned member', () => {
  const current = { members: [] };
  /** @param members  maps each endpoint to whether its member has a leader, or to undefined if it does not respond */
  const accessTo = (members: ReadonlyMap<string, boolean | undefined>): ClusterAccess => {
    const late = (): Promise<never> => Promise.reject(new RpcError({ code: Code.DeadlineExceeded, message: 'late' }));
    const clientOf = (endpoints: readonly string[]) => ({
      endpoints,
      call(_method: object, { serializable }: { readonly serializable?: boolean }) {
        if (this.endpoints.every((endpoint) => members.get(endpoint))) return Promise.resolve(current);
        return serializable === true ? Promise.resolve('old') : late();
      },
      status() {
        const answers = this.endpoints.map((endpoint) => members.get(endpoint)).filter((leads) => leads !== undefined);
        return answers.length === 0
          ? late()
          : Promise.resolve({ leader: answers.includes(true) ? 1n : 0n, errors: [] });
      },
    });
    const client = clientOf([...members.keys()]);
    const use = (endpoints: readonly string[]): void => void (client.endpoints = endpoints);
    return { client, use, member: clientOf, network: { endpoints: client.endpoints } } as unknown as ClusterAccess;
  };
  const look = (access: ClusterAccess): ReturnType<typeof detectClusterProblem> =>
    detectClusterProblem(access, new AbortController().signal);

  it("is dropped from the console's endpoints until it has a leader again", async () => {
    const members = new Map([
      ['a:1', false],
      ['b:1', true],
    ]);
    const access = accessTo(members);
    expect(await readRangeWithStaleFallback(access, {})).toBe(current);
    expect(access.client.endpoints).toEqual(['b:1']);
    members.set('a:1', true);
    expect(await look(access)).toBeUndefined();
    expect(access.client.endpoints).toEqual(['b:1', 'a:1']);
  });

  it.each([
    ['has a leader again', true, ['b:1', 'a:1']],
    ['is the only one that answers', false, ['a:1']],
  ])('is used again when the others are unreachable and it %s', async (_, leads, endpoints) => {
    const members = new Map<string, boolean | undefined>([
      ['a:1', false],
      ['b:1', true],
    ]);
    const access = accessTo(members);
    await look(access);
    expect(access.client.endpoints).toEqual(['b:1']);
    members.set('b:1', undefined).set('a:1', leads);
    expect(await look(access)).toEqual(leads ? undefined : { kind: 'no-leader' });
    expect(access.client.endpoints).toEqual(endpoints);
    members.set('b:1', true).set('a:1', true);
    expect(await look(access)).toBeUndefined();
    expect([...access.client.endpoints].sort()).toEqual(['a:1', 'b:1']);
  });
});

it('an export without a leader is refused before it begins if a key has a lease', async () => {
  const kvOf = (key: string, lease: bigint): object => ({
    key: new TextEncoder().encode(key),
    value: new Uint8Array(),
    lease,
  });
  const accessTo = (kvs: readonly object[]): ClusterAccess => {
    const client = {
      endpoints: ['a:1'],
      call(
        _method: object,
        { serializable, keysOnly }: { readonly serializable?: boolean; readonly keysOnly?: boolean },
      ) {
        if (serializable !== true) return new Promise(() => undefined);
        // Like etcd 3.7, omit leases from a keys-only response.
        const found = keysOnly === true ? kvs.map((kv) => ({ ...kv, lease: 0n })) : kvs;
        return Promise.resolve({ kvs: found, more: false, count: kvs.length });
      },
      status: () => Promise.resolve({ leader: 0n }),
    } as unknown as Client;
    return { user: '', client, member: () => client } as unknown as ClusterAccess;
  };
  const add = (kvs: readonly object[]): Promise<string> =>
    new DownloadTickets(new RealClock()).add(
      accessTo(kvs),
      { what: 'export', ranges: [{ start: 'a' }] },
      new AbortController().signal,
    );
  await expect(add([kvOf('a/1', 0n), kvOf('a/2', 7n)])).rejects.toThrow('no leader');
  expect(await add([kvOf('a/1', 0n)])).toMatch(/^\/download\//);
});

it('an undo fails without quorum instead of relying on a stale read', async () => {
  const kv = {
    key: new Uint8Array([97]),
    value: new Uint8Array(),
    lease: 0n,
    modRevision: 5,
    createRevision: 5,
    version: 1,
  };
  const call = (
    _method: object,
    { revision, serializable }: { readonly revision?: number; readonly serializable?: boolean },
  ) => {
    if (revision === 5 || serializable === true)
      return Promise.resolve({ kvs: [kv], more: false, count: 1, header: { revision: 5 } });
    return Promise.reject(new RpcError({ code: Code.Unavailable, message: 'no quorum' }));
  };
  const client = { endpoints: ['a:1'], call, status: () => Promise.resolve({ leader: 1n }) } as unknown as Client;
  const access = { user: '', client, member: () => client } as unknown as ClusterAccess;
  const lines: object[] = [];
  const question = {
    access,
    params: { batch: { what: 'delete', ranges: [{ start: '' }] }, revision: 5, back: true },
    signal: new AbortController().signal,
    clock: new RealClock(),
    runs: new BatchRunScheduler(),
    checkCluster: () => Promise.resolve(),
    send: (line: object) => Promise.resolve(void lines.push(line)),
  } as unknown as ConsoleRequest<'carryOut'>;
  await expect(handleApplyBatch(question)).rejects.toThrow('no quorum');
  expect(lines).toEqual([]);
});

it('Status of a member that refuses connections fails before the timeout', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  const url = `http://127.0.0.1:${port}`;
  const access = new NetworkClusterAccess({ endpoints: [url], connect: connectHttp2 });
  try {
    // If the call waited for its timeout, it would fail with a deadline error instead.
    await expect(access.member([url]).status({ timeoutMs: 5_000 })).rejects.toThrow(withReason('unreachable'));
  } finally {
    access.close();
  }
});

describe('console failover to advertised client URLs', () => {
  const given = 'given:1';
  /** @param clusters  maps each address to the id of the cluster that responds there */
  const accessTo = (clusters: ReadonlyMap<string, bigint>, clientURLs: readonly string[]): ClusterAccess => {
    const clientOf = (endpoints: readonly string[]) => ({
      endpoints,
      status() {
        const clusterId = this.endpoints.map((endpoint) => clusters.get(endpoint)).find((id) => id !== undefined);
        if (clusterId === undefined)
          return Promise.reject(new RpcError({ code: Code.Unavailable, message: 'refused' }));
        return Promise.resolve({ header: { clusterId }, leader: 1n, errors: [] });
      },
      call: () => Promise.resolve({ members: clientURLs.map((url, i) => ({ ID: BigInt(i + 1), clientURLs: [url] })) }),
    });
    const client = clientOf([given]);
    const use = (endpoints: readonly string[]): void => void (client.endpoints = endpoints);
    return {
      client,
      use,
      member: clientOf,
      network: { endpoints: [given] },
      detours: new Map(),
    } as unknown as ClusterAccess;
  };
  const look = (access: ClusterAccess): ReturnType<typeof detectClusterProblem> =>
    detectClusterProblem(access, new AbortController().signal);

  it('skips a URL that leads to a different cluster', async () => {
    const clusters = new Map([
      [given, 1n],
      ['other:1', 1n],
      ['localhost:1', 2n],
    ]);
    const access = accessTo(clusters, ['localhost:1', 'other:1']);
    await look(access);
    clusters.delete(given);
    expect(await look(access)).toBeUndefined();
    expect(access.client.endpoints).toEqual([given, 'other:1']);
    // The configured address comes back, but now belongs to another cluster.
    clusters.set(given, 2n);
    await look(access);
    expect(access.client.endpoints).toEqual([given]);
  });

  it('is disabled for a single-member cluster, whose id may not be unique', async () => {
    const clusters = new Map([
      [given, 1n],
      ['localhost:1', 1n],
    ]);
    const access = accessTo(clusters, ['localhost:1']);
    await look(access);
    clusters.delete(given);
    expect(await look(access)).toMatchObject({ kind: 'silent' });
    expect(access.client.endpoints).toEqual([given]);
  });
});

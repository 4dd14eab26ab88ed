// Tests the cluster health assessment with members that are healthy, partitioned or down, require a login, or advertise
// unreachable URLs.
import { afterEach, describe, expect, it } from 'vitest';
import { clusterHealth, rpc } from '../../../src/client/index.ts';
import { type ClusterOptions, lastingLeader, type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { unreachableEndpoint } from '../../support/unreachable-endpoint.ts';
import { referenceProgram } from '../../support/member.ts';

const started: ProcessCluster[] = [];
afterEach(async () => {
  for (const c of started.splice(0)) await c.remove();
});
async function cluster(options: ClusterOptions): Promise<ProcessCluster> {
  const c = await ProcessCluster.start(options);
  started.push(c);
  return c;
}
const three = (kind: ServerKind): { kinds: ServerKind[] } => ({ kinds: [kind, kind, kind] });

interface Seen {
  readonly faultTolerance: number;
  readonly members: readonly string[];
}
async function seen(endpoints: readonly string[], more: object = {}): Promise<Seen> {
  const { members, faultTolerance } = await clusterHealth({ endpoints, ...more });
  return { faultTolerance, members: members.map((m) => `${m.name} ${m.presence}`).sort() };
}
const allServe = { faultTolerance: 1, members: ['m0 serves', 'm1 serves', 'm2 serves'] };

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

describe.each(kinds)('clusterHealth with three %s members', { timeout: 120_000 }, (kind) => {
  it('distinguishes a stopped member from a partitioned one', async () => {
    const c = await cluster({ ...three(kind), network: true });
    const { endpoint } = c.member(0);
    await expect.poll(() => seen([endpoint])).toEqual(allServe);
    for (const other of ['m0', 'm1']) {
      c.net?.cut('m2', other);
      c.net?.cut(other, 'm2');
    }
    // Take both facts from one check: if m2 was the leader, the election of a new one may begin just after it.
    await expect
      .poll(() => seen([endpoint]))
      .toEqual({ faultTolerance: 0, members: ['m0 serves', 'm1 serves', 'm2 cut-off'] });
    c.net?.heal();
    await expect.poll(() => seen([endpoint])).toEqual(allServe);
  });

  it('counts members with unreachable client URLs as up until they are stopped', async () => {
    const c = await cluster({ ...three(kind), args: ['--advertise-client-urls', `http://${unreachableEndpoint}`] });
    const { endpoint } = c.member(0);
    await expect
      .poll(() => seen([endpoint]))
      .toEqual({ faultTolerance: 1, members: ['m0 serves', 'm1 unreachable', 'm2 unreachable'] });
    await c.member(2).stop('SIGKILL');
    await expect
      .poll(() => seen([endpoint]))
      .toEqual({ faultTolerance: 0, members: ['m0 serves', 'm1 unreachable', 'm2 gone'] });
  });

  it('counts members that require auth as up, with or without a login', async () => {
    const c = await cluster({ ...three(kind), args: ['--bcrypt-cost=4', lastingLeader] });
    const client = c.client(c.member(0));
    const { members } = await client.call(rpc.Cluster.memberList, {});
    await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
    await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(rpc.Auth.authEnable, {});
    const endpoints = c.members.map((m) => m.endpoint);
    const { members: found } = await clusterHealth({ endpoints }, { members });
    expect(found.map((m) => [m.mayLive, m.takesPart])).toEqual([
      [true, true],
      [true, true],
      [true, true],
    ]);
    expect(await seen(endpoints, { username: 'root', password: () => 'secret' })).toEqual(allServe);
    // The check must also work with a cached token that the server no longer accepts.
    const tokens = { load: () => 'stale.1', save: () => undefined };
    expect(await seen(endpoints, { username: 'root', password: 'secret', tokens })).toEqual(allServe);
  });
});

// Tests that all members of a new cluster compute the same initial entries, and how a joining member queries its peers.
import { describe, expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { bootstrap, type BootstrapResult } from '../../../../src/server/bootstrap/bootstrap.ts';
import type { BootstrapOptions } from '../../../../src/server/bootstrap/bootstrap-options.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import {
  checkInitialCluster,
  computeNewClusterState,
  type NewClusterState,
} from '../../../../src/server/bootstrap/new-cluster.ts';
import { PeerUrlComparer } from '../../../../src/server/bootstrap/url-comparer.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';
import { computeClusterId, computeMemberId } from '../../../../src/server/membership/ids.ts';
import { decodeMember, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import type { RemoteClusterSource } from '../../../../src/server/membership/remote-cluster.ts';
import { openAt } from '../offline/harness.ts';
import { clock, configFromArgs } from './harness.ts';

const urls = new PeerUrlComparer(clock, undefined);
const names = ['a', 'b', 'c'] as const;
const urlOf = (name: string): string => `http://10.0.0.${names.indexOf(name as 'a') + 1}:2380`;
const initialCluster = `--initial-cluster=${names.map((name) => `${name}=${urlOf(name)}`).join(',')}`;
const configFor = (name: string, ...args: readonly string[]): ServerConfig =>
  configFromArgs([`--name=${name}`, initialCluster, `--initial-advertise-peer-urls=${urlOf(name)}`, ...args]);

it('computeNewClusterState commits one ConfChange per member, sorted by ID', async () => {
  const all: NewClusterState[] = [];
  for (const name of names)
    all.push(await computeNewClusterState({ config: configFor(name), urls } as BootstrapOptions));
  const ids = names.map((name) => computeMemberId({ peerUrls: [urlOf(name)], clusterToken: 'etcd-cluster' }));
  const sorted = [...ids].sort((x, y) => (x < y ? -1 : 1));
  expect(all.map((f) => f.memberId)).toEqual(ids);
  for (const { clusterId: found, entries, hardState } of all) {
    expect([found, hardState]).toEqual([computeClusterId(sorted), { term: 1, vote: 0n, commit: 3 }]);
    expect(entries.map((e) => [e.Index, e.Term, e.Type])).toEqual([
      [1, 1, 1],
      [2, 1, 1],
      [3, 1, 1],
    ]);
    const changes = entries.map((e) => ConfChangeCodec.decode(e.Data));
    expect(changes.map((change) => [change.type, change.nodeId])).toEqual(sorted.map((id) => [0, id]));
    expect(changes.map((change) => decodeMember(change.context))).toEqual(
      sorted.map((id) => {
        const name = names[ids.indexOf(id)] as string;
        return { id, name, peerUrls: [urlOf(name)], clientUrls: [], isLearner: false };
      }),
    );
  }
});

it('checkInitialCluster allows a different advertised peer URL with SRV discovery', async () => {
  const config = { ...configFor('a'), initialAdvertisePeerUrls: ['http://other:1'] };
  await expect(checkInitialCluster(config, urls)).rejects.toThrow('missing from --initial-advertise-peer-urls');
  await checkInitialCluster({ ...config, discovery: { kind: 'srv', domain: 'd', serviceName: '' } }, urls);
});

describe('a member joining an existing cluster', () => {
  const memberOf = (name: string, id: bigint): ClusterMember => ({
    id,
    name,
    peerUrls: [urlOf(name)],
    clientUrls: [],
    isLearner: false,
  });
  const members = [memberOf('a', 0xan), memberOf('b', 0xbn), memberOf('c', 0xcn)];

  async function join(
    remote: Partial<RemoteClusterSource> | undefined,
    disk = new MemoryDisk(clock),
  ): Promise<BootstrapResult> {
    const paths = resolveDataDirPaths({ dataDir: 'data', walDir: '' });
    disk.mkdir(paths.snapDir, 0o700);
    const backend = openAt(disk, paths.backendDir);
    try {
      const started = await bootstrap({
        config: configFor('c', '--initial-cluster-state=existing'),
        serverVersion: '3.7.1',
        disk,
        clock,
        log: silentLog,
        paths,
        backend,
        walObserver: { synced: () => undefined, wrote: () => undefined },
        onDiskError: () => undefined,
        urls,
        remote:
          remote === undefined
            ? undefined
            : {
                members: () => Promise.resolve({ clusterId: 0x99n, members }),
                version: () => Promise.resolve({ server: '3.7.1', cluster: '3.7.0' }),
                downgradeEnabled: () => Promise.resolve(false),
                ...remote,
              },
        installDatabase: () => Promise.reject(new Error('not here')),
      });
      await started.wal.close();
      return started;
    } finally {
      backend.abandon();
    }
  }

  it('does not inherit the removal of the member whose log and store were deleted', async () => {
    const disk = new MemoryDisk(clock);
    disk.mkdir('data/member', 0o700);
    const markers = new Markers(disk, 'data/member', silentLog);
    markers.write('removed', new Set([0n]));
    await join({}, disk);
    expect(markers.has('removed')).toBe(false);
  });

  it('fails unless a peer returns a matching member list', async () => {
    const unknown =
      'cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs';
    await expect(join(undefined)).rejects.toThrow(unknown);
    await expect(join({ members: () => Promise.resolve(undefined) })).rejects.toThrow(unknown);
    await expect(
      join({ members: () => Promise.resolve({ clusterId: 1n, members: members.slice(1) }) }),
    ).rejects.toThrow('member count is unequal');
    const { memberId: own, remotes, raftInitial } = await join({});
    expect([own, remotes.map((m) => m.id), raftInitial.entries]).toEqual([0xcn, [0xan, 0xbn], []]);
  });

  it('checks version compatibility only against peers that report a cluster version', async () => {
    const versions =
      (...clusters: readonly (string | undefined)[]): RemoteClusterSource['version'] =>
      ([url]) => {
        const cluster = clusters[url === urlOf('a') ? 0 : 1];
        return Promise.resolve(cluster === undefined ? undefined : { server: '3.7.1', cluster });
      };
    for (const known of [versions('3.7.0', undefined), versions('not_decided', '3.7.0')])
      expect(await join({ version: known })).toMatchObject({ memberId: 0xcn });
    const refused = 'incompatible with current running cluster';
    for (const unknown of [versions(undefined, 'not_decided'), versions('3.7.0', '3.8.0'), versions('3.5.0', '3.7.0')])
      await expect(join({ version: unknown })).rejects.toThrow(refused);
  });

  it.each([
    ['3.7.0', 1000],
    ['3.8.0', 7000],
  ])('queries the downgrade status of a %s cluster with a timeout of %i ms', async (cluster, expected) => {
    const asked: unknown[] = [];
    await join({
      version: () => Promise.resolve({ server: '3.7.1', cluster }),
      downgradeEnabled: ([url], timeoutMs) => {
        asked.push([url, timeoutMs]);
        return Promise.resolve(cluster === '3.8.0');
      },
    });
    expect(asked).toEqual([
      [urlOf('a'), expected],
      [urlOf('b'), expected],
    ]);
  });
});

// Tests how a member without data joins an existing cluster, and validates its configuration against that cluster.
import type { RemoteClusterSource } from '../../../../src/server/membership/remote-cluster.ts';
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { bootstrap, type BootstrapResult } from '../../../../src/server/bootstrap/bootstrap.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { type HostResolver, PeerUrlComparer } from '../../../../src/server/bootstrap/url-comparer.ts';
import {
  computeClusterId as makeClusterId,
  formatIdAsHex,
  computeMemberId as makeMemberId,
} from '../../../../src/server/membership/ids.ts';
import { openAt } from '../offline/harness.ts';
import { clock, configFromArgs } from './harness.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';
import { withReason } from '../../../support/error-reason.ts';

const a: ClusterMember = {
  id: 0xan,
  name: 'a',
  peerUrls: ['http://10.0.0.1:2380'],
  clientUrls: ['http://10.0.0.1:2379'],
  isLearner: false,
};
const b: ClusterMember = { id: 0xbn, name: '', peerUrls: ['http://10.0.0.2:2380'], clientUrls: [], isLearner: false };

interface There {
  readonly members?: readonly ClusterMember[];
  readonly cluster?: string;
  readonly downgrading?: boolean;
  readonly clusterId?: bigint;
  /** Whether the cluster has ever had a leader. A cluster that was just restored from a backup has not. */
  readonly hasBegun?: boolean;
  /** The number of initial member list requests that get no response. */
  readonly silent?: number;
  /** Collects the peer URLs that were asked for the member list. */
  readonly asked?: string[][];
  /** The peer URLs that are unreachable. */
  readonly gone?: readonly string[];
  /** Set to false to simulate existing members that have no leader. */
  readonly serves?: boolean;
}

/** Bootstraps member b against the cluster that `there` describes. */
async function join(there: There = {}, args: readonly string[] = [], resolve?: HostResolver): Promise<BootstrapResult> {
  const disk = new MemoryDisk(clock);
  const paths = resolveDataDirPaths({ dataDir: 'data', walDir: '' });
  disk.mkdir(paths.snapDir, 0o700);
  let asked = 0;
  const remote: RemoteClusterSource = {
    members: (urls) => {
      if (asked++ < (there.silent ?? 0) || urls.every((url) => there.gone?.includes(url) === true))
        return Promise.resolve(undefined);
      there.asked?.push([...urls]);
      return Promise.resolve({ clusterId: there.clusterId ?? 0xccn, members: there.members ?? [a, b] });
    },
    version: () => Promise.resolve({ server: '3.7.1', cluster: there.cluster ?? '3.7.0' }),
    downgradeEnabled: () => Promise.resolve(there.downgrading ?? false),
    hasBegun: () => Promise.resolve(there.hasBegun ?? false),
    serves: (_id, [url]) => Promise.resolve(there.serves === false ? undefined : url),
  };
  const config = configFromArgs([
    '--name=b',
    '--initial-cluster-state=existing',
    '--initial-cluster=a=http://10.0.0.1:2380,b=http://10.0.0.2:2380',
    '--initial-advertise-peer-urls=http://10.0.0.2:2380',
    ...args,
  ]);
  const backend = openAt(disk, paths.backendDir);
  try {
    const started = await bootstrap({
      config,
      serverVersion: '3.7.1',
      disk,
      clock,
      log: silentLog,
      paths,
      backend,
      walObserver: { synced: () => undefined, wrote: () => undefined },
      onDiskError: () => undefined,
      urls: new PeerUrlComparer(clock, resolve),
      remote,
      installDatabase: () => Promise.reject(new Error('not here')),
    });
    await started.wal.close();
    return started;
  } finally {
    backend.abandon();
  }
}

const started = { ...b, name: 'b', clientUrls: ['http://10.0.0.2:2379'] };

describe('a member joining an existing cluster', () => {
  it('gets its member ID and cluster ID from the cluster', async () => {
    expect(await join()).toMatchObject({ memberId: 0xbn, clusterId: 0xccn });
  });

  it('does not need to repeat its peer URLs in --initial-advertise-peer-urls', async () => {
    expect(await join({}, ['--initial-advertise-peer-urls=http://localhost:2380'])).toMatchObject({ memberId: 0xbn });
  });

  it('is rejected if it has no data but the cluster lists it as started', async () => {
    await expect(join({ members: [a, started], gone: started.peerUrls })).rejects.toThrow(
      withReason(
        'memberDataMissing',
        'member b has already been bootstrapped',
        'etcdctl member remove b; etcdctl member add b --peer-urls=http://10.0.0.2:2380',
      ),
    );
    // A named member may join if the cluster was restored from a backup and has never started.
    expect(await join({ members: [a, { ...b, name: 'b' }] })).toMatchObject({ memberId: 0xbn });
  });

  it('is advised to use cluster rescue, not member remove, if there is no leader', async () => {
    const refused = join({ members: [a, started], gone: started.peerUrls, serves: false });
    await expect(refused).rejects.toThrow(
      withReason('memberDataMissingWithoutLeader', 'has already been bootstrapped', 'tsetcd cluster rescue'),
    );
    await expect(refused).rejects.not.toThrow('member remove');
  });

  it('is rejected without member remove advice if it is already running elsewhere', async () => {
    const refused = join({ members: [a, started] });
    await expect(refused).rejects.toThrow(withReason('memberRunningElsewhere', 'member b', 'http://10.0.0.2:2380'));
    await expect(refused).rejects.not.toThrow('member remove');
  });

  it('is rejected while the cluster is downgrading from its version', async () => {
    await expect(join({ downgrading: true })).rejects.toThrow('incompatible with current running cluster');
    await expect(join({ cluster: '3.8.0' })).rejects.toThrow('incompatible with current running cluster');
    expect(await join({ downgrading: true, cluster: '3.8.0' })).toMatchObject({ memberId: 0xbn });
  });

  it('is rejected if the cluster version is older than 3.6', async () => {
    for (const cluster of ['3.4.0', '3.5.0'])
      await expect(join({ cluster })).rejects.toThrow(
        withReason(
          'clusterVersionIncompatible',
          'incompatible with current running cluster',
          cluster.slice(0, 3),
          '3.7',
        ),
      );
    expect(await join({ cluster: '3.6.0' })).toMatchObject({ memberId: 0xbn });
  });

  it('is rejected if the cluster has more learners than --max-learners', async () => {
    const learners = [a, { ...b, isLearner: true }];
    expect(await join({ members: learners })).toMatchObject({ memberId: 0xbn });
    await expect(join({ members: learners }, ['--max-learners=0'])).rejects.toThrow(
      'too many learner members in cluster',
    );
  });
});

describe('a member of a new cluster', () => {
  const own = makeMemberId({ peerUrls: b.peerUrls, clusterToken: 'etcd-cluster' });
  const known = { ...b, id: own };
  const isNew = '--initial-cluster-state=new';

  it('is rejected if it has no data but its peers list it as started', async () => {
    const asked: string[][] = [];
    const lost = { ...known, clientUrls: started.clientUrls };
    await expect(join({ members: [a, lost], gone: lost.peerUrls, asked }, [isNew])).rejects.toThrow(
      withReason('memberDataMissing', `member ${formatIdAsHex(own)} has already been bootstrapped`),
    );
    expect(asked).toEqual([['http://10.0.0.1:2380']]);
  });

  it('is rejected as already bootstrapped even if its peers respond late', async () => {
    const members = [
      { ...a, id: makeMemberId({ peerUrls: a.peerUrls, clusterToken: 'etcd-cluster' }) },
      { ...known, clientUrls: a.clientUrls },
    ];
    const clusterId = makeClusterId(members.map((m) => m.id).sort((x, y) => (x < y ? -1 : 1)));
    await expect(join({ members, clusterId, hasBegun: true, silent: 1, gone: b.peerUrls }, [isNew])).rejects.toThrow(
      'has already been bootstrapped',
    );
  });

  it('is advised to use --initial-cluster-state=existing if it was added to a running cluster', async () => {
    await expect(join({ members: [a, b] }, [isNew])).rejects.toThrow(
      withReason('memberAddedToRunningCluster', ' b:', '--initial-cluster-state=existing'),
    );
  });

  it('starts if its peers do not list it as started, or if it has no peers', async () => {
    for (const members of [[a, known], [a]])
      expect(await join({ members }, [isNew])).toMatchObject({ memberId: own, remotes: [] });
    const asked: string[][] = [];
    expect(await join({ asked }, [isNew, '--initial-cluster=b=http://10.0.0.2:2380'])).toMatchObject({ memberId: own });
    expect(asked).toEqual([]);
  });

  it('starts with an empty log if its peers have already bootstrapped the cluster', async () => {
    const members = [{ ...a, id: makeMemberId({ peerUrls: a.peerUrls, clusterToken: 'etcd-cluster' }) }, known];
    const clusterId = makeClusterId(members.map((m) => m.id).sort((x, y) => (x < y ? -1 : 1)));
    const begun = (there: There = {}) => join({ members, clusterId, hasBegun: true, ...there }, [isNew]);
    expect(await begun()).toMatchObject({
      memberId: own,
      clusterId,
      remotes: [members[0]],
      raftInitial: { entries: [] },
    });
    for (const there of [{ hasBegun: false }, { clusterId: 0xccn }, { members: [a] }])
      expect((await begun(there)).raftInitial.entries).toHaveLength(2);
  });
});

describe('host names in peer URLs', () => {
  const names = new Map([
    ['one.example', '10.0.0.1'],
    ['two.example', '10.0.0.2'],
  ]);
  const asked: string[] = [];
  const resolve: HostResolver = (host) => {
    asked.push(host);
    return Promise.resolve(names.get(host));
  };

  it('are resolved to addresses when compared with the cluster’s member list', async () => {
    const list = '--initial-cluster=a=http://one.example:2380,b=http://two.example:2380';
    expect(await join({}, [list], resolve)).toMatchObject({ memberId: 0xbn });
    // As in etcd, --initial-cluster is validated against the cluster's member list, not against the URLs that this
    // member advertises.
    await expect(join({}, [list.replaceAll(':2380', ':2381')], resolve)).rejects.toThrow('error validating peerURLs');
    await expect(
      join({}, ['--initial-cluster=a=http://two.example:2380,b=http://10.0.0.2:2380'], resolve),
    ).rejects.toThrow('unmatched member while checking PeerURLs');
  });

  it('are not resolved if the URLs are identical or the host is localhost', async () => {
    asked.length = 0;
    const members = [{ ...a, peerUrls: ['http://gone.example:2380'] }, b];
    expect(
      await join({ members }, ['--initial-cluster=a=http://gone.example:2380,b=http://10.0.0.2:2380'], resolve),
    ).toMatchObject({
      memberId: 0xbn,
    });
    await expect(
      join({}, ['--initial-cluster=a=http://10.0.0.1:2380,b=http://localhost:2380'], resolve),
    ).rejects.toThrow('error validating peerURLs');
    expect(asked).toEqual([]);
  });
});

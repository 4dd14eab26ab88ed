/** Lets real etcd releases write data directories as years of use would, and upgrades them as etcd prescribes. */
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { referenceBin } from '../../../support/member.ts';
import { type AgedCluster, base64, type Json, peerUrl, type Release, rootPassword } from './aged-cluster.ts';
import { passwords } from './observe.ts';

export interface History {
  /** The release that ran last. */
  readonly release: Release;
  /** The members that have a data directory in the end. */
  readonly names: readonly string[];
  /** Leaves all of them running, or stopped. */
  live(cluster: AgedCluster): Promise<void>;
}

const snapshotEvery = (entries: number): string[] => [`--snapshot-count=${entries}`];
const joining = ['--initial-cluster-state=existing'];
/** Without this, a change waits until all members have been connected for 5 s. */
const lax = ['--strict-reconfig-check=false'];

export const histories: Readonly<Record<string, History>> = {
  '3.4-snapshot': {
    release: '3.4',
    names: ['a'],
    async live(cluster) {
      await bootstrap(cluster, ['a'], '3.4', ['--enable-v2', ...snapshotEvery(20)]);
      await putV2Key(cluster, 'in-snapshot');
      await writeKeys(cluster);
      await addUsers(cluster);
      const call = await cluster.asRoot('a');
      await putV2Key(cluster, 'in-log');
      // Compacting at a deletion removes the newest row.
      const { header } = await call('kv/deleterange', { key: base64('key/2') });
      await call('kv/compaction', { revision: header.revision, physical: true });
      // None of these advances the consistent index.
      await call('lease/grant', { ID: '9', TTL: '90000' });
      await probeHealth(cluster);
      await call('maintenance/alarm', { action: 'ACTIVATE', memberID: '1234', alarm: 'NOSPACE' });
    },
  },
  '3.4-crashed': {
    release: '3.4',
    names: ['a'],
    async live(cluster) {
      await bootstrap(cluster, ['a'], '3.4', ['--enable-v2']);
      await putV2Key(cluster, 'in-log');
      await writeKeys(cluster);
      await addUsers(cluster);
      await cluster.stop();
      // A crash loses the database's last batch, which the log still has.
      const db = join(cluster.dir, 'a/member/snap/db');
      copyFileSync(db, join(cluster.dir, 'earlier.db'));
      await cluster.start(['a'], '3.4');
      const call = await cluster.asRoot('a');
      await call('auth/user/add', { name: 'late', password: 'initial' });
      await call('auth/user/grant', { user: 'late', role: 'mixed' });
      await call('auth/user/changepw', { name: 'late', password: passwords['late'] });
      await cluster.stop();
      copyFileSync(join(cluster.dir, 'earlier.db'), db);
    },
  },
  '3.4-restored': {
    release: '3.4',
    names: ['a'],
    async live(cluster) {
      await restoreFromLargerCluster(cluster);
      await probeHealth(cluster);
    },
  },
  '3.4-grown': {
    release: '3.4',
    names: ['a', 'b', 'c'],
    async live(cluster) {
      await bootstrap(cluster, ['a'], '3.4', lax);
      await writeKeys(cluster);
      await changeMembers(cluster, '3.4');
    },
  },
  '3.5-restored-and-grown': {
    release: '3.5',
    names: ['a', 'b', 'c'],
    async live(cluster) {
      await restoreFromLargerCluster(cluster);
      await upgrade(cluster, ['a'], '3.5', [...lax, ...snapshotEvery(5)]);
      await changeMembers(cluster, '3.5');
    },
  },
  '3.6-upgraded': { release: '3.6', names: ['a'], live: (cluster) => upgradeFrom34(cluster, ['3.5', '3.6']) },
  '3.7-upgraded': { release: '3.7', names: ['a'], live: (cluster) => upgradeFrom34(cluster, ['3.5', '3.6', '3.7']) },
};

/** Upgrades stopped members to etcd 3.7, one minor version at a time, and leaves them running. */
export async function upgradeToNewest(cluster: AgedCluster, { release, names }: History): Promise<void> {
  // A snapshot saves the consistent index. Without it, etcd 3.5.37 marks members that were added later as removed.
  if (release === '3.4') await upgrade(cluster, names, '3.4', snapshotEvery(1));
  // etcd 3.6 panics at v2 requests that no snapshot covers, and refuses v2 keys unless told otherwise.
  if (release <= '3.5') await upgrade(cluster, names, '3.5', snapshotEvery(1));
  if (release <= '3.6') await upgrade(cluster, names, '3.6', ['--v2-deprecation=write-only-skip-check']);
  await upgrade(cluster, names, '3.7');
}

async function bootstrap(
  cluster: AgedCluster,
  names: readonly string[],
  release: Release,
  args: string[] = [],
): Promise<void> {
  await cluster.start(names, release, args);
  await cluster.reachVersion(release);
}

async function upgrade(
  cluster: AgedCluster,
  names: readonly string[],
  release: Release,
  args: string[] = [],
): Promise<void> {
  await cluster.stop();
  await bootstrap(cluster, names, release, args);
}

async function upgradeFrom34(cluster: AgedCluster, releases: readonly Release[]): Promise<void> {
  await restoreFromLargerCluster(cluster);
  for (const release of releases) {
    await upgrade(cluster, ['a'], release);
    const call = await cluster.asRoot('a');
    await call('kv/put', { key: base64(`key/${release}`), value: base64('upgraded') });
  }
}

/** Restores a snapshot of the members p and q as the single member a. etcdctl 3.4 leaves p and q in the database. */
async function restoreFromLargerCluster(cluster: AgedCluster): Promise<void> {
  await bootstrap(cluster, ['p', 'q'], '3.4');
  await writeKeys(cluster, 'p');
  await addUsers(cluster, 'p');
  const etcdctl = join(referenceBin, 'etcdctl-3.4');
  await cluster.run([
    etcdctl,
    `--endpoints=${cluster.url('p')}`,
    `--user=root:${rootPassword}`,
    'snapshot',
    'save',
    'saved.db',
  ]);
  await cluster.stop();
  const member = [
    '--name=a',
    '--data-dir=a',
    `--initial-cluster=a=${peerUrl('a')}`,
    `--initial-advertise-peer-urls=${peerUrl('a')}`,
  ];
  await cluster.run([etcdctl, 'snapshot', 'restore', 'saved.db', ...member]);
  await bootstrap(cluster, ['a'], '3.4');
  await (
    await cluster.asRoot('a')
  )('kv/put', { key: base64('key/restored'), value: base64('yes') });
}

/** Adds b as a learner and promotes it, adds c, and adds and removes d. Writes no key. */
async function changeMembers(cluster: AgedCluster, release: Release): Promise<void> {
  const call = await cluster.asRoot('a');
  const add = async (name: string, isLearner: boolean): Promise<Json> =>
    (await call('cluster/member/add', { peerURLs: [peerUrl(name)], isLearner }))['member'];
  const startJoining = async (name: string): Promise<void> => {
    await cluster.spawn(name, release, [...cluster.names, name], [...joining, ...lax]);
    await cluster.ready(name);
  };
  const b = await add('b', true);
  await startJoining('b');
  await cluster.waitFor('a', 'to promote b', async () =>
    Boolean(await call('cluster/member/promote', { ID: b['ID'] })),
  );
  await add('c', false);
  await startJoining('c');
  const d = await add('d', false);
  await startJoining('d');
  await call('cluster/member/remove', { ID: d['ID'] });
  await cluster.stop(['d']);
  rmSync(join(cluster.dir, 'd'), { recursive: true });
}

async function writeKeys(cluster: AgedCluster, name = 'a'): Promise<void> {
  const call = await cluster.asRoot(name);
  for (let i = 0; i < 12; i++) await call('kv/put', { key: base64(`key/${i % 5}`), value: base64(`value ${i}`) });
  await call('kv/compaction', { revision: 6, physical: true });
  await call('kv/deleterange', { key: base64('key/0') });
  await call('lease/grant', { ID: '7', TTL: '100000' });
  await call('kv/put', { key: base64('key/leased'), lease: '7' });
}

/** Today's API refuses a grant with an empty key, an empty or inverted range, and a password above 72 bytes. */
async function addUsers(cluster: AgedCluster, name = 'a'): Promise<void> {
  const call = await cluster.asRoot(name);
  const grants: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
    'empty-key': [
      ['', '\0'],
      ['', ''],
      ['', 'm'],
    ],
    mixed: [
      ['', '\0'],
      ['a', 'd'],
      ['d', 'b'],
      ['d', 'f'],
      ['w', 'w'],
      ['z', 'a'],
    ],
    everything: [['\0', '\0']],
    long: [['b', '']],
  };
  for (const [user, ranges] of Object.entries(grants)) {
    await call('auth/user/add', { name: user, password: passwords[user] });
    await call('auth/role/add', { name: user });
    await call('auth/user/grant', { user, role: user });
    for (const [key, end] of ranges)
      await call('auth/role/grant', {
        name: user,
        perm: { permType: 'READWRITE', key: base64(key), range_end: base64(end) },
      });
  }
  await call('auth/user/add', { name: 'certificate', options: { no_password: true } });
  await call('auth/user/add', { name: 'root', password: rootPassword });
  await call('auth/user/grant', { user: 'root', role: 'root' });
  await call('auth/enable');
}

export async function putV2Key(cluster: AgedCluster, key: string): Promise<void> {
  const response = await fetch(`${cluster.url('a')}/v2/keys/${key}?value=x`, { method: 'PUT' });
  if (!response.ok) throw new Error(await response.text());
}

async function probeHealth(cluster: AgedCluster): Promise<void> {
  const response = await fetch(`${cluster.url('a')}/health`);
  if (!response.ok) throw new Error(await response.text());
}

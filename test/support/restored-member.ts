import { Auth } from '../../src/api/gen/methods.ts';
import { silentLog } from '../../src/base/log.ts';
import { Client } from '../../src/client/client.ts';
import { writeStoreAsSnapshot } from '../../src/backup/restore/store-snapshot.ts';
import { RealClock } from '../../src/host/real-clock.ts';
import { restoreSnapshot } from '../../src/server/offline/restore.ts';
import { buildEmbeddedConfig } from '../../src/server/start/embedded.ts';
import type { StoreContent } from '../../src/store/bbolt/bolt-store.ts';
import { TestClusterMember } from '../../src/testing/cluster-member.ts';
import { TestLeaseClock } from '../../src/testing/lease-clock.ts';
import { TestMemberChannel } from '../../src/testing/member-channel.ts';
import { until } from './wait.mjs';

const peerUrl = 'http://127.0.0.1:2380';

/**
 * Restores a store to a disk in memory, starts a member on it without sockets, and writes a key and reads it back.
 * @returns the revision before that write, and the keys, users and roles in the forms of `ModelStore`
 */
export async function startAndWrite(
  content: StoreContent,
): Promise<{ readonly revision: number; readonly keys: string[]; readonly access: string[] }> {
  const clock = new RealClock();
  const flags = { 'initial-cluster': `m=${peerUrl}`, 'initial-advertise-peer-urls': peerUrl };
  const config = { ...buildEmbeddedConfig({ name: 'm', url: 'http://127.0.0.1:0', flags }), listenPeerUrls: [] };
  const member = new TestClusterMember({ config, listen: false, clock, leaseClock: new TestLeaseClock(), members: [] });
  const { disk } = member;
  const file = disk.open('snapshot.db', { write: true, create: true });
  await writeStoreAsSnapshot(content, clock, (bytes) => file.write(bytes, file.size()));
  file.close();
  const cluster = {
    initialCluster: flags['initial-cluster'],
    initialAdvertisePeerUrls: peerUrl,
    initialClusterToken: 'restored',
  };
  await restoreSnapshot(
    { disk, clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 0 },
    {
      ...cluster,
      path: 'snapshot.db',
      name: 'm',
      dataDir: config.dataDir,
      walDir: '',
      skipHashCheck: false,
      bumpRevision: 0,
      markCompacted: false,
    },
  );
  await member.start();
  const client = new Client({
    endpoints: ['m'],
    connect: () =>
      new TestMemberChannel(
        'm',
        clock,
        () => member.server,
        () => undefined,
      ),
  });
  try {
    await until('the restored member to serve', () => {
      if (member.failure !== undefined) throw member.failure;
      member.tick();
      return member.state === 'serving';
    });
    const { kvs } = await client.get('', { prefix: true });
    const { header } = await client.put('written', 'after the restore');
    const [written] = (await client.get('written')).kvs;
    if (written?.modRevision !== header.revision) throw new Error('the restored member has lost a write');
    const keys = kvs.map(
      (kv) => `${Buffer.from(kv.key).toString()}=${Buffer.from(kv.value).toString()}@${kv.modRevision}`,
    );
    const [{ roles }, { users }] = await Promise.all([client.call(Auth.roleList, {}), client.call(Auth.userList, {})]);
    return { revision: header.revision - 1, keys: keys.sort(), access: [...roles, ...users] };
  } finally {
    client.close();
    await member.stop();
  }
}

// Tests that ConfChanges that were committed but rejected on apply add no voter, whether after an import or a restart.
import { describe, expect, it } from 'vitest';
import { rpc } from '../../../../src/client/index.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { isPlaceholderPath } from '../../../../src/server/bootstrap/database-placeholder.ts';
import { migrateFromEtcd } from '../../../../src/server/offline/migrate-data-dir.ts';
import { migrateStorageVersion } from '../../../../src/server/offline/storage-version.ts';
import { openAt, toolContext } from '../offline/harness.ts';
import { clock, recordingLog, type Member, startOn } from './harness.ts';

const key = Buffer.from('k');
const peerUrl = 'http://localhost:2380';

/** Adds a learner to the single voter, and proposes further changes that are rejected when applied. */
async function refusals(member: Member): Promise<void> {
  const { client } = member;
  const add = (url: string, isLearner: boolean): Promise<unknown> =>
    client.call(rpc.Cluster.memberAdd, { peerURLs: [url], isLearner });
  await add('http://10.0.0.1:2380', true);
  await expect(add(peerUrl, false)).rejects.toThrow('Peer URLs already exists');
  await expect(add(peerUrl, true)).rejects.toThrow('Peer URLs already exists');
  await expect(add('http://10.0.0.2:2380', true)).rejects.toThrow('too many learner members');
  await expect(client.call(rpc.Cluster.memberPromote, { ID: 77n })).rejects.toThrow('member not found');
}

function votersOf(member: Member): unknown {
  const { voters, learners } = member.server.raft.status().confState;
  return { voters: voters.map((id) => id === member.server.member.memberId), learners: learners.length };
}

const expected = { voters: [true], learners: 1 };
const args = ['--strict-reconfig-check=false'];

describe('committed but rejected ConfChanges', () => {
  it.each([
    ['of etcd 3.7', '3.7'],
    ['of etcd 3.5', '3.5'],
  ])('add no voter when a database %s is imported', async (_name, version) => {
    const disk = new MemoryDisk(clock);
    const first = await startOn(disk, { args });
    await refusals(first);
    await first.client.put(key, Buffer.from('v'));
    await first.stop();
    expect(isPlaceholderPath(disk, 'data/member/snap/db')).toBe(false);
    const tool = toolContext(disk);
    // Make the bbolt file count as changed, so that the next start imports it.
    if (version === '3.7') disk.unlink('data/member/snap/db.exported');
    else await migrateStorageVersion(tool, { dataDir: 'data', target: { major: 3, minor: 5 }, force: false });
    await migrateFromEtcd(tool, { dataDir: 'data', walDir: '', to: 'moved', toWalDir: '' });
    for (const dataDir of ['data', 'moved']) {
      const { log, lines } = recordingLog();
      const again = await startOn(disk, { args: [...args, `--data-dir=${dataDir}`], log });
      expect(lines.some((l) => l.message.startsWith('importing etcd'))).toBe(dataDir === 'data');
      expect(votersOf(again)).toEqual(expected);
      expect((await again.client.get(key)).kvs[0]?.value).toEqual(Buffer.from('v'));
      await again.stop();
    }
  });

  it('are logged at startup if an earlier version counted them as voters; the member still serves', async () => {
    const disk = new MemoryDisk(clock);
    const first = await startOn(disk, { args });
    await first.client.put(key, Buffer.from('v'));
    await first.stop();
    for (const more of [[], ['--force-new-cluster']]) {
      const store = openAt(disk, 'data/member/snap/db.store');
      const before = store.confState;
      store.setConfState({
        voters: [...(before?.voters ?? []), 0xa56dn],
        learners: [0xa56en],
        votersOutgoing: [],
        learnersNext: [],
        autoLeave: false,
      });
      await store.close();
      const { log, lines } = recordingLog();
      const again = await startOn(disk, { args: [...args, ...more], log });
      expect(lines.find((l) => l.message.includes('are not members'))?.fields['unknown-member-ids']).toEqual([
        'a56d',
        'a56e',
      ]);
      expect(votersOf(again)).toEqual({ voters: [true], learners: 0 });
      expect((await again.client.get(key)).kvs[0]?.value).toEqual(Buffer.from('v'));
      await again.stop();
    }
    const quiet = recordingLog();
    await (await startOn(disk, { args, log: quiet.log })).stop();
    expect(quiet.lines.some((l) => l.message.includes('are not members'))).toBe(false);
  });
});

describe('--force-new-cluster', () => {
  it('leaves a single voter when the log holds unapplied, rejected ConfChanges', async () => {
    const disk = new MemoryDisk(clock);
    const first = await startOn(disk, { args });
    await refusals(first);
    // Copy the files while the changes are in the WAL but not yet in the store.
    const files = [...copyOf(disk, 'data')];
    await first.stop();
    const crashed = new MemoryDisk(clock);
    for (const [path, bytes] of files) {
      crashed.mkdir(path.slice(0, path.lastIndexOf('/')), 0o700);
      const file = crashed.open(path, { write: true, create: true });
      file.write(bytes, 0);
      file.close();
    }
    const alone = await startOn(crashed, { args: [...args, '--force-new-cluster'], log: silentLog });
    expect(votersOf(alone)).toEqual({ voters: [true], learners: 0 });
    expect((await alone.client.call(rpc.Cluster.memberList, {})).members).toHaveLength(1);
    await alone.client.put(key, Buffer.from('v'));
    await alone.stop();
  });
});

function* copyOf(disk: MemoryDisk, path: string): Generator<[string, Uint8Array]> {
  for (const name of disk.list(path)) {
    const below = `${path}/${name}`;
    if (disk.stat(below)?.isDirectory === true) yield* copyOf(disk, below);
    else {
      const file = disk.open(below, { write: false });
      const bytes = Buffer.alloc(file.size());
      file.read(bytes, 0);
      file.close();
      yield [below, bytes];
    }
  }
}

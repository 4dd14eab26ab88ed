// Tests forcing a single-member cluster offline: the data directory is copied before any change, and stays locked.
// @module-tag windows-disk
import { beforeEach, describe, expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import type { DiskFile, FileOpenOptions } from '../../../../src/base/disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { measureRescueCopySpace } from '../../../../src/server/offline/rescue-copy.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { forceSingleMemberCluster, readSurvivingMember } from '../../../../src/server/offline/survivor.ts';
import { SimDisk } from '../../../simulation/sim-disk.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { writeEtcdDir, member } from './etcd-dir.ts';
import {
  readDiskFile,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
  readTree,
} from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

const clock = new RealClock();
const options = { dataDir: '/e', walDir: '', copy: '/copy', peerUrls: [] };
const two = { index: 5, members: [member(10n), member(11n)] };
const logged = { terms: [1, 1, 2, 2, 3, 3], snapshots: [{ index: 2, term: 1 }] };

describe('forceSingleMemberCluster on an etcd directory', () => {
  let disk: FaultyDisk;
  beforeEach(async () => {
    disk = new FaultyDisk(clock);
    await writeEtcdDir(disk, '/e', two, logged);
  });

  it('makes a full safety copy first, discarding a partial one from an earlier attempt', async () => {
    const before = Object.entries(readTree(disk, '/e')).map(([path, hash]) => [path.slice(2), hash]);
    disk.mkdir('/copy.part/old', 0o700);
    await forceSingleMemberCluster(toolContext(disk), { ...options, dataDir: '/e/' });
    expect(Object.entries(readTree(disk, '/copy')).map(([path, hash]) => [path.slice(5), hash])).toEqual(before);
    expect(disk.list('/')).toEqual(['copy', 'e']);
    expect(disk.list('/copy')).toEqual(['member']);
    expect(await readSurvivingMember(toolContext(disk), '/e', '')).toMatchObject({
      memberId: 10n,
      clusterId: 99n,
      lastIndex: 7,
      lastTerm: 3,
      commit: 7,
    });
  });

  it('reports in advance how much space the safety copy needs', async () => {
    const files = Object.keys(readTree(disk, '/e')).filter((path) => disk.stat(path)?.isDirectory === false);
    const bytes = files.reduce((sum, path) => sum + (disk.stat(path)?.bytes ?? 0), 0);
    disk.mkdir('/e/lost+found', 0o700);
    expect(await measureRescueCopySpace(toolContext(disk), { dataDir: '/e', walDir: '' })).toEqual({
      bytes,
      freeBytes: disk.freeBytes(),
    });
    expect(bytes).toBeGreaterThan(0);
  });

  it('changes nothing when there is no space for the safety copy', async () => {
    const before = readTree(disk, '/');
    disk.fault = (op, path) => (op === 'write' && path.startsWith('/copy') ? 'ENOSPC' : undefined);
    await expect(forceSingleMemberCluster(toolContext(disk), options)).rejects.toThrow(
      withReason('noSpaceForCopy', ' /e ', 'write /copy', 'no space left on device'),
    );
    disk.fault = () => undefined;
    expect(readTree(disk, '/')).toEqual(before);
    expect(disk.list('/')).toEqual(['e']);
  });

  it('fails with an error message when the WAL is corrupt or cannot be written', async () => {
    disk.fault = (op, path) => (op === 'write' && path.startsWith('/e/member/wal') ? 'EIO' : undefined);
    await expect(forceSingleMemberCluster(toolContext(disk), options)).rejects.toMatchObject({ code: 'offline' });
    disk.fault = () => undefined;
    const segment = `/e/member/wal/${disk.list('/e/member/wal').find((name) => name.endsWith('.wal')) as string}`;
    const bytes = readDiskFile(disk, segment);
    bytes[36] = (bytes[36] as number) ^ 1;
    writeDiskFile(disk, segment, bytes);
    await expect(forceSingleMemberCluster(toolContext(disk), options)).rejects.toMatchObject({
      code: 'offline',
      message: expect.stringMatching(/^wal: /) as string,
    });
  });
});

it('forceSingleMemberCluster rejects a store whose received snapshot is not installed', async () => {
  const disk = new FaultyDisk(clock);
  await writeEtcdDir(disk, '/e', { ...two, index: 1 }, logged);
  await expect(forceSingleMemberCluster(toolContext(disk), options)).rejects.toThrow(
    withReason('snapshotNotInstalled', '/e '),
  );
  expect((await readSurvivingMember(toolContext(disk), '/e', '')).lastIndex).toBe(6);
});

it('forceSingleMemberCluster makes the safety copy and the membership change durable', async () => {
  const disk = new SimDisk({ clock, random: new SeededRandom(1), faults: { crashKeeps: 'nothing' } });
  await writeEtcdDir(disk, '/e', two, logged);
  disk.settle();
  await forceSingleMemberCluster(toolContext(disk), options);
  disk.crash();
  const seen = await readSurvivingMember(toolContext(disk), '/e', '');
  expect([seen.lastIndex, seen.commit]).toEqual([7, 7]);
  expect((await readSurvivingMember(toolContext(disk), '/copy', '')).lastIndex).toBe(6);
});

it('forceSingleMemberCluster holds the directory lock until the WAL is written', async () => {
  /** Records whether the directory lock is free each time the WAL is opened for writing. */
  class WatchedDisk extends FaultyDisk {
    readonly free: boolean[] = [];
    override open(path: string, how: FileOpenOptions): DiskFile {
      if (how.write && path.startsWith('/ts/member/wal/')) {
        const lock = this.lock('/ts/member/lock');
        this.free.push(lock !== undefined);
        lock?.release();
      }
      return super.open(path, how);
    }
  }
  const disk = new WatchedDisk(clock);
  writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
  const initialCluster = 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380';
  await restoreSnapshot(toolContext(disk), { ...restoreDefaults, dataDir: '/ts', initialCluster });
  disk.free.length = 0;
  await forceSingleMemberCluster(toolContext(disk), { ...options, dataDir: '/ts' });
  expect(disk.free.length).toBeGreaterThan(0);
  expect(disk.free).not.toContain(true);
  expect(disk.lock('/ts/member/lock')).toBeDefined();
});

it('forceSingleMemberCluster writes a ConfChange for the removed member to the WAL', async () => {
  const disk = new FaultyDisk(clock);
  await writeEtcdDir(disk, '/e', two, logged);
  await forceSingleMemberCluster(toolContext(disk), options);
  const segment = disk.list('/e/member/wal').find((name) => name.endsWith('.wal')) as string;
  const change = ConfChangeCodec.encode({ id: 0n, type: 1, nodeId: 11n, context: new Uint8Array(0) });
  expect(readDiskFile(disk, `/e/member/wal/${segment}`).includes(Buffer.from(change))).toBe(true);
});

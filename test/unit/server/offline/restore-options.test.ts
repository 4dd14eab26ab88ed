// Tests the options of a snapshot restore: multiple peer URLs, default directories and revision bumps.
import { beforeEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import type { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { formatIdAsHex, computeMemberId } from '../../../../src/server/membership/ids.ts';
import { decodeMember } from '../../../../src/server/membership/member-json.ts';
import { encodeV2StoreSnapshot } from '../../../../src/server/membership/v2-snapshot.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import type { OfflineToolProgress } from '../../../../src/server/offline/tool-context.ts';
import { parseRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import {
  contentOfBackend,
  readDiskFile,
  newDisk,
  openAt,
  put,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
} from './harness.ts';

let disk: MemoryDisk;
beforeEach(async () => {
  disk = newDisk();
  writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
});

it.each([
  ['m1=http://10.0.0.2:2380,m1=http://10.0.0.1:2380', ['http://10.0.0.1:2380', 'http://10.0.0.2:2380']],
  [',m1=http://10.0.0.3:2380,', ['http://10.0.0.3:2380']],
])('restoreSnapshot derives the members from the initial cluster %s', async (initialCluster, peerUrls) => {
  const restored = await restoreSnapshot(toolContext(disk), {
    ...restoreDefaults,
    initialCluster,
    initialAdvertisePeerUrls: peerUrls.toReversed().join(','),
  });
  const own = {
    id: computeMemberId({ peerUrls, clusterToken: 'token' }),
    name: 'm1',
    peerUrls,
    clientUrls: [],
    isLearner: false,
  };
  expect(restored.memberId).toBe(own.id);
  const backend = openAt(disk, '/out/member/snap/db.store');
  expect((contentOfBackend(backend).entries.members ?? []).map(([, value]) => decodeMember(value))).toEqual([own]);
  backend.abandon();
  // The raft snapshot has no member names, since members publish them when they start.
  const snapshotter = new Snapshotter({ disk, dir: '/out/member/snap', log: silentLog });
  const snapshot = snapshotter.load(snapshotter.names()[0]!);
  const data = encodeV2StoreSnapshot({ members: [{ ...own, name: '' }], removed: [], version: undefined });
  expect(Buffer.from(snapshot?.data ?? []).equals(data)).toBe(true);
});

it('restoreSnapshot defaults to NAME.etcd, accepts an empty directory and rejects a file', async () => {
  disk.mkdir('/there', 0o700);
  expect(await restoreSnapshot(toolContext(disk), { ...restoreDefaults, dataDir: '/there' })).toMatchObject({
    walDir: '/there/member/wal',
  });
  expect(await restoreSnapshot(toolContext(disk), { ...restoreDefaults, dataDir: '' })).toMatchObject({
    dataDir: 'm1.etcd',
  });
  expect(disk.list('/m1.etcd')).toEqual(['member']);
  await expect(restoreSnapshot(toolContext(disk), { ...restoreDefaults, dataDir: '/s.db' })).rejects.toThrow(
    'data-dir "/s.db" not empty',
  );
});

it.each(['token', 'another'])(
  'restoreSnapshot warns only if the member gets its former ID (cluster token %s)',
  async (initialClusterToken) => {
    const former = computeMemberId({
      peerUrls: restoreDefaults.initialAdvertisePeerUrls.split(','),
      clusterToken: 'token',
    });
    const members = [former, 7n].map((id): [Uint8Array, Uint8Array] => [utf8Bytes(formatIdAsHex(id)), utf8Bytes('{}')]);
    writeDiskFile(disk, '/s.db', await buildSnapshot({ rows: [], entries: { members } }));
    const reported: string[] = [];
    const log = { ...silentLog, warn: (message: string) => reported.push(message) };
    await restoreSnapshot({ ...toolContext(disk), log }, { ...restoreDefaults, initialClusterToken });
    expect(reported.filter((text) => text.includes('the same ID as'))).toHaveLength(
      initialClusterToken === 'token' ? 1 : 0,
    );
  },
);

it('restoreSnapshot writes a row at the bumped revision of an empty store', async () => {
  writeDiskFile(disk, '/s.db', await buildSnapshot({ rows: [], entries: {} }));
  const restored = await restoreSnapshot(toolContext(disk), {
    ...restoreDefaults,
    bumpRevision: 2,
    markCompacted: true,
  });
  expect(restored).toMatchObject({ revision: 2, rows: 0 });
  const backend = openAt(disk, '/out/member/snap/db.store');
  expect([backend.lastMain, backend.rowCount]).toEqual([2, 1]);
  backend.abandon();
});

it('restoreSnapshot keeps the compaction revisions when the revision is not bumped', async () => {
  await restoreSnapshot(toolContext(disk), restoreDefaults);
  const backend = openAt(disk, '/out/member/snap/db.store');
  const at = (name: string): number | undefined =>
    parseRevisionKey(backend.get('meta', utf8Bytes(name)) ?? new Uint8Array(0))?.main;
  expect([at('scheduledCompactRev'), at('finishedCompactRev')]).toEqual([3, 3]);
  backend.abandon();
});

it('restoreSnapshot reports verification progress, then copy progress', async () => {
  const reported: OfflineToolProgress[] = [];
  let now = 0;
  const tool = toolContext(disk);
  // Each clock read advances the time by 100 ms, so the restore yields and reports progress as often as it can.
  const clock = Object.assign(Object.create(tool.clock) as typeof tool.clock, {
    mono: () => (now += 100),
    defer: (fn: () => void) => void setImmediate(fn),
  });
  const large = [2, 3, 4].map((main) => put(main, 0, 'k', 'x'.repeat(70_000 * main)));
  writeDiskFile(disk, '/s.db', await buildSnapshot({ rows: large, entries: {} }));
  await restoreSnapshot({ ...tool, clock, progress: (p) => reported.push(p) }, restoreDefaults);
  const totalBytes = readDiskFile(disk, '/s.db').length - 32;
  const sizes = large.map((row) => row.value.length);
  expect(reported).toEqual([
    { what: 'verify', bytes: totalBytes, totalBytes },
    ...sizes.map((_, i) => ({ what: 'copy', bytes: sizes.slice(0, i + 1).reduce((sum, n) => sum + n, 0), totalBytes })),
  ]);
});

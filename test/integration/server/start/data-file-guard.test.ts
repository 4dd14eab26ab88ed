// Tests the guard on a real disk, with files so small that every kind is created and removed all the time.
import { cpSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Clock } from '../../../../src/base/clock.ts';
import type { DiskFile, PathComparison } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { Client, rpc } from '../../../../src/client/index.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { startServer } from '../../../../src/server/server.ts';
import { DataFileGuard } from '../../../../src/server/start/data-file-guard.ts';
import { buildEmbeddedConfig, embeddedServerOptions } from '../../../../src/server/start/embedded.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { scratch } from '../../../support/scratch.ts';
import { until } from '../../../support/wait.mjs';

async function startSmallMember(dataDir: string) {
  const flags = { 'snapshot-count': 10, 'backend-batch-interval': '5ms' };
  const config = buildEmbeddedConfig({ name: 'm', url: 'http://127.0.0.1:0', dataDir, flags });
  const problems: unknown[] = [];
  const server = await startServer({
    ...embeddedServerOptions(config, new RealClock()),
    disk: new RealDisk({ unsafeNoFsync: true }),
    log: { ...silentLog, warn: (...line) => problems.push(line), error: (...line) => problems.push(line) },
    listen: false,
    databaseFile: true,
    sizes: {
      walSegmentBytes: 32 * 1024,
      store: { segmentBytes: 16 * 1024, cacheBytes: 256 * 1024, checkpointBytes: 8 * 1024 },
      logCutEntries: 100,
      raftMessageBytes: 64 * 1024,
    },
    onFatal: (error) => problems.push({ fatal: error.message }),
  });
  const client = new Client({ endpoints: ['in-process'], connect: () => server.channel() });
  return {
    client,
    server,
    problems: () => JSON.stringify(problems),
    async fill(prefix: string) {
      for (let i = 0; i < 40; i++) {
        await client.put(`${prefix}/${i}`, Buffer.alloc(4000));
        await new Promise<void>((resolve) => server.member.backend.commit(resolve));
      }
    },
    async stop() {
      client.close();
      await server.stop();
    },
  };
}

const listFiles = (dir: string) => readdirSync(dir, { recursive: true }).sort();

it('new segments, rewrites, raft snapshots and deleted old WAL files raise no alarm', async () => {
  const dataDir = join(scratch().dir, 'data');
  const member = await startSmallMember(dataDir);
  const walDir = join(dataDir, 'member/wal');
  for (let round = 0; round < 3; round++) {
    await member.fill('key');
    await member.client.compact(member.server.member.kv.currentRev, { physical: true });
    await member.client.call(rpc.Maintenance.defragment, {});
    rmSync(join(walDir, readdirSync(walDir).find((name) => name.endsWith('.wal')) ?? ''));
  }
  await member.stop();
  expect(member.problems()).not.toMatch(/ESTALE|fatal|dataDirLeftAlone/);
  expect(listFiles(dataDir)).toContain('member/snap/db.exported');
}, 60_000);

it('a member postpones new files while its directory is replaced, and continues when it returns', async () => {
  const dataDir = join(scratch().dir, 'data');
  const other = await startSmallMember(`${dataDir}.other`);
  await other.stop();
  const member = await startSmallMember(dataDir);
  await member.fill('before');
  renameSync(dataDir, `${dataDir}.own`);
  cpSync(`${dataDir}.other`, dataDir, { recursive: true });

  await member.fill('during');
  expect(await member.client.list('')).toHaveLength(80);
  expect(listFiles(dataDir)).toEqual(listFiles(`${dataDir}.other`));

  const { loop } = member.server.member;
  const postponedAt = loop.snapshotIndex;
  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}.own`, dataDir);
  await until('a raft snapshot', () => loop.snapshotIndex > postponedAt);
  await member.fill('after');
  await member.stop();
  expect(member.problems()).not.toContain('fatal');
  const restarted = await startSmallMember(dataDir);
  expect(await restarted.client.list('')).toHaveLength(120);
  await restarted.stop();
}, 60_000);

it.each(['db', 'db.store'])(
  'a shutdown leaves a foreign `snap` alone that has no %s',
  async (lacking) => {
    const dataDir = join(scratch().dir, 'data');
    const [snapDir, otherSnapDir] = [`${dataDir}/member/snap`, `${dataDir}.other/member/snap`];
    await (await startSmallMember(`${dataDir}.other`)).stop();
    rmSync(join(otherSnapDir, lacking), { recursive: true });
    const member = await startSmallMember(dataDir);
    await member.fill('key');
    renameSync(snapDir, `${snapDir}.own`);
    cpSync(otherSnapDir, snapDir, { recursive: true });
    await member.stop();
    expect(member.problems()).toContain('dataDirLeftAlone');
    expect(listFiles(snapDir)).toEqual(listFiles(otherSnapDir));
  },
  60_000,
);

it('a shutdown exports a store whose last segment is deleted', async () => {
  const dataDir = join(scratch().dir, 'data');
  const member = await startSmallMember(dataDir);
  await member.fill('key');
  const storeDir = join(dataDir, 'member/snap/db.store');
  rmSync(join(storeDir, readdirSync(storeDir).findLast((name) => name.endsWith('.seg')) ?? ''));
  await member.stop();
  const restarted = await startSmallMember(dataDir);
  expect(await restarted.client.list('')).toHaveLength(40);
  await restarted.stop();
}, 60_000);

it('a member reads finished segments after its directory is deleted', async () => {
  const dataDir = join(scratch().dir, 'data');
  const member = await startSmallMember(dataDir);
  await member.fill('key');
  renameSync(dataDir, `${dataDir}.deleted`);
  rmSync(`${dataDir}.deleted`, { recursive: true, maxRetries: 3 });
  await member.server.releaseMemory();
  expect(await member.client.list('')).toHaveLength(40);
  await member.stop();
  expect(member.problems()).not.toContain('fatal');
}, 60_000);

it('comparePath tells absence from other failures, and ignores process.chdir', () => {
  const { dir } = scratch();
  const before = process.cwd();
  process.chdir(dir);
  try {
    const disk = new RealDisk();
    const file = disk.open('file', { write: true, create: true });
    disk.open('other', { write: true, create: true }).close();
    symlinkSync('loop', 'loop');
    expect(
      Object.fromEntries(['file', 'other', 'none', 'file/below', 'loop'].map((p) => [p, file.comparePath?.(p)])),
    ).toEqual({
      file: 'same',
      other: 'different',
      none: 'absent',
      'file/below': 'absent',
      loop: 'unknown',
    });
    mkdirSync('elsewhere');
    process.chdir('elsewhere');
    expect(file.comparePath?.('file')).toBe('same');
    file.close();
  } finally {
    process.chdir(before);
  }
});

function watchFakeFiles(first: PathComparison) {
  const clock = new FakeClock();
  const state = { wal: first, store: 'same' as PathComparison, changes: [] as boolean[], isDeleted: false };
  const segment = (compare: () => PathComparison) => () => ({
    path: 'segment',
    file: {
      comparePath: compare,
      isAtPath: async () => compare() === 'same',
      isDeleted: () => state.isDeleted,
    } as unknown as DiskFile,
  });
  const guard = new DataFileGuard({ clock: clock as Clock, log: silentLog });
  guard.start({
    wal: segment(() => state.wal),
    store: segment(() => state.store),
    onChange: (is) => state.changes.push(is),
  });
  const pass = async (seconds: number, wal: PathComparison) => {
    state.wal = wal;
    for (let i = 0; i < seconds; i++) {
      clock.advance(1000);
      await new Promise(setImmediate);
    }
    return state.changes;
  };
  return { guard, pass, state };
}

it('DataFileGuard reports after ten seconds without a break, and a failed check changes nothing', async () => {
  const { pass } = watchFakeFiles('same');
  expect(await pass(30, 'unknown')).toEqual([]);
  expect(await pass(9, 'absent')).toEqual([]);
  expect(await pass(1, 'same')).toEqual([]);
  expect(await pass(10, 'different')).toEqual([]);
  expect(await pass(1, 'different')).toEqual([true]);
  expect(await pass(30, 'unknown')).toEqual([true]);
  expect(await pass(1, 'same')).toEqual([true, false]);
});

it('DataFileGuard reports a deleted WAL at its next check', async () => {
  const { pass, state } = watchFakeFiles('same');
  state.isDeleted = true;
  expect(await pass(1, 'absent')).toEqual([true]);
});

it('isDeleted tells a deleted file from a moved one', () => {
  const path = join(scratch().dir, 'file');
  const file = new RealDisk().open(path, { write: true, create: true });
  renameSync(path, `${path}.moved`);
  expect(file.isDeleted()).toBe(false);
  rmSync(`${path}.moved`);
  expect(file.isDeleted()).toBe(true);
  file.close();
});

it('DataFileGuard ignores a file that differs from its path right after it was opened', async () => {
  const { guard, pass } = watchFakeFiles('different');
  expect(await pass(30, 'different')).toEqual([]);
  expect(guard.mayChange()).toBe(true);
});

it.each([
  { wal: 'same', store: 'absent', mayRead: true },
  { wal: 'same', store: 'different', mayRead: false },
  { wal: 'absent', store: 'absent', mayRead: false },
])('DataFileGuard opens no file of a replacement: $wal WAL, $store store', async ({ wal, store, mayRead }) => {
  const { guard, pass, state } = watchFakeFiles('same');
  state.store = store;
  await pass(1, wal);
  expect(guard.mayRead()).toBe(mayRead);
});

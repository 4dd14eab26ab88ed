// Tests the offline tools on corrupt stores. In salvage mode, they skip and report only the corrupt rows. Otherwise,
// they fail with a remedy.
import { describe, expect, it } from 'vitest';
import type { Disk } from '../../../../src/base/disk.ts';
import { computeOfflineHashKv } from '../../../../src/server/offline/hash-kv.ts';
import { migrateFromEtcd, migrateToEtcd } from '../../../../src/server/offline/migrate-data-dir.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { SkippedCorruptionReporter } from '../../../../src/server/offline/salvage.ts';
import { readSnapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import type { OfflineToolContext } from '../../../../src/server/offline/tool-context.ts';
import type { RevisionRow } from '../../../../src/store/backend.ts';
import { trailerRecordBytes } from '../../../../src/store/revlog/format.ts';
import { defaultBackendOptions, openBackend } from '../../../../src/store/revlog/log-backend.ts';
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
import { mentioning, withReason } from '../../../support/error-reason.ts';

const rows: readonly RevisionRow[] = Array.from({ length: 400 }, (_, i) =>
  put(i + 2, 0, `key${i}`, `value ${i} `.repeat(20)),
);
const plain = { walDir: '', toWalDir: '' };

/** Finds `text` in the files under `dir`, and corrupts one byte of it. */
function spoil(disk: Disk, dir: string, text: string, change = (byte: number) => byte ^ 1, shift = 3): void {
  for (const name of disk.list(dir)) {
    const path = `${dir}/${name}`;
    if (disk.stat(path)?.isDirectory === true) continue;
    const bytes = readDiskFile(disk, path);
    const at = bytes.indexOf(text);
    if (at < 0) continue;
    bytes[at + shift] = change(bytes[at + shift] as number);
    writeDiskFile(disk, path, bytes);
    return;
  }
  throw new Error(`nobody holds ${text}`);
}

async function restored(): Promise<{
  disk: ReturnType<typeof newDisk>;
  tool: OfflineToolContext;
  salvaging: () => OfflineToolContext;
  lines: string[];
}> {
  const disk = newDisk();
  writeDiskFile(disk, '/s.db', await buildSnapshot({ rows: [...rows], entries: sample.entries }));
  const tool = toolContext(disk);
  await restoreSnapshot(tool, { ...restoreDefaults, dataDir: '/ts' });
  const lines: string[] = [];
  return {
    disk,
    tool,
    salvaging: () => ({ ...tool, salvage: new SkippedCorruptionReporter((line) => lines.push(line)) }),
    lines,
  };
}

function keysIn(disk: Disk, dir: string): number[] {
  const backend = openAt(disk, dir);
  const found = contentOfBackend(backend).rows.map((row) => row.main);
  backend.abandon();
  return found;
}

describe('offline tools on a store with a corrupt row', () => {
  const without = rows.map((row) => row.main).filter((main) => main !== 102 && main !== 302);

  it('fail with file, offset and remedy, or keep the other rows in salvage mode', async () => {
    const { disk, tool, salvaging, lines } = await restored();
    for (const n of [100, 300]) spoil(disk, '/ts/member/snap/db.store', `value ${n} `);
    const path = '/ts/member/snap/db';
    const again = { ...restoreDefaults, path, skipHashCheck: true };
    for (const work of [
      () => computeOfflineHashKv(tool, '/ts', 0),
      () => readSnapshotStatus(tool, '/ts'),
      () => restoreSnapshot(tool, { ...again, dataDir: '/no' }),
      () => migrateToEtcd(tool, { dataDir: '/ts', ...plain, to: '/none' }),
    ])
      await expect(work()).rejects.toMatchObject({
        code: 'offline',
        message: expect.stringMatching(
          /^invalid database: \/ts\/member\/snap\/db\.store\/\S+\.seg: offset \d+: .*--skip-corrupt/,
        ) as string,
      });

    await restoreSnapshot(salvaging(), { ...again, dataDir: '/new' });
    expect(lines.length).toBe(2);
    expect(lines[0]).toMatch(/\.seg: offset \d+/);
    expect(keysIn(disk, '/new/member/snap/db.store')).toEqual(without);
    await migrateToEtcd(salvaging(), { dataDir: '/ts', ...plain, to: '/etcd' });
    await migrateFromEtcd(tool, { dataDir: '/etcd', ...plain, to: '/back' });
    expect(keysIn(disk, '/back/member/snap/db.store')).toEqual(without);
    expect((await readSnapshotStatus(salvaging(), '/ts')).totalKey).toBe(398);
    const hash = await computeOfflineHashKv(salvaging(), '/ts', 0);
    expect(await computeOfflineHashKv(tool, '/new', 0)).toEqual(hash);
    // Each tool reports each corrupt row once.
    expect(lines.length).toBe(8);
  });
});

describe('salvage during log replay', () => {
  it.each([
    ['value', (byte: number) => byte ^ 1, 0],
    ['record length', (byte: number) => byte ^ 0x40, -42],
  ])('skips only the row whose %s is corrupt', async (_name, change, shift) => {
    const disk = newDisk();
    const backend = openAt(disk, '/d/db');
    for (const { main, value } of rows) {
      const key = Buffer.from(`key${main - 2}`);
      backend.append({ main, sub: 0, tombstone: false, key, kv: value, lease: 0n });
    }
    await new Promise<void>((resolve) => backend.commit(resolve));
    backend.append({
      main: 900,
      sub: 0,
      tombstone: false,
      key: Buffer.from('last'),
      kv: put(900, 0, 'last', 'v').value,
      lease: 0n,
    });
    await new Promise<void>((resolve) => backend.commit(resolve));
    // Simulate a killed process that left no index.
    backend.abandon();
    for (const name of disk.list('/d/db')) if (!name.endsWith('.seg')) disk.unlink(`/d/db/${name}`);
    spoil(disk, '/d/db', 'value 100 ', change, shift);
    const tool = toolContext(disk);
    await expect(readSnapshotStatus(tool, '/d/db')).rejects.toThrow('--skip-corrupt');
    const lines: string[] = [];
    const { totalKey, revision } = await readSnapshotStatus(
      { ...tool, salvage: new SkippedCorruptionReporter((line) => lines.push(line)) },
      '/d/db',
    );
    expect({ totalKey, revision }).toEqual({ totalKey: 400, revision: 900 });
    expect(lines).toEqual([expect.stringMatching(/offset \d+: .*"key100", revision 102/)]);
  });
});

it.each([
  ['the header of its log', 20, 4],
  ['a whole sector', 8192, 4096],
])('salvage recovers the remaining rows of a store that lost its index and %s', async (_name, from, bytes) => {
  const { disk, tool, salvaging, lines } = await restored();
  const dir = '/ts/member/snap/db.store';
  for (const name of disk.list(dir)) if (!name.endsWith('.seg')) disk.unlink(`${dir}/${name}`);
  const path = `${dir}/${disk.list(dir)[0] as string}`;
  const file = readDiskFile(disk, path);
  const held = file.subarray(from, from + bytes).toString('latin1');
  file.fill(0, from, from + bytes);
  writeDiskFile(disk, path, file);
  await expect(readSnapshotStatus(tool, '/ts')).rejects.toThrow('--skip-corrupt');
  await restoreSnapshot(salvaging(), { ...restoreDefaults, path: dir, skipHashCheck: true, dataDir: '/new' });
  expect(lines.length).toBeGreaterThan(0);
  const lost = rows.length - keysIn(disk, '/new/member/snap/db.store').length;
  const within = (held.match(/value (\d+) (?!value \1 )/g) ?? []).length;
  expect(lost).toBeGreaterThanOrEqual(within);
  expect(lost).toBeLessThanOrEqual(within + 2);
});

describe('salvage', () => {
  const dir = '/d/db';
  const keyOf = (main: number): string => `key${1000 + main}`;

  /**
   * Creates a closed store with revisions 2 to 201. Each row has 128 bytes, and each commit adds 20 rows and a user.
   */
  async function closed(
    options: { readonly segmentBytes?: number; readonly rewritten?: boolean; readonly crashed?: boolean } = {},
  ): Promise<Disk> {
    const disk = newDisk();
    const { clock, log } = toolContext(disk);
    disk.mkdir(dir, 0o700);
    const backend = openBackend({ ...defaultBackendOptions, disk, clock, log, dir, ...options });
    for (let main = 2; main <= 201; main++) {
      const key = Buffer.from(keyOf(main));
      backend.append({
        main,
        sub: 0,
        tombstone: false,
        key,
        kv: put(1, 0, keyOf(main), 'v'.repeat(82)).value,
        lease: 0n,
      });
      if (main % 20 !== 1) continue;
      backend.put('authUsers', Buffer.from(`user${main}`), Buffer.from('u'));
      await new Promise<void>((resolve) => backend.commit(resolve));
    }
    if (options.rewritten === true) {
      const key = Buffer.from(keyOf(2));
      backend.append({ main: 202, sub: 0, tombstone: false, key, kv: put(202, 0, keyOf(2), 'v').value, lease: 0n });
      backend.kill(key, { main: 2, sub: 0 });
      await backend.defragment();
    }
    if (options.crashed === true) backend.abandon();
    else await backend.close();
    return disk;
  }

  /** Corrupts the first segment file by applying `change` to its bytes. */
  function damage(disk: Disk, change: (file: Buffer, rowAt: (main: number) => number) => unknown): void {
    const path = `${dir}/${disk.list(dir).sort()[0] as string}`;
    const file = readDiskFile(disk, path);
    change(file, (main) => file.indexOf(keyOf(main)) - 31);
    writeDiskFile(disk, path, file);
  }

  async function salvaged(disk: Disk): Promise<{ lost: number[]; lines: string[] }> {
    const lines: string[] = [];
    const tool = { ...toolContext(disk), salvage: new SkippedCorruptionReporter((line) => lines.push(line)) };
    await restoreSnapshot(tool, { ...restoreDefaults, path: dir, skipHashCheck: true, dataDir: '/new' });
    const found = keysIn(disk, '/new/member/snap/db.store');
    return { lost: Array.from({ length: 200 }, (_, i) => i + 2).filter((main) => !found.includes(main)), lines };
  }

  it('loses only one row when its corrupt length points at a later row', async () => {
    const disk = await closed();
    damage(disk, (file, rowAt) => file.writeUInt32LE(file.readUInt32LE(rowAt(5) + 4) ^ 1024, rowAt(5) + 4));
    expect(await salvaged(disk)).toEqual({
      lost: [5],
      lines: [expect.stringContaining('(key "key1005", revision 5)')],
    });
  });

  it('skips a corrupt row at the newest revision', async () => {
    const disk = await closed();
    damage(disk, (file, rowAt) => file.write('w', rowAt(201) + 100));
    expect(await salvaged(disk)).toEqual({
      lost: [201],
      lines: [expect.stringContaining('(key "key1201", revision 201)')],
    });
  });

  it('reports the correct key when the corrupt byte is in the key', async () => {
    const disk = await closed();
    damage(disk, (file, rowAt) => file.write('7', rowAt(5) + 37));
    expect(await salvaged(disk)).toEqual({
      lost: [5],
      lines: [expect.stringContaining('(key "key1005", revision 5)')],
    });
  });

  it('reports that a zeroed sector may have held further writes', async () => {
    const disk = await closed();
    damage(disk, (file, rowAt) => file.fill(0, rowAt(5) + 100, rowAt(5) + 612));
    const { lost, lines } = await salvaged(disk);
    expect(lost).toEqual([5, 6, 7, 8, 9]);
    expect(lines).toEqual([
      expect.stringContaining('(key "key1005", revision 5); 640 bytes, which may have held other writes'),
    ]);
  });

  it('reports the last row of a segment that is zeroed from within that row', async () => {
    const disk = await closed({ segmentBytes: 8192 });
    damage(disk, (file) => file.fill(0, file.lastIndexOf('key1') + 40));
    const { lost, lines } = await salvaged(disk);
    expect(lost).toHaveLength(1);
    expect(lines).toEqual([expect.stringContaining(`(key "${keyOf(lost[0] as number)}", revision ${lost[0]})`)]);
  });

  it('reports which bucket lost entries', async () => {
    const disk = await closed();
    disk.unlink(`${dir}/index.ckpt`);
    damage(disk, (file) => file.write('XXXX', file.indexOf('user41')));
    expect((await salvaged(disk)).lines).toContain(
      'entries of authUsers; check them: users, passwords and permissions may be outdated',
    );
  });

  it('reports a corrupt last commit after a crash, although it looks like a torn write', async () => {
    const disk = await closed({ crashed: true });
    damage(disk, (file, rowAt) => file.write('w', rowAt(200) + 100));
    const { lost, lines } = await salvaged(disk);
    expect([lost[0], lines]).toEqual([182, [expect.stringContaining('revision 181')]]);
  });

  it('reports the last recovered revision when the last commit is lost', async () => {
    const disk = await closed();
    damage(disk, (file, rowAt) => file.fill(0, rowAt(201) + 128));
    const { lost, lines } = await salvaged(disk);
    expect(lost[0]).toBe(182);
    expect(lines).toEqual([expect.stringContaining('the last commit is corrupt; the store ends at revision 181')]);
  });

  it.each([
    { rewritten: false, kept: 0 },
    { rewritten: true, kept: 0 },
    { rewritten: true, kept: trailerRecordBytes },
  ])('continues after a segment whose end is zeroed: %o', async ({ rewritten, kept }) => {
    const disk = await closed({ segmentBytes: 8192, rewritten });
    damage(disk, (file) => file.fill(0, file.length - 512, file.length - kept));
    const { lost, lines } = await salvaged(disk);
    expect(lost.length).toBeGreaterThan(rewritten ? 1 : 0);
    expect(lost.length).toBeLessThanOrEqual(5);
    expect(lines.join()).toContain('may have held other writes');
  });
});

describe('salvage of a corrupt bbolt file', () => {
  it('recovers the rows on intact pages', async () => {
    const { disk, tool, salvaging, lines } = await restored();
    await migrateToEtcd(tool, { dataDir: '/ts', ...plain, to: '/etcd' });
    const path = '/etcd/member/snap/db';
    const file = readDiskFile(disk, path);
    // Give the leaf that holds this value a wrong page ID. Only a leaf's first page has one.
    let page = Math.floor(file.indexOf('value 200 ') / 4096);
    while (file.readBigUInt64LE(page * 4096) !== BigInt(page)) page--;
    const rowsInLeaf = file.readUInt16LE(page * 4096 + 10);
    file.writeUInt32LE(1, page * 4096);
    writeDiskFile(disk, path, file);
    await expect(readSnapshotStatus(tool, path)).rejects.toThrow(withReason('pageIdMismatch', `page ${page}:`));
    await restoreSnapshot(salvaging(), { ...restoreDefaults, path, skipHashCheck: true, dataDir: '/new' });
    expect(lines).toEqual([mentioning(`${path}: page ${page}:`, 'ID 1')]);
    const found = keysIn(disk, '/new/member/snap/db.store');
    expect(found.length).toBeGreaterThan(100);
    expect(found).toHaveLength(rows.length - rowsInLeaf);
    expect(found).not.toContain(202);
  });

  it.each([0, 0xa5, 'abcdefghijklmnopqrstuvwxyz'])(
    'loses only the rows that touch a block filled with %j',
    async (filler) => {
      const snapshot = await buildSnapshot({ rows: [...rows], entries: sample.entries });
      const intact = new Set(rows.map(({ value }) => Buffer.from(value).toString('hex')));
      for (const row of [100, 120, 140]) {
        const { disk, salvaging } = await restored();
        const file = Buffer.from(snapshot);
        const start = Math.floor(file.indexOf(`value ${row} `) / 4096) * 4096;
        writeDiskFile(disk, '/bad.db', file.fill(filler, start, start + 4096));
        await restoreSnapshot(salvaging(), {
          ...restoreDefaults,
          path: '/bad.db',
          skipHashCheck: true,
          dataDir: '/new',
        });
        const backend = openAt(disk, '/new/member/snap/db.store');
        const values = contentOfBackend(backend).rows.map(({ value }) => Buffer.from(value).toString('hex'));
        expect(values.filter((value) => !intact.has(value))).toEqual([]);
        // A block holds parts of at most 20 rows.
        expect(values.length).toBeGreaterThanOrEqual(rows.length - 20);
      }
    },
  );

  it('loses only one row when its revision is corrupted to a higher value', async () => {
    const { disk, tool, salvaging, lines } = await restored();
    await migrateToEtcd(tool, { dataDir: '/ts', ...plain, to: '/etcd' });
    const path = '/etcd/member/snap/db';
    const file = readDiskFile(disk, path);
    const key = Buffer.from('00000000000000ca5f0000000000000000', 'hex');
    const at = file.indexOf(key);
    file[at + 2] = 0x70;
    writeDiskFile(disk, path, file);
    await restoreSnapshot(salvaging(), { ...restoreDefaults, path, skipHashCheck: true, dataDir: '/new' });
    expect(lines).toHaveLength(1);
    expect(keysIn(disk, '/new/member/snap/db.store')).toEqual(
      rows.map((row) => row.main).filter((main) => main !== 0xca),
    );
  });
});

// Tests how the files in a data directory decide whether the member may start on it.
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { isPlaceholderPath } from '../../../../src/server/bootstrap/database-placeholder.ts';
import { PeerUrlComparer } from '../../../../src/server/bootstrap/url-comparer.ts';
import { prepareDataDir } from '../../../../src/server/start/open-data-dir.ts';
import type { CleanupStack } from '../../../../src/server/start/cleanup-stack.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { clock, configFromArgs, startOn } from '../bootstrap/harness.ts';
import type { ServerOptions } from '../../../../src/server/server-types.ts';
import { withReason } from '../../../support/error-reason.ts';

const urls = new PeerUrlComparer(clock, () => Promise.resolve(undefined));
const runtime = { name: 'node', os: 'linux', arch: 'amd64', cpus: 1, argv: [] };
const optionsOn = (disk: MemoryDisk, args: readonly string[] = []): ServerOptions =>
  ({ config: configFromArgs(args), disk, clock, log: silentLog, runtime }) as unknown as ServerOptions;

/** Creates the data directory of a gracefully stopped member, keeping only the store files that match `keep`. */
async function leftWith(keep: RegExp): Promise<MemoryDisk> {
  const disk = new MemoryDisk(clock);
  const member = await startOn(disk);
  await member.client.put('k', 'of etcd');
  await member.stop();
  for (const name of disk.list('data/member/snap'))
    if (name.startsWith('db') && !keep.test(name)) disk.removeTree(`data/member/snap/${name}`);
  return disk;
}

describe('start-up with a bbolt file at snap/db', () => {
  it("refuses etcd's data directory unless the program was invoked as etcd", async () => {
    const disk = await leftWith(/^db$/);
    const undo: CleanupStack = [];
    await expect(prepareDataDir(optionsOn(disk), urls, undo)).rejects.toThrow(
      withReason('etcdDataDir', '--data-dir data --to NEW'),
    );
    // The failed call holds the directory lock until its cleanup steps run.
    await expect(startOn(disk, { upgradesEtcd: true })).rejects.toThrow(withReason('dataDirInUse'));
    for (const step of undo) await step();
    expect(isPlaceholderPath(disk, 'data/member/snap/db')).toBe(false);
    const member = await startOn(disk, { upgradesEtcd: true, databaseFile: false });
    expect(await member.client.getText('k')).toBe('of etcd');
    await member.stop();
    expect(isPlaceholderPath(disk, 'data/member/snap/db')).toBe(true);
  });

  it('imports an exported file that another program has since modified', async () => {
    const member = await startOn(await leftWith(/^db(\.exported)?$/));
    expect(await member.client.getText('k')).toBe('of etcd');
    await member.stop();
  });
});

it('start-up fails when the placeholder db file was copied without its store', async () => {
  const disk = new MemoryDisk(clock);
  const member = await startOn(disk, { databaseFile: false });
  await member.stop();
  for (const dir of ['data/member/wal', 'data/member/snap/db.store']) disk.removeTree(dir);
  await expect(startOn(disk)).rejects.toThrow(withReason('storeMissing', 'snap/db '));
});

it('prepareDataDir validates --initial-cluster only for a new member', async () => {
  const strange = ['--initial-cluster=other=http://localhost:2380'];
  const disk = new MemoryDisk(clock);
  await expect(prepareDataDir(optionsOn(disk, strange), urls, [])).rejects.toThrow(`couldn't find local name`);
  expect(disk.stat('data')).toBeUndefined();
  const member = await startOn(disk);
  await member.stop();
  const undo: CleanupStack = [];
  expect(await prepareDataDir(optionsOn(disk, strange), urls, undo)).toMatchObject({
    initialized: true,
    paths: { walDir: 'data/member/wal' },
  });
  for (const step of undo) await step();
});

describe('a restarted member', () => {
  async function restart() {
    const disk = await leftWith(/^db/);
    const open = vi.spyOn(WAL, 'open');
    onTestFinished(() => open.mockRestore());
    const member = await startOn(disk);
    onTestFinished(() => member.stop());
    return { opened: open.mock.results[0]!.value, inspected: open.mock.calls[0]![2]?.result };
  }

  it('reads its WAL only once', async () => {
    const { opened, inspected } = await restart();
    expect(opened.entries).toBe(inspected?.entries);
  });

  it('frees its list of replayed WAL entries once it serves', async () => {
    const { opened } = await restart();
    expect(opened.lastIndex).toBeGreaterThan(0);
    expect(opened.entries).toEqual([]);
  });
});

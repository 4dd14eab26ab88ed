// Tests the output and timing of `backup run`, with and without `--every`, after successes and failures.
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { BackupError } from '../../../../src/backup/backup-error.ts';
import * as backups from '../../../../src/backup/backups.ts';
import type { BackupResult } from '../../../../src/backup/take-backup.ts';
import * as marks from '../../../../src/backup/lineage/marker-leases.ts';
import * as members from '../../../../src/backup/snapshot-source.ts';
import * as signals from '../../../../src/commands/process/signals.ts';
import * as log from '../../../../src/host/log/log.ts';
import { runCli, CliFixture, type CliResult } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { exitsWith, parseFailure, jsonErrors, mentioning, withReason } from '../../../support/error-reason.ts';

const temp = scratch();
const dir = join(temp.dir, 'backups');
const entry = {
  format: 1,
  name: 'etcd-20260102T030405Z-0000000a.db',
  time: '2026-01-02T03:04:05.000Z',
  timeMs: 0,
  clusterId: 'c1',
  memberId: 'm1',
  host: 'here',
  revision: 7,
  version: '3.7.0',
  bytes: 100,
  sha256: 'ab',
} as const;
const line = 'etcd-20260102T030405Z-0000000a.db, 2026-01-02T03:04:05.000Z, 7, 100 B, 3.7.0, c1, false\n';

let stop: AbortController;
beforeEach(() => {
  stop = new AbortController();
  vi.spyOn(signals, 'createStopSignal').mockReturnValue(stop.signal);
});
afterEach(() => void vi.restoreAllMocks());
const run = (...words: string[]): Promise<CliResult> => runCli(['backup', 'run', `--to=${dir}`, ...words]);

it('`backup run --every` keeps its interval, and backs off from one minute after failures', async () => {
  let now = 0;
  const waits: unknown[] = [];
  const fails = (): never => {
    throw new BackupError('no room');
  };
  const takes = (ms: number, cleared: number) => (): BackupResult => {
    now += ms;
    return { entry, cleared };
  };
  const steps = [fails, fails, fails, fails, takes(30_000, 0), fails, takes(300_000, 2), () => (stop.abort(), fails())];
  const make = vi.spyOn(backups, 'makeBackup').mockImplementation(async () => (steps.shift() ?? fails)());
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  vi.spyOn(globalThis, 'setTimeout').mockImplementation(((go: () => void, ms: number) => {
    waits.push(ms);
    setImmediate(go);
  }) as never);
  const opened = vi.spyOn(log, 'openLogSink');
  const [added, removed] = [vi.spyOn(stop.signal, 'addEventListener'), vi.spyOn(stop.signal, 'removeEventListener')];
  const { code, stdout, stderr } = await run('--every=200s', '--silence=20s');
  // Every abort listener must be removed, or a long-running service would leak them.
  expect([added.mock.calls.length, removed.mock.calls.length]).toEqual([7, 7]);
  expect(opened.mock.calls.length).toBeLessThanOrEqual(1);
  expect(waits).toEqual([60_000, 120_000, 200_000, 200_000, 170_000, 60_000, 0]);
  expect([code, stdout]).toEqual([0, line + line]);
  const failure = 'TIME no backup was made\nError: no room\n';
  expect(stderr.replace(/^\d{4}-\d\d-\d\dT[\d:.]+Z/gm, 'TIME')).toBe(
    `${failure.repeat(5)}removed the files of 2 unfinished backups\n`,
  );
  expect(make.mock.calls[0]?.[0]).toMatchObject({ silenceMs: 20_000, key: undefined });
});

it('`backup run --keep` distinguishes a pruning failure from a failed backup', async () => {
  vi.spyOn(backups, 'makeBackup').mockResolvedValue({ entry, cleared: 0 });
  const read = vi.spyOn(backups, 'readBackupCatalog').mockRejectedValue(new BackupError('SlowDown'));
  const once = await run('--keep=1d', jsonErrors);
  expect([parseFailure(once), once.stdout]).toEqual([exitsWith(1, 'pruneFailed', entry.name, 'SlowDown'), line]);
  const why = `Error: ${parseFailure(once).message}\n`;
  vi.spyOn(globalThis, 'setTimeout').mockImplementation(((go: () => void, ms: number) => {
    // After a pruning failure, the next backup waits for the normal interval, not the shorter retry delay.
    if (ms > 100_000) stop.abort();
    setImmediate(go);
  }) as never);
  expect(await run('--keep=1d', '--every=200s')).toMatchObject({ code: 0, stdout: line, stderr: why });
  read.mockImplementation(async () => {
    throw new BackupError('aborted');
  });
  const interrupted = await run('--keep=1d', jsonErrors);
  expect([parseFailure(interrupted), interrupted.stdout]).toEqual([exitsWith(5, 'pruneInterrupted', entry.name), line]);
  read.mockResolvedValue({ entries: [], problems: [] });
  stop = new AbortController();
  vi.spyOn(signals, 'createStopSignal').mockReturnValue(stop.signal);
  expect(parseFailure(await run('--keep=1d', jsonErrors))).toEqual(withReason('newBackupMissing', entry.name, dir));
});

it('a single `backup run` exits with 0 on success, 1 on failure and 5 when interrupted', async () => {
  const make = vi.spyOn(backups, 'makeBackup').mockResolvedValue({ entry, cleared: 1 });
  expect(await run()).toMatchObject({ code: 0, stdout: line, stderr: 'removed the files of 1 unfinished backup\n' });
  make.mockRejectedValue(new BackupError('no room'));
  expect(await run()).toMatchObject({ code: 1, stdout: '', stderr: 'Error: no room\n' });
  stop.abort();
  const interrupted = await run(jsonErrors);
  expect([parseFailure(interrupted), interrupted.stdout]).toEqual([exitsWith(5, 'backupInterrupted'), '']);
});

it('`backup run --continuous` fails when stopped before its first full backup', async () => {
  const cli = await CliFixture.open();
  vi.spyOn(backups, 'makeBackup').mockImplementation(async () => {
    stop.abort();
    throw new BackupError('stopped');
  });
  const result = await cli.run(['backup', 'run', '--continuous', `--to=${join(temp.dir, 'changes')}`, jsonErrors]);
  await cli.close();
  expect([result.code, result.stderr]).toEqual([1, mentioning('"reason":"stoppedBeforeFullBackup"')]);
});

it('`backup run --keep` prunes old backups and retries once on ENOSPC', async () => {
  const full = Object.assign(new Error('no space'), { code: 'ENOSPC', syscall: 'write', path: 'x.part' });
  const make = vi.spyOn(backups, 'makeBackup').mockRejectedValue(full);
  vi.spyOn(members, 'fetchClusterIdHex').mockResolvedValue('c1');
  const old = { ...entry, name: 'etcd-20260102T030000Z-00000001.db', sha256: '0'.repeat(64), mark: '1' };
  let entries: readonly backups.Manifest[] = [{ ...entry, mark: '2', timeMs: 1, contains: '0'.repeat(16) }, old];
  vi.spyOn(backups, 'readBackupCatalog').mockImplementation(async () => ({ entries, problems: [] }));
  vi.spyOn(backups, 'removeBackup').mockImplementation(async (_place, gone) => {
    entries = entries.filter((one) => one.name !== gone.name);
    return true;
  });
  const why = 'Error: write x.part: no space left on device\n';
  // Nothing is pruned without --keep, or if the backups belong to another cluster.
  expect(await run()).toMatchObject({ code: 6, stderr: why });
  vi.spyOn(members, 'fetchClusterIdHex').mockResolvedValueOnce('c2');
  expect(await run('--keep=1d')).toMatchObject({ code: 6, stderr: why });
  expect([entries.length, make.mock.calls.length]).toEqual([2, 2]);
  make.mockRejectedValueOnce(full).mockResolvedValueOnce({ entry, cleared: 0 });
  expect(await run('--keep=1d')).toMatchObject({ code: 0, stdout: line, stderr: 'removed 1 old backup\n' });
  expect(entries.map(({ name }) => name)).toEqual([entry.name]);
  // With nothing left to prune, there is no retry.
  expect(await run('--keep=1d')).toMatchObject({ code: 6, stderr: why });
  expect(make).toHaveBeenCalledTimes(5);
});

it('`backup run --keep` stops pruning on the stop signal', async () => {
  vi.spyOn(backups, 'makeBackup').mockResolvedValue({ entry, cleared: 0 });
  const old = ['1', '2', '3'].map((n) => ({
    ...entry,
    name: `etcd-20260102T030000Z-0000000${n}.db`,
    sha256: n.repeat(64),
    mark: n,
  }));
  const contains = old.map(({ sha256 }) => sha256.slice(0, 16)).join();
  vi.spyOn(backups, 'readBackupCatalog').mockResolvedValue({
    entries: [{ ...entry, mark: '4', timeMs: 1, contains }, ...old],
    problems: [],
  });
  const removed = vi.spyOn(backups, 'removeBackup').mockImplementation(async () => {
    stop.abort();
    return true;
  });
  const result = await run('--keep=1d', jsonErrors);
  expect([parseFailure(result), result.stdout]).toEqual([exitsWith(5, 'pruneInterrupted', entry.name), line]);
  expect(removed).toHaveBeenCalledOnce();
});

it('`backup run` revokes its marker lease when the backup fails after the snapshot', async () => {
  const taken = { clusterId: 'c1', memberId: 'm1', version: '3.7.0' };
  const take = vi.spyOn(members, 'fetchSnapshotFromBestMember').mockResolvedValue(taken);
  const revoked = vi.spyOn(marks, 'revokeMarkerLeases').mockResolvedValue();
  vi.spyOn(backups, 'makeBackup').mockImplementation(async (options) => {
    await options.take(
      () => undefined,
      () => undefined,
      7n,
      async () => undefined,
    );
    throw new BackupError('no room');
  });
  expect(await run()).toMatchObject({ code: 1, stderr: 'Error: no room\n' });
  expect(revoked.mock.calls.map(([, leases]) => leases)).toEqual([[7n]]);
  take.mockRejectedValue(new BackupError('no member'));
  expect(await run()).toMatchObject({ code: 1, stderr: 'Error: no member\n' });
  expect(revoked.mock.calls.map(([, leases]) => leases)).toEqual([[7n], []]);
});

// Tests backup monitoring: usage errors, /readyz and metrics, `verify --max-age` and `verify --restore`.
import { mkdtempSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
// Preload the backup module, so that the first test does not have to wait for its import.
import '../../../../src/backup/backups.ts';
import '../../../../src/commands/util/offline.ts';
import * as signals from '../../../../src/commands/process/signals.ts';
import { runCli, CliFixture } from '../../../support/command-line.ts';
import { freePorts, scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const tmp = scratch();
const newDir = (): string => mkdtempSync(join(tmp.dir, 'd'));
let cli: CliFixture;
let stop: AbortController;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ a: 'x'.repeat(100_000) });
});
beforeEach(() => {
  stop = new AbortController();
  vi.spyOn(signals, 'createStopSignal').mockReturnValue(stop.signal);
});
afterEach(() => {
  stop.abort();
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});
const verify = async (dir: string, ...words: string[]): Promise<unknown> =>
  (await runCli(['backup', 'verify', `--from=${dir}`, ...words])).code;

it.each([
  [['--to='], 128],
  [['--to=gs://bucket'], 1],
  [['--to=s3://'], 1],
  [['-w', 'fields'], 4],
  [['--cacert=missing.crt'], 128],
  [['--user=u', '--password-file=missing'], 128],
  [['--listen-metrics-urls=2382'], 128],
])('a long-running `backup run` exits immediately on the invalid flags %j', async (words, code) => {
  for (const mode of ['--continuous', '--every=1h'])
    expect((await cli.run([`--to=${newDir()}`, 'backup', 'run', mode, ...words])).code).toBe(code);
});

it('`backup run --every` exits with status 128 on an invalid endpoint', async () => {
  expect((await runCli(['backup', 'run', `--to=${newDir()}`, '--every=1h', '--endpoints=http://'])).code).toBe(128);
});

it.each(['--continuous', '--every=1h'])(
  '`backup run %s` serves readiness and metrics until it is stopped',
  async (mode) => {
    const url = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const running = cli.run(['backup', 'run', `--to=${newDir()}`, mode, `--listen-metrics-urls=${url}`]);
    await until('the job is ready', async () => (await fetch(`${url}/readyz`).catch(() => undefined))?.status === 200);
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(
      /^tsetcd_backup_last_full_backup_timestamp_seconds [1-9]/m,
    );
    stop.abort();
    expect((await running).code).toBe(0);
    await expect(fetch(`${url}/livez`)).rejects.toThrow();
  },
);

it('verify --max-age fails without a recent backup', async () => {
  const dir = newDir();
  expect(await verify(dir, '--max-age=1h')).toBe(1);
  await cli.run(['backup', 'run', `--to=${dir}`]);
  expect([await verify(dir, '--max-age=1h'), await verify(dir, '--max-age=1ms')]).toEqual([0, 1]);
  for (const words of [['--max-age=0'], ['--max-age=1h', 'name'], ['--at=1h']])
    expect(await verify(dir, ...words)).toBe(128);
});

it('verify --restore test-restores a backup with auth enabled, and leaves no temporary files', async () => {
  const [dir, temporary] = [newDir(), newDir()];
  for (const line of [
    'user add root:pw',
    'user grant-role root root',
    'auth enable',
    `--user=root:pw backup run --to=${dir}`,
  ])
    await cli.run(line.split(' '));
  vi.stubEnv('TMPDIR', temporary);
  const { code, stdout } = await runCli(['backup', 'verify', `--from=${dir}`, '--restore']);
  expect([code, /revision 2\b/.test(stdout)]).toEqual([0, true]);
  expect(await verify(dir, '--restore', '--quota-backend-bytes=50000')).toBe(1);
  expect(readdirSync(temporary)).toEqual([]);
});

it('`verify --max-age` needs --cluster-id if two clusters are backed up in turn, but not if one follows the other', async () => {
  const dir = newDir();
  const [one, other] = await Promise.all(
    ['one', 'other'].map((token) => CliFixture.open({ 'initial-cluster-token': token })),
  );
  const backUp = async (from: CliFixture) => JSON.parse(await from.ok(['backup', 'run', `--to=${dir}`, '-w=json']));
  const { clusterId } = await backUp(one);
  expect((await backUp(other)).clusterId).not.toBe(clusterId);
  expect(await verify(dir, '--max-age=1h')).toBe(0);
  await backUp(one);
  const checked = await runCli(['backup', 'verify', `--from=${dir}`, '--max-age=1h']);
  expect(checked).toMatchObject({ code: 1, stdout: expect.stringContaining(`--cluster-id=${clusterId}`) });
  expect(await verify(dir, '--max-age=1h', `--cluster-id=${clusterId}`)).toBe(0);
});

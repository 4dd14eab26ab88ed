// Tests `lock --once-per`, and the statuses of `lock` with that flag or `--conflict-exit-code`.
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { Relay } from '../../../support/net/relay.ts';
import { until } from '../../../support/wait.mjs';

let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open({ 'bcrypt-cost': 4 })));
beforeEach(async () => void (await cli.member.client.delete('', { prefix: true })));
const lock = (flags: string, job = 'echo ran'): string[] => ['lock', ...flags.split(' '), '--', ...job.split(' ')];
const minutesAgo = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();

async function holdLock(name: string): Promise<void> {
  const { ID: lease } = await cli.member.client.grantLease(600);
  await cli.member.client.put(`${name}/${lease.toString(16)}`, '', { lease });
}

describe('--once-per', () => {
  it('repeats a failed job, skips a successful one silently, and leaves only a leased time', async () => {
    expect((await cli.run(lock('job --once-per 1h', 'false'))).code).toBe(1);
    expect(await cli.pairs('')).toEqual({});
    expect(await cli.ok(lock('job --once-per 1h'))).toBe('ran\n');
    expect(await cli.ok(lock('job --once-per 1h'))).toBe('');
    const { kvs } = await cli.member.client.get('', { prefix: true });
    expect(kvs.map(({ key }) => Buffer.from(key).toString())).toEqual(['job.last-run']);
    expect((await cli.member.client.leaseTimeToLive(kvs[0]!.lease)).grantedTTL).toBe(7260);
  });

  it('runs after an old time, and with a warning after one far in the future', async () => {
    await cli.put({ 'job.last-run': minutesAgo(55) });
    expect(await cli.ok(lock('job --once-per 1h'))).toBe('ran\n');
    await cli.put({ 'job.last-run': minutesAgo(-120) });
    expect(await cli.run(lock('job --once-per 1h'))).toMatchObject({
      code: 0,
      stdout: 'ran\n',
      stderr: expect.stringContaining('future'),
    });
  });

  it('refuses a value that is not a time, and releases the lock', async () => {
    await cli.put({ 'job.last-run': '5' });
    expect(await cli.failure(lock('job --once-per 1h'))).toEqual(exitsWith(125, 'invalidLastRun'));
    expect(await cli.pairs('')).toEqual({ 'job.last-run': '5' });
  });
});

it.each([
  ['job --once-per 0s -- true', 'flagOutOfRange'],
  ['job --once-per 1h --limit 2 -- true', 'conflictingFlags'],
  ['job --once-per 1h', 'commandRequired'],
  ['job --conflict-exit-code 0 -- true', 'conditionRequired'],
])('`lock %s` is refused', async (line, reason) => {
  expect(await cli.failure(['lock', ...line.split(' ')])).toEqual(exitsWith(128, reason));
});

it.each([
  ['--try --conflict-exit-code 99', 99, 'lockHeld'],
  ['--timeout 50ms --conflict-exit-code 99', 99, 'lockTimedOut'],
  ['--try --once-per 1h', 1, 'lockHeld'],
])('with %s, a held lock gives status %i', async (flags, code, reason) => {
  await holdLock('job');
  expect(await cli.failure(lock(`job ${flags}`))).toEqual(exitsWith(code, reason));
});

it("--conflict-exit-code leaves a failed job's status alone", async () => {
  expect((await cli.run(lock('job --try --conflict-exit-code 0', 'false'))).code).toBe(1);
});

it.each([
  ['', 1],
  [' --conflict-exit-code 0', 125],
])('a --timeout%s that expires in an outage is not a conflict', async (flag, code) => {
  await holdLock('job');
  const relay = await Relay.start(cli.member.endpoints[0]!);
  onTestFinished(() => relay.close());
  const failure = cli.failure(lock(`job --timeout 2s${flag}`), { env: { ETCDCTL_ENDPOINTS: relay.endpoint } });
  let hasEnded = false;
  void failure.finally(() => (hasEnded = true));
  await until('the waiter', async () => hasEnded || Object.keys(await cli.pairs('job/')).length === 2);
  relay.disconnect();
  expect(await failure).toEqual(exitsWith(code, 'contextDeadlineExceeded'));
});

it('a user who could not record the run is refused before the job, with a name that works', async () => {
  const own = await CliFixture.open({ 'bcrypt-cost': 4 });
  for (const line of [
    ...['user add root:pw', 'user grant-role root root', 'user add app:pw', 'role add app', 'user grant-role app app'],
    ...['role grant-permission app readwrite solo/ --prefix', 'role grant-permission app read solo.last-run'],
    'auth enable',
  ])
    await own.run(line.split(' '));
  const env = { ETCDCTL_USER: 'app:pw' };
  const failure = await own.failure(lock('solo --once-per 1h'), { env });
  expect(failure).toEqual(exitsWith(125, 'permissionDenied', 'solo/run'));
  expect(failure.hint).toBeUndefined();
  expect(await own.ok(lock('solo/run --once-per 1h'), { env })).toBe('ran\n');
});

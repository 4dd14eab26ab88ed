// Tests `lock --once-per`, and the statuses of `lock` with that flag or `--conflict-exit-code`.
import { readFileSync } from 'node:fs';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { readLastRun, writeLastRun } from '../../../../src/bulk/locks/last-run.ts';
import { Session } from '../../../../src/client/concurrency/session.ts';
import { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { Relay } from '../../../support/net/relay.ts';
import { stubModule } from '../../../support/stub-module.ts';
import { until } from '../../../support/wait.mjs';

let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open({ 'bcrypt-cost': 4 })));
beforeEach(async () => void (await cli.member.client.delete('', { prefix: true })));
const lock = (flags: string, job = 'echo ran'): string[] => ['lock', ...flags.split(' '), '--', ...job.split(' ')];
const oldest = { prefix: true, sort: { by: 'CREATE', order: 'ASCEND' } } as const;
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

  it('lets a caller that has waited for several periods stand for those behind it', async () => {
    await holdLock('job');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2027, 0, 1) });
    onTestFinished(() => void vi.useRealTimers());
    const waiter = cli.start(lock('job --once-per 1h'));
    await until('the waiter', async () => Object.keys(await cli.pairs('job/')).length === 2);
    vi.setSystemTime(Date.UTC(2027, 0, 1, 4, 30));
    await cli.member.client.delete((await cli.member.client.get('job/', oldest)).kvs[0]!.key);
    expect(await waiter.done).toMatchObject({ code: 0, stdout: 'ran\n' });
    expect(await cli.pairs('')).toEqual({ 'job.last-run': '2027-01-01T04:00:00.000Z' });
  });

  it('refuses a value that is not a time, and releases the lock', async () => {
    await cli.put({ 'job.last-run': '5' });
    expect(await cli.failure(lock('job --once-per 1h'))).toEqual(exitsWith(125, 'invalidLastRun'));
    expect(await cli.pairs('')).toEqual({ 'job.last-run': '5' });
  });

  it('reads and writes version 1 of the stored time', async () => {
    const sample = readFileSync(new URL('../../../data/last-run-1.txt', import.meta.url), 'utf8');
    const run = { name: 'job', periodMs: 1000, startedAtMs: Date.UTC(2027, 0, 8, 3, 4, 5, 678) };
    await cli.put({ 'job.last-run': sample });
    expect(await readLastRun(cli.member.client, run, {})).toBe(run.startedAtMs);
    await writeLastRun(cli.member.client, { ...run, name: 'new' }, {});
    expect(await cli.pairs('new')).toEqual({ 'new.last-run': sample });
  });

  it('gives up after the command timeout if the cluster is down at the start', async () => {
    const relay = await Relay.start(cli.member.endpoints[0]!);
    onTestFinished(() => relay.close());
    relay.disconnect();
    const env = { ETCDCTL_ENDPOINTS: relay.endpoint, ETCDCTL_COMMAND_TIMEOUT: '200ms' };
    expect(await cli.failure(lock('job --once-per 1h'), { env })).toEqual(exitsWith(125, 'contextDeadlineExceeded'));
  }, 15_000);
});

it.each([
  ['job --once-per 0s -- true', 'flagOutOfRange'],
  ['job --once-per 1h --limit 2 -- true', 'conflictingFlags'],
  ['jobs/ --once-per 1h -- true', 'invalidLockName'],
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

it.each(['50ms', '3s'])('a holder that leaves just as --timeout %s expires is not an outage', async (timeout) => {
  await holdLock('job');
  const { close } = Session.prototype;
  const { call } = CommandInvocation.prototype;
  let released: Promise<unknown> | undefined;
  // The waiter closes its session when it gives up. Its next read must find the queue empty.
  const restoreClose = stubModule(Session.prototype, {
    close(this: Session, options) {
      released = cli.member.client.delete('job/', { prefix: true });
      return close.call(this, options);
    },
  });
  const restoreCall = stubModule(CommandInvocation.prototype, {
    call: async function (this: CommandInvocation, ...args: Parameters<typeof call>) {
      await released;
      return call.apply(this, args);
    } as typeof call,
  });
  onTestFinished(() => void [restoreClose(), restoreCall()]);
  const failure = await cli.failure(lock(`job --timeout ${timeout} --conflict-exit-code 99`));
  expect(failure).toEqual(exitsWith(99, 'lockTimedOut'));
});

it.each(['job', 'job --once-per 1h', 'job --timeout 1h --conflict-exit-code 0'])(
  'a signal ends the wait of `lock %s` with status 1',
  async (flags) => {
    await holdLock('job');
    const waiter = cli.start(lock(flags));
    await until('the waiter', async () => Object.keys(await cli.pairs('job/')).length === 2);
    waiter.interrupt();
    expect(await waiter.done).toMatchObject({ code: 1, stdout: '' });
  },
);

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

// Tests `lock` and `elect` when their lease is lost, or when they are interrupted while waiting.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Auth, Lease } from '../../../../src/api/gen/methods.ts';
import { Client, connect } from '../../../../src/client/index.ts';
import { clientClock } from '../../../../src/client/timers.ts';
import { Txn } from '../../../../src/client/txn.ts';
import { Session } from '../../../../src/client/concurrency/session.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { Relay } from '../../../support/net/relay.ts';
import { scratch } from '../../../support/scratch.ts';
import { delayLogins } from '../../../support/recovery/slow-login.ts';
import { until } from '../../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

let cli: CliFixture;
const dir = scratch().dir;
const stop = join(dir, 'stop');
beforeAll(async () => {
  cli = await CliFixture.open();
});
afterEach(() => void vi.restoreAllMocks());

/** Returns the lease of the first key under `prefix`. */
const leaseAt = async (prefix: string): Promise<bigint> =>
  (await cli.member.client.get(prefix, { prefix: true })).kvs[0]?.lease ?? 0n;
const grantedTo = async (ID: bigint): Promise<number> =>
  (await cli.member.client.call(Lease.leaseTimeToLive, { ID })).grantedTTL;

it.each([
  [[], 10],
  [['--ttl=30'], 30],
  [['--ttl=2m'], 120],
  [['--ttl=0'], 60],
  [['--ttl=-5'], 60],
])('`lock` with flags %j uses a lease TTL of %d seconds', async (words, seconds) => {
  const held = cli.start(['lock', 'l', ...words]);
  await held.waitForOutput(/^l\/[0-9a-f]+\n\n$/);
  expect(await grantedTo(await leaseAt('l/'))).toBe(seconds);
  held.interrupt();
  expect(await held.done).toMatchObject({ code: 0, stderr: '' });
});

it('`lock` exits with "session expired" when its lease is revoked', async () => {
  const held = cli.start(['lock', 'l', '--ttl=2']);
  await held.waitForOutput('l/');
  await cli.member.client.call(Lease.leaseRevoke, { ID: await leaseAt('l/') });
  expect(await held.done).toMatchObject({ code: 1, stderr: 'Error: session expired\n' });
});

it('`elect` exits with "session expired" when its lease is revoked', async () => {
  const create = Session.create.bind(Session);
  vi.spyOn(Session, 'create').mockImplementation((client) => create(client, { ttlSeconds: 2 }));
  const leader = cli.start(['elect', 'e', 'me']);
  await leader.waitForOutput(/^e\/[0-9a-f]+\nme\n$/);
  await cli.member.client.call(Lease.leaseRevoke, { ID: await leaseAt('e/') });
  expect(await leader.done).toMatchObject({ code: 1, stderr: 'Error: elect: session expired\n' });
});

it.each([
  [['lock', 'gone'], ''],
  [['elect', 'gone', 'me'], 'elect: '],
])('%j exits with status 1 when its key is deleted', async (words, what) => {
  const held = cli.start([jsonErrors, ...words]);
  await held.waitForOutput('gone/');
  await cli.member.client.delete('gone/', { prefix: true });
  expect(parseFailure(await held.done)).toEqual(exitsWith(1, 'lockKeyDeleted', what));
});

it('`elect` removes its candidate key when interrupted while waiting', async () => {
  const { ID } = await cli.member.client.grantLease(600);
  await cli.member.client.put(`e/${ID.toString(16)}`, 'other', { lease: ID });
  const waiting = cli.start(['elect', 'e', 'me']);
  await expect
    .poll(async () => Object.values(await cli.pairs('e/')).sort(), { timeout: 30_000 })
    .toEqual(['me', 'other']);
  waiting.interrupt();
  expect(await waiting.done).toMatchObject({ code: 1, stdout: '', stderr: 'Error: context canceled\n' });
  expect(Object.values(await cli.pairs('e/'))).toEqual(['other']);
});

it.each([
  ['lock', 'late'],
  ['elect', 'late', 'me'],
])('`%s` leaves no key when it is interrupted while that key is being written', async (...words) => {
  const create = vi.spyOn(Session, 'create');
  const commit = vi.spyOn(Txn.prototype, 'commit');
  commit.mockImplementation(async (options) => {
    await once(options!.signal!, 'abort');
    throw options!.signal!.reason;
  });
  const waiting = cli.start(words);
  await until('the write', () => commit.mock.calls.length > 0);
  waiting.interrupt();
  expect(await waiting.done).toMatchObject({ code: 1, stderr: 'Error: context canceled\n' });
  const { lease } = await create.mock.results[0]!.value;
  const late = cli.member.client.put(`late/${lease.toString(16)}`, '', { lease });
  await expect(late).rejects.toMatchObject({ reason: 'leaseNotFound' });
});

it('`lock --try` and `--timeout` do not run the command while the lock is held', async () => {
  const held = cli.start(['lock', 'l']);
  await held.waitForOutput('l/');
  const { kvs } = await cli.member.client.get('l/', { prefix: true });
  const command = ['--', 'sh', '-c', 'echo ran'];
  // Only one command can run in this process at a time, so stop the holder and recreate its key directly.
  held.interrupt();
  await held.done;
  const { ID } = await cli.member.client.grantLease(600);
  await cli.member.client.put(kvs[0]?.key ?? 'l/1', '', { lease: ID });
  for (const [flag, failure] of [
    ['--try', exitsWith(1, 'lockHeld')],
    ['--timeout=0s', exitsWith(1, 'lockHeld')],
    ['--timeout=200ms', exitsWith(1, 'lockTimedOut', '0.2 s')],
  ] as const) {
    const result = await cli.run([jsonErrors, 'lock', flag, 'l', ...command]);
    expect([parseFailure(result), result.stdout]).toEqual([failure, '']);
    expect(Object.keys(await cli.pairs('l/'))).toHaveLength(1);
  }
  await cli.member.client.revokeLease(ID);
  for (const flag of ['--try', '--timeout=1m']) expect(await cli.ok(['lock', flag, 'l', ...command])).toBe('ran\n');
});

it('`etcdctl lock` lets its command run on after the lock is lost', async () => {
  const running = cli.start(
    ['lock', 'l', '--', 'sh', '-c', 'echo runs; while [ ! -e "$STOP" ]; do sleep 0.05; done; kill -TERM $$'],
    { program: 'etcdctl', env: { PATH: process.env['PATH'], STOP: stop } },
  );
  await running.waitForOutput('runs');
  await cli.member.client.delete('l/', { prefix: true });
  writeFileSync(stop, '');
  expect(await running.done).toMatchObject({ code: 255, stderr: 'Error: signal: terminated\n' });
});

it.each(['--timeout=30s', '--try', '--limit=2'])('`lock` refuses its own flag %s after the command', async (flag) => {
  expect(await cli.failure(['lock', 'l', 'true', flag])).toEqual(exitsWith(128, 'ambiguousFlag', 'put --'));
});

it('`lock` releases its lock when the login after a password change takes over a second', async () => {
  const secured = await CliFixture.open({ 'bcrypt-cost': 4 });
  const root = { name: 'root', password: 'secret' };
  await secured.member.client.call(Auth.userAdd, root);
  await secured.member.client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await secured.member.client.call(Auth.authEnable, {});
  const admin = connect({ endpoints: secured.member.endpoints, username: root.name, password: root.password });
  onTestFinished(() => admin.close());
  const flag = join(dir, 'password-changed');
  const job = `echo started; until [ -e '${flag}' ]; do sleep 0.02; done`;
  const held = secured.start(['--user=root:secret', 'lock', 'slow', '--ttl=600', '--', 'sh', '-c', job]);
  await until('the lock', async () => (await admin.list('slow/')).length === 1);
  await held.waitForOutput('started');
  delayLogins();
  await admin.call(Auth.userChangePassword, root);
  writeFileSync(flag, '');
  expect(await held.done).toMatchObject({ code: 0, stderr: '' });
  expect(await admin.list('slow/')).toEqual([]);
});

it('`lock` gives up releasing its lock in an outage, however long --command-timeout is', async () => {
  const own = await CliFixture.open();
  const flag = join(dir, 'member-stopped');
  const job = `echo started; until [ -e '${flag}' ]; do sleep 0.02; done`;
  const held = own.start(['--command-timeout=10m', 'lock', 'outage', '--ttl=600', '--', 'sh', '-c', job]);
  await held.waitForOutput('started');
  await own.close();
  writeFileSync(flag, '');
  expect(await held.done).toMatchObject({ code: 0, stderr: expect.stringContaining('could not be released') });
});

it('`lock` does not start its command if the first renewal leaves no time', async () => {
  const { keepLease } = Client.prototype;
  vi.spyOn(Client.prototype, 'keepLease').mockImplementation(function (this: Client, ...args) {
    const kept = keepLease.apply(this, args);
    // As after a response that took nearly the whole TTL. The session's own lease, of 600 s, stays valid.
    const deadline = { get: () => clientClock.mono() + 200, set: () => undefined };
    if (args[1] !== 600) Object.defineProperty(kept, 'deadline', deadline);
    return kept;
  });
  const failure = await cli.failure(['lock', 'overdue', '--ttl=600', '--', 'true']);
  expect(failure).toEqual(exitsWith(75, 'lockLost', 'could not be renewed in time, so the command was not started'));
});

it('`lock` names all its modes after an invalid --kill-mode', async () => {
  const result = await cli.run(['lock', 'l', '--kill-mode=all', '--', 'true']);
  expect(result).toMatchObject({ code: 128, stderr: expect.stringContaining('on-loss, control-group or mixed') });
});

it.each([
  ['lock', 'gap'],
  ['elect', 'gap', 'me'],
])('`%s` leaves no key when it is interrupted during a gap of over a second', async (...words) => {
  await cli.member.client.delete('gap/', { prefix: true });
  await cli.member.client.put('gap/1', '', { ttl: 600 });
  const relay = await Relay.start(cli.member.endpoints[0]!);
  onTestFinished(() => relay.close());
  const { close } = Session.prototype;
  vi.spyOn(Session.prototype, 'close').mockImplementation(function (this: Session, options) {
    setTimeout(() => relay.heal(), 1500);
    return close.call(this, options);
  });
  const waiter = cli.start(words, { env: { ETCDCTL_ENDPOINTS: relay.endpoint } });
  await until('the waiter', async () => Object.keys(await cli.pairs('gap/')).length === 2);
  relay.disconnect();
  waiter.interrupt();
  expect(await waiter.done).toMatchObject({ code: 1 });
  expect(await cli.pairs('gap/')).toEqual({ 'gap/1': '' });
});

it.each([
  ['tsetcd', 'global'],
  ['etcdctl', 'nested'],
] as const)('`%s elect --listen` names the %s leader beside a nested election', async (program, leader) => {
  await cli.member.client.put(`${program}/eu/1a`, 'nested', { ttl: 600 });
  await cli.member.client.put(`${program}/1b`, 'global', { ttl: 600 });
  const listener = cli.start(['elect', '--listen', program], { program });
  await listener.waitForOutput(/nested|global/);
  listener.interrupt();
  expect((await listener.done).stdout).toMatch(new RegExp(`^\\S+\\n${leader}\\n$`));
});

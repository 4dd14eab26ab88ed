// Tests `locks`, and what a waiting `lock` says.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { until } from '../../../support/wait.mjs';

let cli: CliFixture;
beforeEach(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
});
afterEach(() => cli.close());

const ok = (line: string): Promise<string> => cli.ok(line.split(' '));
const list = async (more = ''): Promise<Record<'holders' | 'waiters', [{ since: string }]>[]> =>
  JSON.parse(await ok(`locks -w json${more}`)).locks;
/** Joins the queue of a lock, and returns the lease. */
async function enqueue(name: string, login = '', value = ''): Promise<string> {
  const lease = (await ok(`lease grant 600${login}`)).split(' ')[1]!;
  await ok(`put ${name}/${lease.replace(/^0+/, '')} ${value} --lease=${lease}${login}`);
  return lease;
}

it('`locks` lists holders and waiters, and prints a command that releases the lock', async () => {
  const [first, second] = [await enqueue('jobs/a'), await enqueue('jobs/a')];
  await enqueue('primary', '', 'host-1');
  await enqueue('web', '', '{"Op":0,"Addr":"host:80"}');
  expect(await list()).toMatchObject([
    { name: 'jobs/a', holders: [{ lease: first, ttl: expect.closeTo(590, -2) }], waiters: [{ lease: second }] },
    { name: 'primary', holders: [{ value: 'host-1' }], waiters: [] },
  ]);
  const { stderr } = await cli.run(['locks', 'jobs/'], { terminal: true });
  await ok(/tsetcd (.*)/.exec(stderr)![1]!);
  expect(await list(' --namespace=jobs/')).toMatchObject([{ name: 'a', holders: [{ lease: second }] }]);
});

it('`locks` dates a holder from the handover, not from when it began to wait', async () => {
  const first = await enqueue('job');
  await enqueue('job');
  const queuedMs = Date.parse((await list())[0]!.waiters[0].since);
  await until('a later second', () => Date.now() > queuedMs + 2000);
  await cli.put({ a: '', b: '' });
  await ok(`lease revoke ${first}`);
  await cli.put({ a: '', b: '', c: '' });
  expect(Date.parse((await list())[0]!.holders[0].since)).toBeGreaterThan(queuedMs);
});

it('`locks` names a leftover key without a lease as the holder', async () => {
  const key = 'job/694d81417acd4754';
  await cli.put({ [key]: '', 'app/port': '80' });
  expect(await list(' app/')).toEqual([]);
  expect(await list(' job')).toMatchObject([{ holders: [{ key }] }]);
  const lease = await enqueue('job');
  expect(await list()).toMatchObject([{ holders: [{ key }], waiters: [{ lease }] }]);
});

it('`locks` shows the user to all who may read the lock, and the address only to root', async () => {
  for (const line of [
    'user add root:pw',
    'user add ann:pw',
    'role add r',
    'role grant-permission r readwrite jobs/ --prefix',
    'user grant-role ann r',
    'auth enable',
  ])
    await ok(line);
  await enqueue('secret', ' --user=root:pw');
  await ok(`lease keep-alive --once ${await enqueue('jobs/a', ' --user=ann:pw')} --user=ann:pw`);
  expect(await ok('locks jobs/ --user=root:pw')).toMatch(/user ann, renewed from 127\.0\.0\.1:\d+\n$/);
  expect(await ok('locks jobs/ --user=ann:pw')).toMatch(/user ann\n$/);
  expect((await cli.fails(['locks', '*', '--user=ann:pw'])).error).toContain('permission denied');
});

it('a waiting `lock` names the holder once on a terminal, and is silent in a script', async () => {
  const lease = await enqueue('job');
  expect((await cli.run(['lock', 'job', '--timeout=2500ms'])).stderr).not.toContain('waiting');
  const waiter = cli.start(['lock', 'job', 'true'], { terminal: true });
  await until('the holder to be named', () => waiter.stderr.includes(`held by lease ${lease}`));
  await cli.member.client.revokeLease(BigInt(`0x${lease}`));
  expect((await waiter.done).code).toBe(0);
  expect(waiter.stderr.match(/waiting for/g)).toHaveLength(1);
});

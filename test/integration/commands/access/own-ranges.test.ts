// Tests that a restricted user can browse without naming a prefix, and without causing a denial.
import { afterEach, beforeAll, expect, it, vi } from 'vitest';
import { DenialSlot } from '../../../../src/commands/cli/errors/denial.ts';
import { CliFixture } from '../../../support/command-line.ts';

let cli: CliFixture;
const denials = vi.spyOn(DenialSlot.prototype, 'record');
const run = (line: string, user = 'app:pw') => cli.run(line.split(' '), { env: { ETCDCTL_USER: user } });
afterEach(() => void denials.mockClear());

beforeAll(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
  await cli.put({ 'billing/secret': 'v', 'inbox/x': 'v', shared: 'v', 'web/a': 'v', 'web/sub/b': 'v' });
  const { ID: lease } = await cli.member.client.grantLease(600);
  await cli.member.client.put(`web/lock/${lease.toString(16)}`, '', { lease });
  const grants = ['readwrite web/ --prefix', 'read web/sub/ --prefix', 'read shared', 'write inbox/ --prefix'];
  for (const line of [
    ...['user add root:pw', 'user grant-role root root', 'user add app:pw', 'role add app', 'user grant-role app app'],
    ...grants.map((grant) => `role grant-permission app ${grant}`),
    'auth enable',
  ])
    expect((await cli.run(line.split(' '))).code, line).toBe(0);
});

it.each([
  ['find', /^shared\nweb\/a\nweb\/lock\/\w+\nweb\/sub\/b\n$/],
  ['tree', /^\/ \(4\)\n/],
  ['du -w json', /"total":{"name":"[^,]*,"keys":4,/],
  ['locks', /^web\/lock\n {2}holder/],
])('`%s` shows the readable keys, and names their ranges', async (line, output) => {
  expect(await run(line)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(output),
    stderr: 'showing only what this user may read: the key "shared", the prefix "web/"\n',
  });
  expect(denials).not.toHaveBeenCalled();
});

it("find limits its pattern's own prefix in the same way", async () => {
  expect(await run('find --name w*/a')).toMatchObject({ code: 0, stdout: 'web/a\n' });
  expect(await run('find --name web/?')).toMatchObject({ code: 0, stdout: 'web/a\n', stderr: '' });
});

it.each([
  ['', ['shared', 'web/']],
  ['w', ['web/']],
  ['web/s', ['web/sub/']],
  ['bill', []],
])('Tab after %j offers %j', async (typed, expected) => {
  // Completion gives up quickly on a busy machine.
  await expect
    .poll(async () => (await run(`__complete get ${typed}`)).stdout.match(/^[^\t\n:]+/gm) ?? [], { timeout: 30_000 })
    .toEqual(expected);
  expect(denials).not.toHaveBeenCalled();
});

it.each(['tree billing/', 'tree *', 'get --prefix', 'find --namespace billing/', 'find --name bill*/x'])(
  '`%s` is denied',
  async (line) => {
    expect(await run(line)).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('permission denied'),
    });
    expect(denials).toHaveBeenCalled();
  },
);

it('top watches the readable keys', async () => {
  const { stdout } = await run('top --once -w json');
  expect(JSON.parse(stdout).changes).toEqual({ keys: [], prefixes: [] });
});

it('endpoint health --wait does not keep trying a wrong password', async () => {
  for (const flags of ['', ' --cluster'])
    expect((await run(`endpoint health --wait 1h${flags}`, 'app:no')).code).toBe(1);
});

it('roles do not limit a listing for root, or once authentication is off', async () => {
  const all = { code: 0, stdout: expect.stringContaining('billing/secret'), stderr: '' };
  expect(await run('find', 'root:pw')).toMatchObject(all);
  await run('auth disable', 'root:pw');
  expect(await run('find')).toMatchObject(all);
});

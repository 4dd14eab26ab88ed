// Tests the record of denied calls on a real member: who sees it, and that its commands allow the calls.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Auth, KV, Lease } from '../../../../src/api/gen/methods.ts';
import { Usage } from '../../../../src/api/gen/tsetcdpb.ts';
import { summarizeDenials } from '../../../../src/api/denials.ts';
import { type Client, connect } from '../../../../src/client/index.ts';
import { program, startSingleMember } from '../../../support/member.ts';

let member: Awaited<ReturnType<typeof startSingleMember>>;
let root: Client;
const clients: Client[] = [];
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const denied = { reason: 'permissionDenied' };

function open(username?: string): Client {
  clients.push(connect({ endpoints: [member.endpoint], ...(username && { username, password: 'p' }) }));
  return clients.at(-1)!;
}

async function bash(script: string, user = 'root'): Promise<string> {
  const env = { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint, ETCDCTL_USER: `${user}:p` };
  const words = ['-c', `tsetcd() { "$0" "$@"; }; ${script}`, program];
  return (await promisify(execFile)('bash', words, { env })).stdout;
}

async function addUser(name: string, roles = [name]): Promise<Client> {
  await root.call(Auth.userAdd, { name, password: 'p' });
  for (const role of roles) {
    await root.call(Auth.roleAdd, { name: role }).catch(() => undefined);
    await root.call(Auth.userGrantRole, { user: name, role });
  }
  return open(name);
}

const denialsOf = async (user: string) =>
  summarizeDenials([await root.call(Usage.report, {})]).filter((d) => d.user === user);
const allow = async (user: string): Promise<string> =>
  bash(`set -e; ${[...new Set((await denialsOf(user)).flatMap((d) => d.commands))].join('\n')}`);

beforeAll(async () => {
  member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
  root = open();
  const admin = await addUser('root');
  await root.call(Auth.authEnable, {});
  root = admin;
});
afterAll(async () => {
  for (const client of clients) client.close();
  await member.remove();
});

it('top and doctor show a denial to root alone, after its client has disconnected', async () => {
  const shop = await addUser('shop');
  for (let i = 0; i < 2; i++) await expect(shop.list('secret/')).rejects.toMatchObject(denied);
  shop.close();
  await addUser('other');
  const commands = 'tsetcd doctor; tsetcd top --once; true';
  const entry =
    /^denied +shop: Range needs read access to the prefix "secret\/" \(2 times, \d+ s ago\)\n +tsetcd role grant-permission shop read secret\/ --prefix --extend$/gm;
  expect((await bash(commands)).match(entry)).toHaveLength(2);
  expect(await bash(commands, 'other')).not.toContain('secret/');
});

it.each([
  ['binary', { key: bytes("/jfs\xfd'\x1b\n") }],
  ['zero-byte', { key: bytes('inode\0\0\x01') }],
  ['dash', { key: bytes('-a b') }],
  ['long', { key: bytes('k'.repeat(100_000)) }],
  ['range', { key: bytes('a/x\0'), rangeEnd: bytes('c') }],
  ['open-range', { key: bytes('z'), rangeEnd: bytes('\0') }],
])('the suggested command is short text, and allows the read: %s', async (name, range) => {
  const client = await addUser(name);
  await expect(client.call(KV.range, range)).rejects.toMatchObject(denied);
  const [{ needs, commands, grant }] = await denialsOf(name);
  expect(needs).toBe(`read access to ${grant?.range}`);
  expect([needs, ...commands].join()).toMatch(/^[ -~]{1,700}$/);
  await allow(name);
  await client.call(KV.range, range);
  expect(await denialsOf(name)).toMatchObject([{ count: 1, isAllowedNow: true, commands: [] }]);
});

it('a suggested write permission keeps the read permission, and goes to a role that is not shared', async () => {
  await addUser('reader', ['all-staff']);
  const client = await addUser('writer', ['all-staff', 'mine']);
  await root.call(Auth.roleGrantPermission, { name: 'mine', perm: { key: bytes('k') } });
  await expect(client.put('k', 'v')).rejects.toMatchObject(denied);
  expect(await denialsOf('writer')).toMatchObject([
    { commands: ['tsetcd role grant-permission mine write k --extend'] },
  ]);
  await allow('writer');
  expect((await root.call(Auth.roleGet, { role: 'mine' })).perm).toMatchObject([{ permType: 2 }]);
});

it('the suggested commands allow a lock to a user without a role, also under another lease', async () => {
  await addUser('locker', []);
  await root.call(Auth.roleAdd, { name: 'locker' });
  const lock = (): Promise<string> => bash('tsetcd lock jobs -- echo held', 'locker');
  await expect(lock()).rejects.toThrow('permission denied');
  await allow('locker');
  expect(await lock()).toBe('held\n');
  expect((await root.call(Auth.userGet, { name: 'locker' })).roles).toEqual(['only-locker']);
});

it('names the key of a lease that denies a call, and suggests nothing for an administrative call', async () => {
  const client = await addUser('renewer');
  const { ID } = await root.grantLease(600);
  await root.put('leased', '', { lease: ID });
  await expect(client.call(Lease.leaseRevoke, { ID })).rejects.toMatchObject(denied);
  await expect(client.call(Lease.leaseLeases, {})).rejects.toMatchObject(denied);
  await expect(client.call(Auth.userList, {})).rejects.toMatchObject(denied);
  expect(await denialsOf('renewer')).toMatchObject([
    { call: 'UserList', needs: 'the root role', commands: [] },
    { call: 'LeaseRevoke', needs: 'write access to the key "leased"' },
  ]);
});

it('doctor suggests a new role instead of a shared one', async () => {
  for (const name of ['bob', 'carol']) await addUser(name, ['team']);
  await expect((await addUser('alice', ['team'])).get('plans')).rejects.toMatchObject(denied);
  expect(await bash('tsetcd doctor; true')).toMatch(
    /role add only-alice\n +tsetcd user grant-role alice only-alice\n +tsetcd role grant-permission only-alice read plans --extend\n/,
  );
});

it('suggests no command for a deleted user', async () => {
  await expect((await addUser('leaver')).get('plans')).rejects.toMatchObject(denied);
  await root.call(Auth.userDelete, { name: 'leaver' });
  expect(await denialsOf('leaver')).toMatchObject([{ userExists: false, grant: undefined, commands: [] }]);
});

it('suggests a new role, and not one that was revoked from the user', async () => {
  const client = await addUser('demoted', ['only-demoted']);
  await root.call(Auth.userRevokeRole, { name: 'demoted', role: 'only-demoted' });
  await expect(client.get('plans')).rejects.toMatchObject(denied);
  expect(await denialsOf('demoted')).toMatchObject([{ grant: { role: 'only-demoted-2', isNewRole: true } }]);
});

it('user list -w grid shows the roles and ranges of each user', async () => {
  await addUser('nobody', []);
  await addUser('viewer');
  await bash('tsetcd role grant-permission viewer read pages/ --prefix');
  const rows = (await bash('tsetcd user list -w grid')).split('\n').map((row) => row.replace(/[│| ]+/g, ' ').trim());
  expect(rows).toEqual(
    expect.arrayContaining(['root root readwrite all keys', 'viewer viewer read the prefix "pages/"', 'nobody']),
  );
});

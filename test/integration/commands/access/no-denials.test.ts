// Tests that the work of a user within its own permissions adds nothing to root's list of denials.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { summarizeDenials } from '../../../../src/api/denials.ts';
import { Auth } from '../../../../src/api/gen/methods.ts';
import { Usage } from '../../../../src/api/gen/tsetcdpb.ts';
import { connect, RWMutex, Session, Topic } from '../../../../src/client/index.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';

const { dir } = scratch();
let cli: CliFixture;
let beforeDeletion: number;
let users = 0;

const start = (line: string, user: string) =>
  cli.start(line.replace('$REVISION', String(beforeDeletion)).split(' '), {
    cwd: dir,
    env: { ETCDCTL_USER: `${user}:pw`, PATH: process.env['PATH'] },
  });

function open(username: string) {
  const client = connect({ endpoints: [...cli.member.endpoints], username, password: 'pw' });
  onTestFinished(() => client.close());
  return client;
}

/** A user who is new to the list of denials. */
async function addUser(role = 'web'): Promise<string> {
  const name = `user-${++users}`;
  for (const line of [`user add ${name}:pw`, `user grant-role ${name} ${role}`])
    expect((await start(line, 'root').done).code).toBe(0);
  return name;
}

const denialsOf = async (user: string) =>
  summarizeDenials([await open('root').call(Usage.report, {})]).filter((denial) => denial.user === user);

beforeAll(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
  const { client } = cli.member;
  await cli.put({ 'billing/secret': 'v', 'web/a': 'v', 'web/sub/b': 'v' });
  const [shared, own] = [(await client.grantLease(600)).ID, (await client.grantLease(600)).ID];
  for (const key of ['billing/session', 'web/session', 'web/old/session'])
    await client.put(key, 'v', { lease: shared });
  beforeDeletion = (await client.put(`web/lock/${own.toString(16)}`, '', { lease: own })).header!.revision;
  await client.delete('web/old/session');
  writeFileSync(join(dir, 'list.yaml'), 'hosts: [a]\n');
  for (const line of [
    ...['user add root:pw', 'user grant-role root root', 'role add web', 'role add item'],
    ...['role grant-permission web readwrite web/ --prefix', 'role grant-permission item readwrite hosts/0'],
    'auth enable',
  ])
    expect((await cli.run(line.split(' '))).code, line).toBe(0);
});

it.each([
  'locks',
  'locks web/',
  'locks web/lock',
  'locks web/lock -w json',
  'lock web/job -- true',
  'lock web/daily --once-per 1h -- true',
  'tree',
  'du',
  'find',
  'history web/ --prefix',
  'history web/session',
  'get web/ --prefix -w grid',
  'export web/',
  'copy web/sub/ web/copy/',
  'rollback web/old/ --to $REVISION --include-leased --dry-run',
  'rename web/session web/moved --one --include-leased --dry-run',
  'undelete web/old/session',
  'exec web/sub/ -- true',
  'wait web/a',
  'endpoint health',
  'endpoint status',
  'member list',
  'doctor',
  'doctor --deep',
  'top --once',
  '__complete get bil',
  '__complete lease revoke ',
  '__complete user get ',
  '__complete role get ',
])('`%s` causes no denial for a user who has only the prefix', async (line) => {
  const user = await addUser();
  const { code, stderr } = await start(line, user).done;
  expect(stderr).not.toMatch(/^Error/m);
  expect(code).toBeLessThan(2);
  expect(await denialsOf(user)).toEqual([]);
});

it('apply causes no denial for a user who has the keys of a list, but not their range', async () => {
  const user = await addUser('item');
  expect(await start('apply -f list.yaml --flatten', user).done).toMatchObject({ code: 0 });
  expect(await denialsOf(user)).toEqual([]);
});

it('a long list of locks causes no denial for a user who has their keys, but not their prefixes', async () => {
  const root = open('root');
  const { ID: lease } = await root.grantLease(600);
  await root.call(Auth.roleAdd, { name: 'keys' });
  for (let i = 0; i <= 100; i++) {
    const key = Buffer.from(`many/${i}/${lease.toString(16)}`);
    await root.put(key, '', { lease });
    await root.call(Auth.roleGrantPermission, { name: 'keys', perm: { key } });
  }
  const user = await addUser('keys');
  expect(await start('locks', user).done).toMatchObject({ code: 0, stdout: expect.stringContaining('many/100') });
  expect(await denialsOf(user)).toEqual([]);
});

it("a mirror causes no denial for a source's user who has only the prefix", async () => {
  const standby = await CliFixture.open();
  const user = await addUser();
  const line = `make-mirror --sync --dry-run --prefix web/sub/ ${standby.member.endpoints[0]}`;
  expect(await start(line, user).done).toMatchObject({ code: 0 });
  expect(await denialsOf(user)).toEqual([]);
});

it('a topic causes no denial for a user who has its keys, but not those of its subscriptions', async () => {
  for (const line of [
    'role add topic',
    ...['messages', 'positions'].map((name) => `role grant-permission topic readwrite news/${name}/ --prefix`),
  ])
    await start(line, 'root').done;
  const user = await addUser('topic');
  const topic = new Topic(open(user), 'news');
  await topic.unsubscribe('reader');
  expect(await denialsOf(user)).toEqual([]);
});

it("a denied RWMutex is listed with the lock's prefix, and not with its one-time key", async () => {
  const user = await addUser();
  await using session = await Session.create(open(user));
  await expect(new RWMutex(session, 'billing/table').lock()).rejects.toMatchObject({ reason: 'permissionDenied' });
  expect(new Set((await denialsOf(user)).map(({ grant }) => grant?.range))).toEqual(
    new Set(['the prefix "billing/table/"']),
  );
});

it.each([
  ['get billing/secret', { needs: 'read access to the key "billing/secret"', grant: { isNewRole: true } }],
  ['lock billing/job -- true', { grant: { range: 'the prefix "billing/job/"' } }],
  ['lock billing/job --limit 2 -- true', { grant: { range: 'the prefix "billing/job/"' } }],
  ['elect billing/vote me', { grant: { range: 'the prefix "billing/vote/"' } }],
  ['put audit/write/1799425345460555459 v', { grant: { range: 'the key "audit/write/1799425345460555459"' } }],
  ['get --prefix ', { needs: 'read access to all keys', commands: [] }],
  ['user list', { needs: 'the root role', commands: [] }],
])('`%s` is listed, with advice that fits what the user named', async (line, expected) => {
  const user = await addUser();
  expect((await start(line, user).done).stderr).toContain('permission denied');
  const denials = await denialsOf(user);
  expect(denials).not.toEqual([]);
  for (const denial of denials) expect(denial).toMatchObject(expected);
});

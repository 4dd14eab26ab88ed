// What a change of users leaves behind. test/system/security/revocation.test.ts has the table of changes and routes.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Client } from '../../../../src/client/client.ts';
import { rpc } from '../../../../src/client/index.ts';
import type { ClientOptions } from '../../../../src/client/options.ts';
import { type EmbeddedMember, startMember } from '../../../../src/server/embed.ts';
import { scratch } from '../../../support/scratch.ts';
import { until } from '../../../support/wait.mjs';

const keyFile = join(scratch().dir, 'jwt.key');
writeFileSync(keyFile, 'the signing key of this test');

let member: EmbeddedMember;
let root: Client;
const clients: Client[] = [];
function connect(options: Partial<ClientOptions>): Client {
  const client = new Client({ endpoints: ['member:1'], connect: () => member.channel(), ...options });
  clients.push(client);
  return client;
}
const login = async (name: string, password = name): Promise<string> =>
  (await member.client.call(rpc.Auth.authenticate, { name, password })).token;
const range = (name: string) => ({ key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) });

beforeEach(async () => {
  member = await startMember({
    flags: { 'bcrypt-cost': 4, 'auth-token': `jwt,sign-method=HS256,priv-key=${keyFile}` },
  });
  root = connect({ username: 'root', password: 'root' });
  await root.call(rpc.Auth.roleAdd, { name: 'ann' });
  for (const name of ['busy', 'quiet'])
    await root.call(rpc.Auth.roleGrantPermission, { name: 'ann', perm: { permType: 2, ...range(name) } });
  for (const name of ['root', 'ann']) {
    await root.call(rpc.Auth.userAdd, { name, password: name });
    await root.call(rpc.Auth.userGrantRole, { user: name, role: name });
  }
  await root.call(rpc.Auth.authEnable, {});
});
afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await member.close();
});

it.each(['new', 'root'])(
  "root's JWT makes several changes, but none after its password is set to %s",
  async (password) => {
    const leaked = connect({ token: await login('root') });
    for (const name of ['r1', 'r2']) await leaked.call(rpc.Auth.roleAdd, { name });
    await root.call(rpc.Auth.userChangePassword, { name: 'root', password });
    await expect(leaked.call(rpc.Auth.userChangePassword, { name: 'root', password: 'taken' })).rejects.toMatchObject({
      reason: 'invalidAuthToken',
    });
    await connect({ token: await login('root', password) }).call(rpc.Auth.roleAdd, { name: 'r3' });
  },
);

it('nobody logs in with an empty password, although a user may have one', async () => {
  await root.call(rpc.Auth.userAdd, { name: 'bob', password: '' });
  await expect(login('bob', '')).rejects.toMatchObject({ reason: 'authFailed' });
});

it('a Lock call that a password change ends leaves its queue', async () => {
  await root.put('busy/lock/holder', '');
  const { ID: lease } = await root.grantLease(600);
  const queued = async (): Promise<number> => (await root.get('busy/lock/', { prefix: true })).count;
  const waiting = connect({ token: await login('ann') }).call(rpc.Lock.lock, { name: Buffer.from('busy/lock'), lease });
  const refused = expect(waiting).rejects.toMatchObject({ reason: 'invalidAuthToken' });
  await until(async () => (await queued()) === 2);
  await root.call(rpc.Auth.userChangePassword, { name: 'ann', password: 'new' });
  await refused;
  expect(await queued()).toBe(1);
});

it('the same password again lets a waiting Lock call continue', async () => {
  await root.put('busy/lock/holder', '');
  const waiting = connect({ token: await login('ann') }).call(rpc.Lock.lock, { name: Buffer.from('busy/lock') });
  await until(async () => (await root.list('busy/lock/')).length === 2);
  await root.call(rpc.Auth.userChangePassword, { name: 'ann', password: 'ann' });
  await root.delete('busy/lock/holder');
  expect(String((await waiting).key)).toMatch(/^busy\/lock\//);
});

it('a password is too long even if it begins with the stored one', async () => {
  const password = 'x'.repeat(72);
  await root.call(rpc.Auth.userChangePassword, { name: 'ann', password });
  await expect(root.call(rpc.Auth.userChangePassword, { name: 'ann', password: `${password}y` })).rejects.toThrow(
    'bcrypt: password length exceeds 72 bytes',
  );
});

it('calls that lose their permission leave their queues, even if their turn has come', async () => {
  const ann = connect({ token: await login('ann') });
  const { ID: lease } = await root.grantLease(600);
  for (const name of ['held', 'released']) await root.put(`busy/${name}/holder`, '');
  const calls = Promise.allSettled([
    ann.call(rpc.Election.campaign, { name: Buffer.from('busy/held'), lease }),
    ann.call(rpc.Lock.lock, { name: Buffer.from('busy/released'), lease }),
  ]);
  await until(async () => (await root.list('busy/')).length === 4);
  await root.call(rpc.Auth.roleRevokePermission, { role: 'ann', ...range('busy') });
  await root.delete('busy/released/holder');
  expect(await calls).toMatchObject(Array(2).fill({ reason: { reason: 'permissionDenied' } }));
  expect((await root.list('busy/')).map(({ key }) => String(key))).toEqual(['busy/held/holder']);
}, 30_000);

it('a stream that ends with events withheld lets its other watches resume after a compaction', async () => {
  const { stream } = await connect({ token: await login('ann') }).connection.stream(rpc.Watch.watch);
  const messages: { watchId: number; header?: { revision: number }; events: unknown[] }[] = [];
  stream.onMessage = (message) => void messages.push(message);
  const ended = new Promise((resolve) => (stream.onEnd = resolve));
  for (const name of ['busy', 'quiet']) stream.send({ createRequest: range(name) });
  await until(() => messages.length === 2);
  await root.put('other', '');
  const compacted = (await root.put('other', '')).header.revision;
  await root.call(rpc.KV.compact, { revision: compacted });
  await root.call(rpc.Auth.roleRevokePermission, { role: 'ann', ...range('busy') });
  await root.put('busy/a', 'secret');
  expect(await ended).toMatchObject({ code: 14 });
  expect(messages.slice(2)).toMatchObject([
    { watchId: 0, header: { revision: compacted }, events: [] },
    { watchId: 1, header: { revision: compacted + 1 }, events: [] },
  ]);
}, 30_000);

it('a watch waits for its password function to follow a change, but not for ever', async () => {
  const follow = (password: () => string) => connect({ username: 'ann', password }).watch('busy/a');
  let refusals = 0;
  const late = follow((refused?: string) => (refused !== undefined && ++refusals > 2 ? 'new' : 'ann'));
  const never = follow(() => 'ann');
  await Promise.all([late.ready, never.ready]);
  await root.call(rpc.Auth.userChangePassword, { name: 'ann', password: 'new' });
  await root.put('busy/a', 'value');
  expect((await late[Symbol.asyncIterator]().next()).value.events).toHaveLength(1);
  await expect(never[Symbol.asyncIterator]().next()).rejects.toMatchObject({ reason: 'authFailed' });
}, 60_000);

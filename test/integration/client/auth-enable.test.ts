// A client with a password, and with a certificate whose name is no user, when authentication is switched on.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Client, rpc, withNamespace } from '../../../src/client/index.ts';
import { startMemoryTarget } from '../../support/recovery/memory-target.ts';
import type { Target } from '../../support/recovery/target.ts';

let [target, admin, client, lease] = [] as unknown as [Target, Client, Client, bigint];
const password = vi.fn(() => 'secret');

beforeEach(async () => {
  target = await startMemoryTarget({ members: 1, flags: { 'bcrypt-cost': '4' }, commonName: 'stranger' });
  admin = target.connectDirectly({ username: 'root', password: 'secret' });
  for (const name of ['root', 'app']) {
    await admin.call(rpc.Auth.userAdd, { name, password: 'secret' });
    await admin.call(rpc.Auth.userGrantRole, { user: name, role: 'root' });
  }
  client = target.connect({ username: 'app', password });
  lease = (await client.grantLease(600)).ID;
  await client.put('leased', '', { lease });
  await client.watch('earlier').ready;
  password.mockClear();
});
afterEach(async () => {
  for (const each of [admin, client]) each.close();
  await target.close();
});

const requests = Object.entries<() => Promise<unknown>>({
  'a put': () => client.put('key', ''),
  'a burst of reads': () => Promise.all(Array.from({ length: 50 }, () => client.get('key'))),
  'an administrative call': () => client.call(rpc.Auth.userList, {}),
  'a Lock call': () => client.call(rpc.Lock.lock, { name: Buffer.from('lock'), lease }),
  'a watch on an open stream': () => client.watch('key').ready,
  'a watch on a stream from before the login': () => client.get('key').then(() => client.watch('key').ready),
  'a watch in a namespace': () => withNamespace(client, 'team/').watch('key').ready,
  'a renewal in a namespace': () => withNamespace(client, 'team/').keepLeaseOnce(lease),
  'a renewal': () => client.keepLeaseOnce(lease),
});

it.each(requests)('%s succeeds after one login', async (_, request) => {
  await admin.call(rpc.Auth.authEnable, {});
  await request();
  expect(password).toHaveBeenCalledTimes(1);
});

it.each(requests)('%s causes no further login if the user is denied too', async (_, request) => {
  await admin.call(rpc.Auth.userRevokeRole, { name: 'app', role: 'root' });
  await admin.call(rpc.Auth.authEnable, {});
  for (let i = 0; i < 3; i++) await expect(request()).rejects.toMatchObject({ reason: 'permissionDenied' });
  expect(password).toHaveBeenCalledTimes(1);
});

it('an unknown user is reported while authentication stays off', async () => {
  await expect(client.call(rpc.Auth.userGet, { name: 'nobody' })).rejects.toMatchObject({ reason: 'userNotFound' });
  expect(password).toHaveBeenCalledTimes(1);
});

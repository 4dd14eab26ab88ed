// Tests when the console refuses to change the TTL of a key, and that it then leaves no lease.
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Auth, Lease } from '../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { type ConsoleTestClient, openConsole } from './console-client.ts';

let web: ConsoleTestClient;
beforeAll(async () => void (web = await openConsole()));
afterAll(() => web.close());

async function put({ member }: ConsoleTestClient, key: string, lease = 0n): Promise<{ key: string; expected: number }> {
  return { key, expected: (await member.client.put(key, '', { lease })).header!.revision };
}

it('setExpiry revokes its lease if the key changes after it was read', async () => {
  const { client } = web.member;
  const seen = await put(web, 'raced');
  const call = client.call.bind(client);
  const spy = vi.spyOn(client, 'call').mockImplementation(async (method, ...rest) => {
    if (method.path === Lease.leaseGrant.path) await client.put('raced', 'theirs');
    return call(method, ...rest);
  });
  onTestFinished(() => spy.mockRestore());
  const leases = await client.leases();
  expect(await web.params('setExpiry', { ...seen, ttl: 600 })).toMatchObject({
    saved: false,
    pair: { value: 'theirs', lease: '' },
  });
  expect(await client.leases()).toEqual(leases);
});

it('setExpiry can be undone while the former lease lives', async () => {
  const lease = (await web.member.client.grantLease(600)).ID;
  await web.params('setExpiry', { ...(await put(web, 'undone', lease)), lease: '0' });
  const [{ batch, revision }] = (await web.params('recent', {})).changes;
  await web.lines('carryOut', { batch, revision, back: true });
  expect(await web.member.client.getOne('undone')).toMatchObject({ lease, version: 3 });
});

it("setExpiry refuses a lock's key", async () => {
  const lease = (await web.member.client.grantLease(600)).ID;
  const seen = await put(web, `job/${lease.toString(16)}`, lease);
  expect((await web.post('setExpiry', { ...seen, lease: '0' })).text).toContain('a lock or an election');
  expect(await web.member.client.getOne(seen.key)).toMatchObject({ lease });
});

it.each([{}, { ttl: 0 }, { ttl: -1 }, { ttl: 60, lease: '0' }])('setExpiry refuses the expiry %j', async (expiry) => {
  expect(await web.post('setExpiry', { ...(await put(web, 'invalid')), ...expiry })).toMatchObject({ status: 400 });
});

it('setExpiry is refused by a read-only console', async () => {
  const readOnly = await openConsole({ readOnly: true });
  onTestFinished(() => readOnly.close());
  expect(await readOnly.post('setExpiry', { ...(await put(readOnly, 'k')), ttl: 600 })).toMatchObject({ status: 403 });
  expect(await readOnly.member.client.leases()).toEqual([]);
});

it('setExpiry leaves no lease if the user may only read the key', async () => {
  const own = await openConsole({}, { 'bcrypt-cost': '4' });
  onTestFinished(() => own.close());
  const { client } = own.member;
  const seen = await put(own, 'k');
  for (const name of ['root', 'reader']) {
    await client.call(Auth.roleAdd, { name });
    await client.call(Auth.userAdd, { name, password: 'secret' });
    await client.call(Auth.userGrantRole, { user: name, role: name });
  }
  await client.call(Auth.roleGrantPermission, { name: 'reader', perm: { permType: 0, key: utf8Bytes('k') } });
  await client.call(Auth.authEnable, {});
  const [reader, root] = ['reader', 'root'].map((username) => {
    const access = new NetworkClusterAccess({ ...own.access.network, username, password: 'secret' });
    onTestFinished(() => access.close());
    return access;
  });
  const { text } = await own.post(
    'setExpiry',
    { ...seen, ttl: 600 },
    { authorization: `Bearer ${own.served.invite(reader)}` },
  );
  expect(text).toContain('permission');
  expect(await root.client.leases()).toEqual([]);
});

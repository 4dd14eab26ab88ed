// Tests that no route keeps a team from renewing its lease, by attaching a key that the team may not write.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Lease } from '../../../src/api/gen/methods.ts';
import { Client } from '../../../src/client/client.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { connectHttp2 } from '../../../src/wire/http2-channel.ts';
import { CliFixture } from '../../support/command-line.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { type ConsoleTestClient, openConsole } from '../console/console-client.ts';

let cli: CliFixture;
let web: ConsoleTestClient;
let root: Client;
let lease: bigint;
const login = () => ({ endpoints: cli.member.endpoints, connect: connectHttp2, username: 'root', password: 'p' });
const run = (line: string, user = 'root') => cli.run([...line.split(' '), `--user=${user}:p`]);
const leaseOf = async (key: string) => (await root.getOne(key))?.lease;
const renew = async () => (await run(`lease keep-alive --once ${lease.toString(16)}`, 'shop')).code;

beforeAll(async () => {
  [cli, web] = await Promise.all([CliFixture.open({ 'bcrypt-cost': '4' }), openConsole()]);
  for (const line of [
    'user add root:p',
    'user add shop:p',
    'role add shop',
    'role grant-permission shop readwrite shop/ --prefix',
    'role grant-permission shop read saved/ --prefix',
    'user grant-role shop shop',
    'auth enable',
  ])
    expect(await cli.run(line.split(' '))).toMatchObject({ code: 0 });
  root = new Client(login());
});
beforeEach(async () => {
  await root.delete('', { prefix: true });
  lease = (await root.grantLease(600)).ID;
  for (const key of ['shop/a/1', 'shop/a/2']) await root.put(key, 'up', { lease });
  await root.put('shop/a/plain', 'x');
});
afterAll(async () => {
  root.close();
  await web.close();
});

describe('copy and rename', () => {
  it('copy grants one new lease with the remaining TTL, but not in a dry run', async () => {
    const before = await root.leases();
    expect((await run('copy shop/ saved/ --dry-run')).stderr).toMatch(/nobody renews.*--share-lease.*"shop"/);
    expect(await root.leases()).toEqual(before);
    expect(await run('copy shop/ saved/')).toMatchObject({ code: 0, stdout: 'created 3\n' });
    const ID = await leaseOf('saved/a/1');
    expect(ID).not.toBe(lease);
    const { grantedTTL, keys } = await root.call(Lease.leaseTimeToLive, { ID, keys: true });
    expect(keys).toHaveLength(2);
    expect(grantedTTL).toBeGreaterThan(300);
    expect(grantedTTL).toBeLessThanOrEqual(600);
    expect(await renew()).toBe(0);
    expect(await run('copy shop/ saved/')).toMatchObject({ code: 0, stdout: 'nothing to do\n' });
  });

  it('rename reports a conflict, and moves nothing', async () => {
    expect(await run('rename shop/ saved/')).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/shop\/a\/1.*--share-lease/s),
    });
    expect((await root.get('shop/', { prefix: true })).count).toBe(3);
  });

  it.each(['copy', 'rename'])('%s --share-lease keeps the lease, which its owner then cannot renew', async (name) => {
    expect(await run(`${name} shop/ saved/ --share-lease`)).toMatchObject({ code: 0 });
    expect(await leaseOf('saved/a/1')).toBe(lease);
    expect(await renew()).not.toBe(0);
  });

  it.each(['copy shop/a/ shop/b/', 'copy a/ b/ --namespace=shop/'])('%s keeps the lease silently', async (line) => {
    expect(await run(line)).toMatchObject({ code: 0, stderr: '' });
    expect(await leaseOf('shop/b/1')).toBe(lease);
  });

  it('copy keeps a lease that only root could renew', async () => {
    await root.put('other', '', { lease });
    expect(await run('copy shop/ saved/')).toMatchObject({ code: 0, stderr: '' });
    expect(await leaseOf('saved/a/1')).toBe(lease);
  });

  it('copy keeps the lease, and warns, if the roles cannot be read', async () => {
    expect(await run('copy shop/a/ shop/b/', 'shop')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('could not be checked'),
    });
    expect(await leaseOf('shop/b/1')).toBe(lease);
  });
});

describe('the console', () => {
  async function post(method: string, params: unknown): Promise<string> {
    const access = new NetworkClusterAccess(login());
    atTestEnd(() => access.close());
    return (await web.post(method, params, { authorization: `Bearer ${web.served.invite(access)}` })).text;
  }

  it.each(['save', 'setExpiry'])('%s attaches a foreign key only after a confirmation', async (method) => {
    const attach = async (key: string, shareLease?: boolean) => {
      const expected = (await root.put(key, 'on')).header!.revision;
      return JSON.parse(await post(method, { key, value: 'on', expected, lease: lease.toString(16), shareLease }));
    };
    expect(await attach('shop/own')).toMatchObject({ saved: true });
    expect(await attach('banner')).toMatchObject({ reason: 'takes-lease' });
    expect(await renew()).toBe(0);
    expect(await attach('banner', true)).toMatchObject({ saved: true });
  });

  it.each(['copy', 'move'])('%s shares the lease only after a confirmation', async (what) => {
    const batch = { what, from: 'shop/', to: 'saved/', one: false, overwrite: false };
    const { revision, notes } = JSON.parse(await post('plan', batch));
    expect(notes).toMatchObject({ takesLease: 2 });
    expect(await post('carryOut', { batch, revision })).toContain('takes-lease');
    expect(await renew()).toBe(0);
    await post('carryOut', { batch: { ...batch, shareLease: true }, revision });
    expect(await leaseOf('saved/a/1')).toBe(lease);
  });
});

// Tests that no route keeps a team from renewing its lease, by attaching a key that the team may not write.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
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
  it.each(['copy', 'rename'])('%s leaves the lease to its owner', async (name) => {
    await run(`${name} shop/ saved/`);
    expect(await leaseOf('saved/a/1')).toBeUndefined();
    expect(await renew()).toBe(0);
  });

  it('copy --include-leased grants a new lease', async () => {
    expect(await run('copy shop/ saved/ --include-leased')).toMatchObject({ code: 0 });
    expect(await leaseOf('saved/a/1')).not.toBeOneOf([undefined, 0n, lease]);
    expect(await renew()).toBe(0);
  });

  it('rename --include-leased keeps the lease, unless its owner could then not renew it', async () => {
    expect(await run('rename shop/ saved/ --include-leased')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('"shop" could no longer renew'),
    });
    expect(await root.list('saved/')).toEqual([]);
    expect(await run('rename shop/a/ shop/b/ --include-leased')).toMatchObject({ code: 0 });
    expect(await leaseOf('shop/b/1')).toBe(lease);
    expect(await renew()).toBe(0);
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

  it('attaches a key without a question if only root could renew the lease', async () => {
    await root.put('other', '', { lease });
    const params = { key: 'banner', value: 'on', expected: 0, lease: lease.toString(16) };
    expect(JSON.parse(await post('save', params))).toMatchObject({ saved: true });
  });

  it.each(['copy', 'move'])('%s leaves the lease to its owner, even if leased keys are included', async (what) => {
    const batch = { what, from: 'shop/', to: 'saved/', one: false, overwrite: false };
    const { revision, ...plan } = JSON.parse(await post('plan', batch));
    const leased = ['shop/a/1', 'shop/a/2'];
    expect(plan).toMatchObject(what === 'copy' ? { leasedKeys: leased } : { leasedConflicts: 2, inTheWay: leased });
    await post('carryOut', { batch, revision });
    expect(await renew()).toBe(0);
    const answer = await post('carryOut', { batch: { ...batch, includeLeased: true }, revision });
    expect(answer).toContain(what === 'copy' ? '"done":3' : 'could no longer renew');
    expect(await renew()).toBe(0);
  });
});

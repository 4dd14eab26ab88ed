// Follows the manual's advice on revoking JWTs, on quotas and on freeing space.
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Auth, KV, Maintenance } from '../../../src/api/gen/methods.ts';
import { Client } from '../../../src/client/client.ts';
import { type EmbeddedMember, startMember, type StartMemberOptions } from '../../../src/server/embed.ts';
import { repoRoot, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const { dir } = scratch();
const page = (path: string): string => readFileSync(join(repoRoot, path), 'utf8').replace(/\s+/g, ' ');

async function start(options: StartMemberOptions): Promise<EmbeddedMember> {
  const member = await startMember(options);
  onTestFinished(() => member.close());
  return member;
}

it("a new signing key revokes root's JWT, and a change of roles does not", async () => {
  expect(page('docs/guides/users.md')).toContain('replace the key pair');
  const startWithNewKey = (): Promise<EmbeddedMember> => {
    writeFileSync(join(dir, 'key'), randomBytes(32).toString('hex'));
    const flags = { 'bcrypt-cost': 4, 'auth-token': `jwt,sign-method=HS256,priv-key=${join(dir, 'key')},ttl=1h` };
    return start({ dataDir: join(dir, 'jwt'), flags });
  };
  const before = await startWithNewKey();
  await before.client.call(Auth.userAdd, { name: 'root', password: 'secret' });
  await before.client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await before.client.call(Auth.authEnable, {});
  const { token } = await before.client.call(Auth.authenticate, { name: 'root', password: 'secret' });
  const withToken = (member: EmbeddedMember): Client => {
    const client = new Client({ endpoints: ['in-process'], connect: () => member.channel(), token });
    onTestFinished(() => client.close());
    return client;
  };
  const leaked = withToken(before);
  await leaked.call(Auth.roleAdd, { name: 'change' });
  await expect(leaked.put('a', '1')).rejects.toThrow('revision of auth store is old');
  await leaked.call(Auth.userAdd, { name: 'second', password: 'x' });
  await before.close();
  const revoked = withToken(await startWithNewKey());
  await expect(revoked.call(Auth.userAdd, { name: 'third', password: 'x' })).rejects.toThrow('invalid auth token');
});

// Keys of 2 kB waste most of their pages, both when they are put and when they are deleted.
it.each([54, 2030])('the advised sum of prefix quotas holds if keys of %i bytes come and go', async (keyBytes) => {
  const [, advice = ''] = /sum of the quotas below (?:a )?(\w+)/.exec(page('docs/guides/sharing.md')) ?? [];
  const percent = { half: 49, third: 33, quarter: 24 }[advice] ?? 100;
  const flags = { 'quota-backend-bytes': 4e6, 'quota-prefix-bytes': `shop/=${percent * 4e4}` };
  const { client } = await start({ flags });
  const churn = async (): Promise<never> => {
    for (let n = 0; ;) {
      const keys = Array.from({ length: keyBytes > 100 ? 4 : 100 }, () => Buffer.from(`shop/${n++}`.padEnd(keyBytes)));
      await client.call(KV.txn, { success: keys.map((key) => ({ requestPut: { key } })) });
      await client.delete('shop/', { prefix: true });
    }
  };
  await expect(churn()).rejects.toThrow('shop/');
  await client.put('billing/a', '1');
});

/** Overwrites one key with 1.7 MB of history. */
async function writeHistory({ client }: EmbeddedMember): Promise<number> {
  for (let i = 0; i < 85; i++) await client.put('a', randomBytes(20_000));
  return (await client.status()).header.revision;
}

it('only defragmentation lowers DB SIZE', async () => {
  expect(page('docs/guides/maintenance.md')).toContain('only defragmentation lowers `DB SIZE`');
  const member = await start({});
  await member.client.compact(await writeHistory(member), { physical: true });
  expect((await member.client.status()).dbSize).toBeGreaterThan(1.7e6);
  await member.client.call(Maintenance.defragment, {});
  expect((await member.client.status()).dbSize).toBeLessThan(2e5);
});

it('--auto-free-space compacts only with a retention', { timeout: 60_000 }, async () => {
  expect(page('docs/runbooks/nospace.md')).toContain('none without a retention');
  const output = join(dir, 'log');
  const flags = { 'auto-free-space': true, 'quota-backend-bytes': 2.1e6 };
  const without = await start({ flags, log: { output } });
  const retaining = await start({
    flags: { ...flags, 'auto-compaction-mode': 'revision', 'auto-compaction-retention': 1 },
  });
  await Promise.all([writeHistory(without), writeHistory(retaining)]);
  await until('space to be freed', async () => (await retaining.client.status()).dbSize < 1e6);
  await until('the warning', () => readFileSync(output, 'utf8').includes('nothing can be freed'));
  expect(await without.client.call(KV.range, { key: Buffer.from('a'), revision: 2 })).toMatchObject({ count: 1 });
});

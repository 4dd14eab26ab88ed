// Tests what a prune, a move and `locks` learn about leases, and how little they download for it.
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { addLeases } from '../../../src/bulk/key-leases.ts';
import { CliFixture } from '../../support/command-line.ts';
import { Relay } from '../../support/net/relay.ts';
import { atTestEnd } from '../../support/teardown.ts';

let cli: CliFixture;
let lease: bigint;
beforeAll(async () => void (cli = await CliFixture.open()));
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
  await cli.put({ 'a/kept': '1' });
  lease = (await cli.member.client.grantLease(600)).ID;
});
const stdin = 'a/kept: 1';

it('addLeases keeps the listed revision of a changed key, and leaves out a deleted one', async () => {
  const { client } = cli.member;
  const key = `a/${lease.toString(16)}`;
  const { header } = await client.put(key, 'old', { lease });
  const { kvs } = await client.get('a/', { prefix: true, keysOnly: true });
  await client.put(key, 'new', { lease });
  await client.delete('a/kept');
  expect(await addLeases(client, kvs)).toMatchObject([{ lease, modRevision: header.revision }]);
});

it('addLeases names no unwanted key in a request, since the member would read its value', async () => {
  const { client } = cli.member;
  const names = Array.from({ length: 450 }, (_, i) => `b/${1000 + i}`);
  await Promise.all(names.map((name, i) => client.put(name, '', i === 448 ? { lease } : {})));
  const { kvs } = await client.get('b/', { prefix: true, keysOnly: true });
  const unwanted = new Set(kvs.filter((_, i) => i % 3 === 2));
  const ranges = [];
  const call = (method, request) => {
    const isTxn = method === KV.txn;
    ranges.push(...(isTxn ? [...(request.compare ?? []), ...request.success.map((op) => op.requestRange)] : [request]));
    return client.call(method, request);
  };
  const found = await addLeases({ call, commandTimeoutMs: 5000 }, kvs, (kv) => !unwanted.has(kv));
  expect(found.map((kv) => kv.lease)).toEqual([...Array(299).fill(0n), lease]);
  const isNamed = (kv) =>
    ranges.some(({ key, rangeEnd = key }) => Buffer.compare(key, kv.key) <= 0 && Buffer.compare(kv.key, rangeEnd) < 0);
  expect([...unwanted].filter(isNamed).length).toBe(0);
});

it('a prune finds the leased keys among many, and its dry run lists the first', async () => {
  await Promise.all(
    Array.from({ length: 1200 }, (_, i) => cli.member.client.put(`a/k${i}`, '', i % 3 === 0 ? { lease } : {})),
  );
  const { stderr } = await cli.run('apply -f - --prune a/ --dry-run'.split(' '), { stdin });
  expect(stderr).toMatch(/^Warning: 400 keys .*lease.*\n( {2}a\/k\d+\n){20} {2}… and 380 more\n$/);
  expect((await cli.run('apply -f - --prune a/'.split(' '), { stdin })).stderr).toMatch(/^Warning: 400 keys .*\n$/);
  expect(Object.keys(await cli.pairs('a/')).filter((key) => /^a\/k\d+$/.test(key))).toHaveLength(400);
});

it.each(['apply -f - --prune a/', 'apply -f - --prune a/ --dry-run', 'locks', 'locks a/'])(
  '`%s` downloads no value without a lease',
  async (line) => {
    const value = 'x'.repeat(100_000);
    await cli.put({ 'a/1790000000000': value, 'a/094d/694d81417acd4754': value, 'a/694d81417acd4754': value });
    await cli.member.client.put(`a/${lease.toString(16)}`, '', { lease });
    const relay = await Relay.start(cli.member.endpoints[0]);
    atTestEnd(() => relay.close());
    const env = { ETCDCTL_ENDPOINTS: relay.endpoint };
    expect((await cli.run(line.split(' '), { stdin, env })).code).toBe(0);
    expect(relay.responseBytes).toBeGreaterThan(0);
    expect(relay.responseBytes).toBeLessThan(value.length);
  },
);

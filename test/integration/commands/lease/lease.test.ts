// Tests the `lease` commands: granting, inspecting, renewing and revoking.
import { beforeAll, expect, it } from 'vitest';
import { Lease } from '../../../../src/api/gen/methods.ts';
import { CliFixture } from '../../../support/command-line.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
});

async function granted(ttl: string, seconds: number): Promise<string> {
  const [, id = '', had] =
    /^lease ([0-9a-f]{16}) granted with TTL\((\d+)s\)\n$/.exec(await cli.ok(['lease', 'grant', ttl])) ?? [];
  expect(had).toBe(String(seconds));
  return id;
}

it('the `lease` commands grant, list, inspect, renew and revoke a lease with keys', async () => {
  const id = await granted('600', 600);
  expect(await cli.ok(['lease', 'list'])).toBe(`found 1 leases\n${id}\n`);
  await cli.ok(['put', 'b', '1', `--lease=${id}`]);
  await cli.ok(['put', 'a', '1', `--lease=${id}`]);
  const left = new RegExp(`^lease ${id} granted with TTL\\(600s\\), remaining\\((599|600)s\\)`);
  expect(await cli.ok(['lease', 'timetolive', id])).toMatch(new RegExp(`${left.source}\\n$`));
  expect(await cli.ok(['lease', 'timetolive', id, '--keys'])).toMatch(
    new RegExp(`${left.source}, attached keys\\(\\[a b\\]\\)\\n$`),
  );
  expect(await cli.ok(['lease', 'keep-alive', '--once', id])).toBe(`lease ${id} keepalived with TTL(600)\n`);
  expect(await cli.ok(['lease', 'revoke', id, '--dry-run'])).toBe(
    `would revoke lease ${id} and delete its 2 keys\n  a\n  b\n`,
  );
  expect(await cli.ok(['lease', 'revoke', id])).toBe(`lease ${id} revoked\n`);
  expect(await cli.pairs('')).toEqual({});
  expect(await cli.ok(['lease', 'list'])).toBe('found 0 leases\n');
  expect(await cli.ok(['lease', 'timetolive', id])).toBe(`lease ${id} already expired\n`);
  const gone = 'etcdserver: requested lease not found';
  expect(await cli.fails(['lease', 'revoke', id])).toEqual({ code: 1, error: `failed to revoke lease (${gone})` });
  expect(await cli.fails(['lease', 'keep-alive', '--once', id])).toEqual({ code: 2, error: gone });
});

it('`lease revoke --dry-run` lists 20 attached keys and counts the rest', async () => {
  const id = await granted('600', 600);
  const lease = BigInt(`0x${id}`);
  const keys = Array.from({ length: 21 }, (_, i) => `k${i + 10}`);
  for (const key of keys) await cli.member.client.put(key, '', { lease });
  const said = await cli.ok(['lease', 'revoke', id, '--dry-run']);
  expect(said.split('\n').filter((l) => l.startsWith('  k'))).toEqual(keys.slice(0, 20).map((k) => `  ${k}`));
  expect(said.endsWith('  … and 1 more\n')).toBe(true);
  await cli.ok(['lease', 'revoke', id]);
});

it('`lease grant` accepts a duration and rounds it up to seconds, except as etcdctl', async () => {
  await granted('10m', 600);
  await granted('61001ms', 62);
  expect(await cli.fails(['lease', 'grant', '10m'], { program: 'etcdctl' })).toEqual({
    code: 128,
    error: 'bad TTL (strconv.ParseInt: parsing "10m": invalid syntax)',
  });
});

it('`lease keep-alive` renews the lease until it is revoked', async () => {
  const id = await granted('2', 2);
  const line = cli.start(['lease', 'keep-alive', id]);
  await line.waitForOutput(`lease ${id} keepalived with TTL(2)\n`);
  await cli.member.client.call(Lease.leaseRevoke, { ID: BigInt(`0x${id}`) });
  const { code, stdout } = await line.done;
  expect(code).toBe(0);
  expect(stdout).toMatch(
    new RegExp(`^(lease ${id} keepalived with TTL\\(2\\)\\n)+lease ${id} expired or revoked\\.\\n$`),
  );
});

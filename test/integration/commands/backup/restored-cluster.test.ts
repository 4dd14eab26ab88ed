// Tests that a restored store is no larger than the original and identical on all members. Also tests the warnings of a
// restore, such as the one about a stalled continuous backup.
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { KV, Lease } from '../../../../src/api/gen/methods.ts';
import { runContinuousBackup } from '../../../../src/commands/backup/continuous.ts';
import { adviseOnRevisionBump } from '../../../../src/commands/backup/new-cluster.ts';
import { formatSegmentName, parseSegmentName } from '../../../../src/backup/continuous/segment.ts';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { openReadOnlyStore } from '../../../../src/server/offline/store.ts';
import { createOfflineToolContext } from '../../../../src/commands/util/offline.ts';
import { CliFixture, type CliResult } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import type { CommandInvocation } from '../../../../src/commands/cli/invocation.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
const backups = at('backups');
let cli: CliFixture;
let base: Manifest;
/** `compacted` is the revision of the last write before the compaction. `last` is the revision of the final write. */
let [compacted, last] = [0, 0];
const noBump = '--bump-revision=0';
const restore = (dir: string, ...words: string[]): Promise<CliResult> =>
  cli.run(['backup', 'restore', `--from=${backups}`, `--data-dir=${at(dir)}`, ...words]);

/** Returns the revision of each key version in a data directory or a snapshot file. */
async function revisionsIn(path: string): Promise<number[]> {
  const store = await openReadOnlyStore(createOfflineToolContext(0), path);
  const found: number[] = [];
  const rows = store.rows();
  for (let row = rows.next(); row !== undefined; row = rows.next()) found.push(row.main);
  rows.close();
  store.close();
  return found;
}

/** Merges `fields` into the backup's JSON file whose name ends with `ending`, for the duration of `work`. */
async function withEdited(ending: string, fields: object, work: () => Promise<void>): Promise<void> {
  const file = join(backups, readdirSync(backups).find((name) => name.endsWith(ending)) ?? '');
  const text = readFileSync(file, 'utf8');
  writeFileSync(file, JSON.stringify({ ...(JSON.parse(text) as object), ...fields }));
  await work().finally(() => writeFileSync(file, text));
}

beforeAll(async () => {
  cli = await CliFixture.open();
  const { client, endpoints } = cli.member;
  await client.put('k', 'first');
  const flags = {
    has: () => false,
    given: () => false,
    source: () => 'default',
    bool: (name: string) => name === 'insecure-transport',
    int: () => 0,
    duration: () => 0,
    string: (name: string) => (name === 'to' ? backups : ''),
    strings: (name: string) => (name === 'endpoints' ? endpoints : []),
  };
  const inv = {
    flags,
    program: { env: {} },
    client: async () => client,
    commandTimeoutMs: 30_000,
  } as unknown as CommandInvocation;
  const stop = new AbortController();
  const running = runContinuousBackup(inv, {
    clock: new RealClock(),
    key: undefined,
    stop: stop.signal,
    everyMs: 3_600_000,
    report: (error) => expect.unreachable(String(error)),
    makeBase: async (chain) => {
      const made = JSON.parse(await cli.ok(['backup', 'run', `--to=${backups}`, '-w', 'json'])) as Manifest;
      const line = await chain.idAt(made.revision);
      const file = join(backups, made.name.replace(/db$/, 'json'));
      writeFileSync(
        file,
        JSON.stringify({ ...(JSON.parse(readFileSync(file, 'utf8')) as object), line, sum: undefined }),
      );
      return (base = made);
    },
  });
  await until('a base', () => base !== undefined);
  await client.put('gone', 'x');
  await client.delete('gone');
  for (let i = 0; i < 3; i++) compacted = (await client.put('k', String(i))).header.revision;
  await until('the changes to be stored', () =>
    readdirSync(backups).some((name) => name.endsWith(`-${compacted}.changes`)),
  );
  await client.call(KV.compact, { revision: compacted });
  last = (await client.put('k', 'last')).header.revision;
  stop.abort();
  expect(await running).toBe(true);
}, 120_000);

it('restore raises the revision and omits the history; with --bump-revision=0, only what was compacted', async () => {
  const all = [2, 3, 4, 5, 6, 7, 8];
  for (const [i, [words, rows]] of (
    [
      [[], [last, last + 1e9]],
      [['--bump-revision=100'], [last, last + 100]],
      [[noBump], [compacted, last]],
      [[noBump, '--compact-revision=0'], all],
      [[noBump, `--revision=${compacted - 1}`], all.slice(0, -2)],
      [[noBump, '--compact-revision=4'], all.slice(0, 1).concat(all.slice(2))],
      [
        ['--bump-revision=100', '--mark-compacted'],
        [last, last + 100],
      ],
    ] as const
  ).entries()) {
    expect((await restore(`rows${i}`, ...words)).code).toBe(0);
    expect(await revisionsIn(at(`rows${i}`)), words.join(' ')).toEqual(rows);
  }
  await cli.run(['backup', 'fetch', at('fetched.db'), `--from=${backups}`]);
  expect(await revisionsIn(at('fetched.db'))).toEqual([compacted, last]);
  expect((await restore('beyond', noBump, `--compact-revision=${last + 1}`)).code).toBe(128);
});

it.each(['--compact-revision=4', '--mark-compacted=false'])(
  'restore refuses %s without --bump-revision=0',
  async (flag) => {
    expect(await restore('refused', flag)).toMatchObject({ code: 128, stderr: expect.stringContaining(noBump) });
  },
);

it('restore applies a compaction recorded after the base backup, unless --backup selects it', async () => {
  await withEdited('.line', { compaction: { compacted: base.revision, revision: base.revision } }, async () => {
    expect((await restore('at-base', noBump, `--revision=${base.revision}`)).stderr).toContain('--compact-revision=0');
    expect((await restore('only-base', noBump, `--backup=${base.name}`)).stderr).not.toContain('--compact-revision');
  });
});

it.each([
  { how: 'by default', flags: [], rows: () => [last, last + 1e9] },
  { how: 'without a bump', flags: [noBump], rows: () => [compacted, last] },
])('restore prints commands that restore the other members to the same state, $how', async ({ flags, rows }) => {
  const cluster = [
    '--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3',
    '--initial-cluster-token=own',
  ];
  const own = ['--name=a', '--initial-advertise-peer-urls=http://127.0.0.1:1', ...cluster, ...flags];
  const commands = (await restore(`${flags.length}-a`, ...own)).stderr.match(/(?<=^ +tsetcd ).*/gm) ?? [];
  for (const command of commands) expect((await cli.run(command.split(' '))).code).toBe(0);
  for (const name of ['a', 'b', 'c']) expect(await revisionsIn(at(`${flags.length}-${name}`))).toEqual(rows());
  expect((await restore('older', ...own, `--backup=${base.name}`)).code).toBe(128);
});

it('restore suggests --bump-revision while the result is below the last known revision', async () => {
  const earlier = `--revision=${last - 3}`;
  const advises = async (dir: string, ...words: string[]): Promise<boolean> =>
    (await restore(dir, ...words)).stderr.includes('--bump-revision');
  expect(await advises('earlier', earlier)).toBe(false);
  expect(await advises('no-bump', earlier, noBump)).toBe(true);
  expect(await advises('too-little', earlier, '--bump-revision=1', '--mark-compacted')).toBe(true);
  expect(await advises('bumped', earlier, '--bump-revision=100', '--mark-compacted')).toBe(false);
  expect(await advises('newest', noBump)).toBe(false);
});

it('restore refuses an amount that the store cannot hold', async () => {
  expect(await restore('huge', '--bump-revision=300000000000000')).toMatchObject({ code: 128 });
  await cli.run(['backup', 'fetch', at('huge.db'), `--from=${backups}`]);
  const words = [at('huge.db'), `--data-dir=${at('huge')}`, '--bump-revision=300000000000000', '--mark-compacted'];
  expect(await cli.run(['util', 'snapshot', 'restore', ...words])).toMatchObject({ code: 128 });
});

it("restore's flags for `snapshot restore` give another member the same revision", async () => {
  const cluster = '--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2';
  const { stderr } = await restore('mixed-a', cluster, '--name=a', '--initial-advertise-peer-urls=http://127.0.0.1:1');
  const flags = /`snapshot restore`, pass (.*)/.exec(stderr)[1].split(' ');
  await cli.run(['backup', 'fetch', at('mixed.db'), `--from=${backups}`]);
  const own = [`--data-dir=${at('mixed-b')}`, '--name=b', '--initial-advertise-peer-urls=http://127.0.0.1:2'];
  await cli.run(['util', 'snapshot', 'restore', at('mixed.db'), cluster, ...own, ...flags]);
  expect((await revisionsIn(at('mixed-b'))).at(-1)).toBe(last + 1e9);
});

it.each([[[]], [['--backup=NAME']]])('restore %j continues above the changes of another chain', async (words) => {
  const location = at(`recovered${words.length}`);
  cpSync(backups, location, { recursive: true });
  const segment = readdirSync(location).find((name) => name.endsWith(`-${last}.changes`));
  const raised = formatSegmentName({
    ...parseSegmentName(segment),
    chainId: '0'.repeat(parseSegmentName(segment).chainId.length),
    from: 1e9 + 50,
    to: 1e9 + 50,
  });
  cpSync(join(location, segment), join(location, raised));
  const cluster = [
    '--initial-cluster=default=http://localhost:2380,b=http://127.0.0.1:2',
    '--initial-cluster-token=own',
  ];
  const selection = [`--revision=${last}`, ...words.map((word) => word.replace('NAME', base.name))];
  const { stdout, stderr } = await cli.run([
    'backup',
    'restore',
    `--from=${location}`,
    `--data-dir=${location}.etcd`,
    ...selection,
    ...cluster,
  ]);
  expect(stdout).toContain(`revision ${last + 2e9}`);
  expect(stderr).toContain('--initial-cluster-token=own+2000000000 --bump-revision=2000000000');
});

it('restore advises two billion if a rescue has raised the revision since the backup', () => {
  expect(adviseOnRevisionBump(10, 1e9 + 50, 1e9)).toEqual([expect.stringContaining('--bump-revision=2000000000')]);
});

it("restore warns when the database exceeds the original cluster's quota", async () => {
  expect(base.quotaBytes).toBeGreaterThan(0);
  expect((await restore('fits')).stderr).not.toContain('--quota-backend-bytes');
  await withEdited('.json', { quotaBytes: 1000 }, async () =>
    expect((await restore('large')).stderr).toContain('--quota-backend-bytes'),
  );
});

it('restore warns and verify fails when the continuous backup has stalled', async () => {
  const fault = 'user name is empty';
  await withEdited('.line', { fault }, async () => {
    expect(await restore('stalled')).toMatchObject({ code: 0, stderr: expect.stringContaining(fault) as string });
    expect(await cli.run(['backup', 'verify', `--from=${backups}`])).toMatchObject({
      code: 1,
      stdout: expect.stringContaining(fault) as string,
    });
    // The stall must still be reported after an ordinary backup to the same location, since changes are still missing.
    const both = at('with-scheduled');
    cpSync(backups, both, { recursive: true });
    await cli.run(['backup', 'run', `--to=${both}`]);
    for (const words of [[], ['--max-age=1h']])
      expect(await cli.run(['backup', 'verify', `--from=${both}`, ...words])).toMatchObject({
        code: 1,
        stdout: expect.stringContaining(fault) as string,
      });
  });
});

it("restore counts keys with a guessed TTL; run and list name a differential's full backup", async () => {
  const { client } = cli.member;
  const other = `--from=${at('other')}`;
  const run = ['backup', 'run', `--to=${at('other')}`, '--whole-every=24h'];
  await client.call(Lease.leaseGrant, { ID: 9n, TTL: 86_400 });
  const { header } = await client.call(KV.put, { key: Buffer.from('leased'), lease: 9n });
  await client.call(Lease.leaseRevoke, { ID: 9n });
  const [full = ''] = (await cli.run(run)).stdout.split(',');
  const restored = await cli.run([
    'backup',
    'restore',
    other,
    `--data-dir=${at('guessed')}`,
    `--revision=${header?.revision}`,
  ]);
  expect(restored.stderr).toMatch(/lease.* 1 key\b/);
  const { stdout, stderr } = await cli.run(run);
  expect(stderr).toContain(`is a differential backup: it needs ${full}`);
  expect(stdout).toMatch(/^([^,\n]+, ){6}false\n$/);
  expect((await cli.run(['backup', 'list', other])).stderr).toContain(full);
});

// Tests `history --prefix`, and that the commands which it and `undelete` print restore the keys.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { History } from '../../../../src/api/gen/tsetcdpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { connect } from '../../../../src/client/index.ts';
import { CliFixture, type CliResult } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { atTestEnd } from '../../../support/teardown.ts';
import { until } from '../../../support/wait.mjs';

const pairs = Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`app/db/${i}`, 'v']));
let cli: CliFixture;
beforeEach(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
  await cli.put({ ...pairs, other: 'v' });
  await cli.member.client.delete('app/', { prefix: true });
});
afterEach(() => cli.close());

const ok = (line: string): Promise<string> => cli.ok(line.split(' '));
const typed = (line: string): Promise<CliResult> => cli.run(line.split(' '), { terminal: true });
const changes = async (args: string): Promise<{ kv: { mod_revision: number } }[]> =>
  (await ok(`history ${args} -w jsonl --utf8`))
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));
const paste = (line: string): Promise<CliResult> => cli.run(line.replace(/^.*?tsetcd /, '').split(' '));

it.each([
  ['app/ --prefix', 24],
  ['* --prefix', 25],
  ['db/ --prefix --namespace=app/', 24],
  ['app/ --prefix --since=1h', 24],
  ['app/ --prefix --deletions', 12],
  ['app/ --prefix --limit=3', 3],
  ['app/ --prefix --from-rev=3 --to-rev=4', 2],
  ['app/db/1 --deletions --since=1h', 1],
])('`history %s` lists %i changes with their times', async (args, count) => {
  expect(await changes(args)).toMatchObject(Array(count).fill({ time: expect.any(String) }));
});

it('`history --since` leaves out older changes', async () => {
  const second = Math.floor(Date.now() / 1000) + 2;
  await until('a later second', () => Date.now() > second * 1000);
  await cli.put({ 'app/db/1': 'new' });
  for (const keys of ['app/ --prefix', 'app/db/1'])
    expect(await changes(`${keys} --since=@${second}`)).toMatchObject([{ kv: { value: 'new' } }]);
});

it('`history --prefix` keeps the order over many batches, and finds old changes with --limit', async () => {
  for (let i = 0; i < 25; i++) await Promise.all(Array.from({ length: 100 }, (_, k) => cli.put({ [`many/${k}`]: '' })));
  expect((await changes('many/ --prefix')).map(({ kv }) => kv.mod_revision)).toEqual(
    Array.from({ length: 2500 }, (_, i) => 16 + i),
  );
  expect(await changes('app/ --prefix --limit=13')).toHaveLength(13);
});

it.each(['the cluster', 'a backup'])(
  'a large revision in %s is summarized, with a command that undoes it',
  async (source) => {
    const { dir } = scratch();
    if (source === 'a backup') {
      await cli.run(['backup', 'run', `--to=${dir}`]);
      await ok('compaction 15');
      expect((await typed('history app/ --prefix')).stderr).toContain('--from=');
      expect((await typed(`history app --from=${dir}`)).stderr).toContain('history app/ --prefix --from=');
    }
    const { stdout } = await typed(`history app/ --prefix --limit=1${source === 'a backup' ? ` --from=${dir}` : ''}`);
    expect(stdout).toContain('12 keys deleted under app/db/');
    await paste(/undo: (.*)/.exec(stdout)![1]!);
    expect(await cli.pairs('app/')).toEqual(pairs);
  },
);

it('in a pipe, the history of a key notes the compaction only if it has nothing to show', async () => {
  await ok(`compaction ${await cli.put({ other: 'w' })}`);
  expect(await cli.run(['history', 'app/db/1'])).toMatchObject({
    code: 0,
    stdout: '',
    stderr: expect.stringContaining('are compacted'),
  });
  expect(await ok('history other')).toContain('put');
});

it('a deletion in several revisions gets one command that undoes all', async () => {
  await cli.put({ 'web/a': '1', 'web/b': '2' });
  for (const key of ['web/a', 'web/b']) await ok(`del ${key}`);
  await paste(/tsetcd rollback.*/.exec((await typed('history web/ --prefix')).stderr)![0]);
  expect(await cli.pairs('web/')).toEqual({ 'web/a': '1', 'web/b': '2' });
});

it("the undo of a deletion keeps its prefix beside other clients' deletions, and recreates no key that was deleted later", async () => {
  const { client } = cli.member;
  const { ID: lease } = await client.grantLease(600);
  const config = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`web/config/${i}`, 'v']));
  await cli.put({ ...config, 'web/jobs/1': 'v', 'web/tokens/revoked': 'v' });
  for (let i = 0; i < 12; i++) await client.put(`web/sessions/${i}`, 'v', { lease });
  await client.delete('web/config/', { prefix: true });
  await client.delete('web/jobs/1');
  await client.revokeLease(lease);
  await client.delete('web/tokens/revoked');
  await cli.put({ 'web/config/later': 'v' });
  await client.delete('web/config/later');
  const { stderr } = await typed('history web/ --prefix');
  await paste(/tsetcd rollback.*/.exec(stderr)![0]);
  expect(await cli.pairs('web/')).toEqual(config);
  expect(stderr).toContain('rollback web/config/ --revert=');
});

it.each(['apply -f - --prune web/', 'rename web/ new/'])('the batches of `%s` get one undo', async (line) => {
  const all = Object.fromEntries(Array.from({ length: 203 }, (_, i) => [`web/${i < 201 ? 'a' : 'b'}/${i}`, 'v']));
  await cli.put({ ...all, 'web/kept': 'v' });
  await cli.run(line.split(' '), { stdin: 'web/kept: v' });
  expect(await cli.pairs('web/b/')).toEqual({});
  await paste(/tsetcd rollback.*/.exec((await typed('history web/ --prefix')).stderr)![0]);
  expect(await cli.pairs('web/')).toEqual({ ...all, 'web/kept': 'v' });
});

it.each(['history app/', 'undelete app/', 'undelete app'])(
  '`%s` names the command that restores the prefix',
  async (line) => {
    await paste(/tsetcd rollback[^`]*/.exec((await typed(line)).stderr)![0]);
    expect(await cli.pairs('app/')).toEqual(pairs);
  },
);

it('`history --prefix` names the user, but only for keys that the caller may read', async () => {
  for (const line of [
    'user add root:pw',
    'user add ann:pw',
    'role add r',
    'role grant-permission r readwrite app/ --prefix',
    'user grant-role ann r',
    'auth enable',
    'put app/a 1 --user=ann:pw',
    'put app/b 1 --user=root:pw',
  ])
    await ok(line);
  expect(await changes('app/ --prefix --limit=2 --user=ann:pw')).toMatchObject([{ user: 'ann' }, { user: 'root' }]);
  expect((await cli.fails(['history', '*', '--prefix', '--user=ann:pw'])).error).toContain('permission denied');
  const ann = connect({ endpoints: cli.member.endpoints, username: 'ann', password: 'pw' });
  atTestEnd(() => ann.close());
  const request = { key: utf8Bytes('app/a'), keys: [utf8Bytes('other')], revisions: [14] };
  await expect(ann.call(History.written, request)).rejects.toThrow('permission denied');
});

it("an undo from backups restores the keys of a revoked lease under a new one, but not a candidate's", async () => {
  const { client } = cli.member;
  const { dir } = scratch();
  const { ID: lease } = await client.grantLease(600);
  for (const key of ['s/a', 's/b', `s/${lease.toString(16)}`]) await client.put(key, 'v', { lease });
  await client.revokeLease(lease);
  await cli.run(['backup', 'run', `--to=${dir}`]);
  await paste(/tsetcd rollback.*/.exec((await typed(`history s/ --prefix --from=${dir}`)).stderr)![0]);
  expect(await cli.pairs('s/')).toEqual({ 's/a': 'v', 's/b': 'v' });
  expect([0n, lease]).not.toContain((await client.getOne('s/a'))?.lease);
});

it('the undo of the largest deletion leaves the puts of a deployment alone', async () => {
  await cli.put({ 'shop/k1': 'v', 'shop/k2': 'v', 'shop/db': 'old' });
  await cli.ok(['apply', '-f', '-', '--prune=shop/'], { stdin: 'shop/db: new\nshop/feature: new\n' });
  const { stderr } = await typed('history shop/ --prefix --deletions');
  expect((await paste(/tsetcd rollback .*/.exec(stderr)[0])).code).toBe(0);
  expect(await cli.pairs('shop/')).toEqual({ 'shop/db': 'new', 'shop/feature': 'new', 'shop/k1': 'v', 'shop/k2': 'v' });
});

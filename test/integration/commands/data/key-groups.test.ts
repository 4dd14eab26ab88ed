// Tests how `du`, `tree` and `top` group the keys of Patroni and JuiceFS on a terminal.
import { beforeAll, expect, it } from 'vitest';
import { op } from '../../../../src/client/index.ts';
import { CliFixture } from '../../../support/command-line.ts';

let cli: CliFixture;
const show = async (line: string, terminal = true): Promise<string[]> =>
  (await cli.ok([...line.split(' '), '--no-pager'], { terminal })).trimEnd().split('\n');

beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ '/service/shop/config': '{}', '/service/shop/leader': 'p1', '/jobs': '1' });
  // The numbers include the byte of a slash.
  for (let inode = 0; inode < 60; inode++)
    await cli.member.client.put(Buffer.from(`/jfs\xfdA${String.fromCharCode(inode)}\0I`, 'latin1'), 'attributes');
  await cli.member.client.put(Buffer.from('/jfs\xfdsetting', 'latin1'), '{}');
});

it('`du` shows one row for each application', async () => {
  expect((await show('du')).slice(1).map((row) => row.split(/ +/).slice(-2).join(' '))).toEqual([
    '61 "/jfs\\xfd…"',
    '2 /service/',
    '1 /jobs',
    '64 total',
  ]);
});

it('`du` keeps a key and its history in one row beside very many keys', async () => {
  const large = await CliFixture.open({ 'max-txn-ops': 4000 });
  await large.put({ 'config.json': '{}' });
  for (let batch = 0; batch < 26; batch++) {
    const puts = Array.from({ length: 4000 }, (_, i) => op.put(`user:${batch * 4000 + i}`, ''));
    await large.member.client
      .txn()
      .then(...puts)
      .commit();
  }
  const rows = (await large.ok(['du', '--no-pager'], { terminal: true })).trimEnd().split('\n').slice(1);
  expect(rows.map((row) => row.split(/ +/).slice(-2).join(' '))).toEqual([
    '104000 user:…',
    '1 config.json',
    '104001 total',
  ]);
}, 60_000);

it('`tree` folds the keys of JuiceFS', async () => {
  expect(await show('tree')).toEqual([
    '/ (64)',
    '├── "/jfs\\xfd…" (61)',
    '├── /jobs',
    '└── /service/ (2)',
    '    └── shop/ (2)',
    '        ├── config',
    '        └── leader',
  ]);
});

it.each(['du', 'tree'])('`%s` keeps its rows in a pipe, with --depth and with -w', async (command) => {
  const piped = await show(command, false);
  expect(piped.join()).not.toContain('…');
  expect(await show(`${command} -w simple`)).toEqual(piped);
  expect(await show(`${command} --depth=${command === 'du' ? 1 : 0}`)).toEqual(piped);
});

it.each([true, false])('`top` sums the changes of JuiceFS only on a terminal: %s', async (terminal) => {
  const busy = await CliFixture.open();
  const top = busy.start(['top', '--once', '--interval=1s'], { terminal });
  let isDone = false;
  void top.done.finally(() => (isDone = true));
  const keys = Array.from({ length: 40 }, (_, inode) => Buffer.from(`/jfs\xfdA${inode}`, 'latin1'));
  while (!isDone) await Promise.all(keys.map((key) => busy.member.client.put(key, '')));
  const { stdout } = await top.done;
  expect(stdout).toContain('"/jfs\\xfdA');
  expect(stdout.includes('"/jfs\\xfd…"')).toBe(terminal);
});

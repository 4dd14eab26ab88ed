// Tests that the formats table and grid are one, and what they show on a terminal.
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';

let cli: CliFixture;
let lease: string;
const terminal = { terminal: true, env: { PAGER: '' } };
beforeAll(async () => {
  cli = await CliFixture.open();
  lease = (await cli.ok(['lease', 'grant', '600'])).split(' ')[1];
  for (const key of ['web/a', `jobs/${BigInt(`0x${lease}`).toString(16)}`])
    await cli.ok(['put', key, 'x'.repeat(150), `--lease=${lease}`]);
  await cli.ok(['user', 'add', 'ann', '--no-password']);
});

it.each(['get web/ --prefix', 'get web/a --columns key', 'history web/a', 'lease list', 'member list', 'user list'])(
  '`%s` prints the same with -w table and -w grid',
  async (line) => {
    const table = await cli.ok([...line.split(' '), '-w', 'table']);
    expect(table).toMatch(/^┌/);
    expect(await cli.ok([...line.split(' '), '-w', 'grid'])).toBe(table);
  },
);

it('get refuses -w table as etcdctl', async () => {
  expect((await cli.run(['get', 'web/a', '-w', 'table'], { program: 'etcdctl' })).code).toBe(4);
});

it.each(['get web/a', 'history web/a', 'endpoint status', 'member list', 'locks'])(
  '`%s` fits a terminal, and keeps its titles',
  async (line) => {
    Object.defineProperty(process.stdout, 'columns', { value: 72, configurable: true });
    onTestFinished(() => void Reflect.deleteProperty(process.stdout, 'columns'));
    const words = [...line.split(' '), '-w', 'table', '--no-pager'];
    const { stdout } = await cli.run(words, terminal);
    const piped = await cli.ok(words);
    const width = (text) => Math.max(...text.split('\n').map(({ length }) => length));
    expect(width(piped)).toBeGreaterThan(72);
    expect(width(stdout)).toBeLessThanOrEqual(72);
    for (const word of piped.split('\n')[1].match(/[A-Z]+/g)) expect(stdout).toContain(word.slice(0, 8));
  },
);

it("lease list as a table shows a lease's time and keys only on a terminal", async () => {
  const words = ['lease', 'list', '-w', 'table', '--no-pager'];
  expect(await cli.ok(words, terminal)).toMatch(new RegExp(`${lease} │ 600s +│ \\d+s +│ 2 +│`));
  expect(await cli.ok(words)).toContain(`\n│ ${lease} │\n`);
});

it('lease timetolive of a key names the command that prints its lease', async () => {
  const { code, stderr } = await cli.run(['lease', 'timetolive', 'web/a']);
  expect(code).toBe(128);
  expect(await cli.ok(/`(.*)`/.exec(stderr)[1].split(' '))).toBe(`${lease}\n`);
});

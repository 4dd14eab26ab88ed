// Tests column headings on a terminal, and the opening of --help.
import { beforeAll, expect, it } from 'vitest';
import { CliFixture } from '../../support/command-line.ts';
import { scratch } from '../../support/scratch.ts';

const cwd = scratch().dir;
let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ a: '1' });
  await cli.run(['backup', 'run', '--to=backups'], { cwd });
  await cli.run(['snapshot', 'save', 'a.db'], { cwd });
});

it.each(['member list', 'endpoint status', 'endpoint hashkv', 'util snapshot status a.db'])(
  '`%s` prints only its row at a terminal, which a script has under `ssh -t`',
  async (line) => {
    const { stdout } = await cli.run(line.split(' '), { cwd, terminal: true });
    expect(stdout.match(/^.*, .*, /gm)).toHaveLength(1);
  },
);

it.each([
  ['history a', 'REVISION'],
  ['backup list --from=backups --no-pager', 'ENCRYPTED'],
])('`%s` has headings only at a terminal, and only by default', async (line, heading) => {
  const words = line.split(' ');
  expect((await cli.run(words, { cwd, terminal: true })).stdout).toContain(heading);
  expect((await cli.run(words, { cwd })).stdout).not.toContain(heading);
  expect((await cli.run([...words, '-w=simple'], { cwd, terminal: true })).stdout).not.toContain(heading);
  expect((await cli.run(words, { cwd, terminal: true, program: 'etcdctl' })).stdout).not.toContain(heading);
});

it('--help begins with what tsetcd is, examples and the server', async () => {
  expect(await cli.ok(['--help'])).toMatch(
    /key-value store[^]*Examples:\n {2}tsetcd server[^]*\n {2}server [^]*\n {2}apply /,
  );
  expect(await cli.ok(['--help'], { program: 'etcdctl' })).not.toContain('Examples');
});

// Tests input that commands could interpret in more than one way.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { CliFixture } from '../../support/command-line.ts';
import { scratch } from '../../support/scratch.ts';

const { dir } = scratch();
let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
});

function save(name: string, text: string): string {
  writeFileSync(join(dir, name), text, 'latin1');
  return join(dir, name);
}

it.each(['apply --prune=p. -f', 'import --overwrite', 'import'])(
  '`%s` keeps the values that 0.1.0 read from a .properties file',
  async (command) => {
    const stored = { 'p.a': 'x', 'p.path': 'C:\\users', 'p.space': 'y', 'p.lines': '1\np.2', 'p.host:port': 'z' };
    await cli.ok(['del', 'p.', '--prefix']);
    await cli.put(stored);
    const file = save(
      'old.properties',
      `p.a="x"\np.path='C:\\users'\np.space=y \np.lines="1\np.2"\np.new="n"\np.host:port=z`,
    );
    const { code, stderr } = await cli.run([...command.split(' '), file]);
    expect({ code, warnings: stderr.match(/--format properties/g)?.length }).toEqual({ code: 0, warnings: 5 });
    expect(await cli.pairs('p.')).toEqual({ ...stored, 'p.new': '"n"' });
  },
);

it("--format properties selects Java's reading, which then stays without a warning", async () => {
  await cli.put({ 'q.a': 'x' });
  const file = save('java.properties', 'q.a="x"\n');
  await cli.ok(['apply', '-f', file, '--format=properties']);
  await cli.ok(['apply', '-f', file]);
  expect(await cli.pairs('q.')).toEqual({ 'q.a': '"x"' });
});

it('a .properties file may have another encoding in comments, but not in values', async () => {
  await cli.ok(['import', save('comment.properties', '#\xb2\xe2\n!\xe9\nr.a=1\n')]);
  const { stderr } = await cli.run(['import', save('value.properties', 'r.b=\\\n#\xe9\n')]);
  expect(stderr).toMatch(/:2: invalid UTF-8.*iconv/);
  expect(await cli.pairs('r.')).toEqual({ 'r.a': '1' });
});

it('--format dotenv reads backticks around a whole value as quotes', async () => {
  await cli.ok(['import', '--format=dotenv', save('a.env', 'E1=`build #12` # c\nE2=`a\nb\\n`\nE3=`pwd`/bin\n')]);
  expect(await cli.pairs('E')).toEqual({ E1: 'build #12', E2: 'a\nb\\n', E3: '`pwd`/bin' });
});

it('--format dotenv keeps a backtick that no other one closes', async () => {
  await cli.ok(['import', '--format=dotenv', save('b.env', 'F1=`a\nF2=b\nF3=`c`\nF4=`d # e\nF5=f\n')]);
  expect(await cli.pairs('F')).toEqual({ F1: '`a', F2: 'b', F3: 'c', F4: '`d', F5: 'f' });
});

it('a .properties file needs permission only for its own keys', async () => {
  const secured = await CliFixture.open({ 'bcrypt-cost': '4' });
  const setup = ['user add root:p', 'user grant-role root root', 'user add app:p', 'role add app'];
  setup.push('role grant-permission app readwrite s. --prefix', 'user grant-role app app', 'auth enable');
  for (const line of setup) expect(await secured.run(line.split(' ')), line).toMatchObject({ code: 0 });
  expect((await secured.run(['get', 'password', '--user=app:p'])).stderr).toContain('permission denied');
  const file = save('jaas.properties', 's.jaas=Login required \\\n  password="x"\n');
  expect(await secured.run(['import', file, '--user=app:p'])).toMatchObject({ code: 0 });
});

it('lock refuses --limit after the name of its command', async () => {
  expect(await cli.run(['lock', 'job', 'echo', '--limit', '9'])).toMatchObject({ code: 128, stdout: '' });
  expect(await cli.ok(['lock', 'job', '--limit', '9', 'echo', 'ran'])).toBe('ran\n');
});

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

it('a .properties file is read as Java reads it, whatever is stored, unless --format says otherwise', async () => {
  await cli.put({ 'q.a': 'x' });
  const file = save('java.properties', 'q.a="x"\n');
  expect(await cli.ok(['apply', '-f', file, '--format=env'])).toBe('nothing to do\n');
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

it('lock refuses --limit after the name of its command', async () => {
  expect(await cli.run(['lock', 'job', 'echo', '--limit', '9'])).toMatchObject({ code: 128, stdout: '' });
  expect(await cli.ok(['lock', 'job', '--limit', '9', 'echo', 'ran'])).toBe('ran\n');
});

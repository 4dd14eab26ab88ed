// Tests that a profile or layer either overrides a setting, or says that it does not.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

const { dir } = scratch();
let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open()));
beforeEach(async () => void (await cli.member.client.delete('', { prefix: true })));

const onProfile = (name: string): string => `\n---\nspring.config.activate.on-profile: ${name}\n`;
const groupInOtherFile = ['spring.profiles.group.prod: db', `a: 1${onProfile('db')}a: 2`];
function load(line: string, texts: readonly string[], extension = 'yml') {
  const files = texts.flatMap((text, i) => {
    writeFileSync(join(dir, `${i}.${extension}`), text);
    return ['-f', join(dir, `${i}.${extension}`)];
  });
  return cli.run([...line.split(' '), ...files, '--flatten', '--to=s/']);
}

it.each([
  ['yml', 'spring: {profiles: {active: local}}', { 's/spring/profiles/active': 'prod,eu' }],
  [
    'yml',
    'spring.profiles.active: [a, b, c]',
    { 's/spring.profiles.active/0': 'prod', 's/spring.profiles.active/1': 'eu' },
  ],
  ['properties', 'spring.profiles.active=local', { 's/spring.profiles.active': 'prod,eu' }],
  ['yml', 'active: local', { 's/active': 'local' }],
])('--profile replaces spring.profiles.active only where it is set: %s, %j', async (extension, text, stored) => {
  await load('apply --profile=prod,eu', [text], extension);
  expect(await cli.pairs('')).toEqual(stored);
  expect(await load('diff s/ --profile=prod,eu', [text], extension)).toMatchObject({ code: 0, stdout: '' });
});

it.each([
  ['no later layer', '--layer', ['spring.profiles.active: local', 'a: 1'], { 's/spring.profiles.active': 'local' }],
  [
    'cloud platform',
    '--profile=prod',
    [`a: 1${onProfile('prod')}spring.config.activate.on-cloud-platform: kubernetes\na: 2`],
    { 's/a': '1' },
  ],
])('apply warns "%s" with %s', async (warning, flags, texts, stored) => {
  expect(await load(`apply ${flags}`, texts)).toMatchObject({ code: 0, stderr: expect.stringContaining(warning) });
  expect(await cli.pairs('')).toMatchObject(stored);
});

it.each([
  ['does not override', '--profile=prod', [`maxSize: 5${onProfile('prod')}max-size: 9`]],
  ['add it to --profile', '--profile=prod --layer', groupInOtherFile],
  ['Helm removes the key', '--layer', ['a: 5', 'a: null']],
])('apply fails with "%s" under %s', async (error, flags, texts) => {
  expect(await load(`apply ${flags}`, texts)).toMatchObject({ code: 3, stderr: expect.stringContaining(error) });
  expect(await cli.pairs('')).toEqual({});
});

it.each([
  ['--profile=prod', [`logging.level: {a_b: x}\npassword: x${onProfile('prod')}logging.level: {ab: y}\npassword:`]],
  ['--profile=prod,db --layer', groupInOtherFile],
  ['--layer', ['a: 5\nb:\nc-d: 1\ncd: 2', 'a: ""\nb:\ncd: 3']],
])('apply %s is silent about deliberate overrides', async (flag, texts) => {
  expect(await load(`apply ${flag}`, texts)).toMatchObject({ code: 0, stderr: '' });
});

it('diff fails with a status above 1 for an unknown profile, and for a flag that has a variable too', async () => {
  expect(await load('diff s/ --profile=prdo', [`a: 1${onProfile('prod')}a: 2`])).toMatchObject({ code: 3 });
  expect(await load(`diff s/ --endpoints=${cli.member.endpoints.join()}`, ['a: 1'])).toMatchObject({
    code: 128,
    stderr: expect.stringContaining('both ETCDCTL_ENDPOINTS and --endpoints'),
  });
  expect(await load('diff s/', ['a: 1'])).toMatchObject({ code: 1, stderr: '' });
});

it('range and join accept an empty list inside an item', async () => {
  await load('apply', ['sites: [{aliases: [x, y]}, {aliases: []}]']);
  writeFileSync(
    join(dir, 't'),
    '{{range getlist "sites"}}({{range .aliases}}{{.}}{{else}}-{{end}} {{join .aliases ","}}){{end}}',
  );
  expect(await cli.ok(['render', 's/', '--template-file', join(dir, 't')])).toBe('(xy x,y)(- )');
});

it('exec warns of names that .NET misses, only with its separator', async () => {
  await cli.put({ 's/db/orders-db': 'x' });
  expect((await cli.run(['exec', 's/', '--separator=__', '--', 'true'])).stderr).toContain('sets DB__ORDERS_DB');
  await cli.ok(['exec', 's/', '--', 'true']);
});

it('export --nested quotes a lone equals sign, and its help says that types are lost', async () => {
  await cli.put({ 's/a': '=' });
  expect(await cli.ok(['export', 's/', '--nested'])).toContain('a: "="');
  expect(await cli.ok(['export', '--help'])).toContain('no types');
});

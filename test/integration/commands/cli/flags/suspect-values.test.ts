// Tests empty and negative flag values, as produced by unset variables or wrong calculations, and errors in tsetcd's
// own flags.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { CliFixture } from '../../../../support/command-line.ts';
import { scratch } from '../../../../support/scratch.ts';

let cli: CliFixture;
const { dir } = scratch();
const run = (line: string, options = {}) => cli.run(line.split(' '), { cwd: dir, ...options });
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ 'app/host': 'db', 'app/user': 'shop' });
  writeFileSync(join(dir, 'base.yaml'), 'app/host: db\n');
});

it.each(['apply -f base.yaml --filename= --prune app/', 'backup restore --from b --at=', 'cert check m.crt --ca='])(
  'refuses the empty value in `%s`',
  async (line) => {
    expect(await run(line)).toMatchObject({ code: 128, stderr: expect.stringMatching(/^Error: --[a-z-]+ is empty/m) });
    expect(await cli.pairs('app/')).toEqual({ 'app/host': 'db', 'app/user': 'shop' });
  },
);

it.each(['export app/ --rev', 'watch app/host --count', 'history app/host --limit', 'exec app/ --min-keys'])(
  '`%s` refuses a negative value',
  async (line) => {
    const stderr = expect.stringMatching(/^Error: --[a-z-]+ is negative \(-1\): give 0 or more.*\n$/);
    expect(await run(`${line}=-1`)).toMatchObject({ code: 128, stdout: '', stderr });
  },
);

it('refuses a negative --ttl, instead of storing a key that never expires', async () => {
  const stderr = expect.stringMatching(/^Error: nothing was written: --ttl is negative/);
  expect(await run('put session v --ttl=-5')).toMatchObject({ code: 128, stderr });
  expect(await cli.pairs('session')).toEqual({});
});

it.each([
  'get app/host --namespace=*',
  'get app/host --order= --user=',
  'find app/ --value= --value=db',
  'put other v --ttl=0',
  'history app/host --limit=0',
  'get app/host --limit=-1',
  'watch quiet --for=-5s',
])('`%s` succeeds without a warning', async (line) => expect(await run(line)).toMatchObject({ code: 0, stderr: '' }));

it("accepts days in tsetcd's own durations, and not in etcdctl's", async () => {
  await run('put long v --ttl=1d12h');
  const { lease } = (await cli.member.client.getOne('long'))!;
  expect((await cli.member.client.leaseTimeToLive(lease)).grantedTTL).toBe(36 * 3600);
  expect(await run('wait long --for=0.5d')).toMatchObject({ code: 0 });
  expect((await run('get long --command-timeout=1d')).stderr).toContain('time: unknown unit "d"');
});

it.each(['put k v --ttl=soon', 'wait k --for=5', 'du --depth=deep'])(
  'the error of `%s` gives an example',
  async (line) => {
    expect(await run(line)).toMatchObject({ code: 1, stderr: expect.stringMatching(/flag: expected .* such as \d/) });
  },
);

it('reports a flag beside its variable in a sentence, and as etcdctl in a log line', async () => {
  const env = { ETCDCTL_HEX: 'true' };
  expect(await run('get k --hex', { env })).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^Error: .*both ETCDCTL_HEX and --hex/),
  });
  expect(await run('get k --hex', { env, program: 'etcdctl' })).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^{"level":"fatal"/),
  });
});

it.each([true, false])('adds the release to `version` only on a terminal (%s)', async (terminal) => {
  expect((await run('version', { terminal })).stdout.includes('Release: ')).toBe(terminal);
});

it.each([
  ['latin1', /^Warning: password: the password is not UTF-8/],
  ['utf8', /^$/],
] as const)('names the encoding of a password in %s only if it is doubtful', async (encoding, stderr) => {
  writeFileSync(join(dir, 'password'), 'Zoë\n', encoding);
  expect((await run('get app/host --user=u --password-file=password')).stderr).toMatch(stderr);
});

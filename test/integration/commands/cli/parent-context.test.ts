// Tests that a script under `lock`, `exec`, `register` or `watch` never falls back to another cluster. Each test reads the
// environment that the parent gives its command, and runs a child in it.
import { beforeAll, describe, expect, it } from 'vitest';
import { findFallbackError } from '../../../../src/commands/cli/connection/parent-context.ts';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../../src/commands/cli/flags/globals.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { startCli } from '../../../support/command-line.ts';
import { exitsWith, jsonErrors, parseFailure } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/scratch.ts';
import { atFileEnd } from '../../../support/teardown.ts';

const base = { PATH: process.env['PATH'], XDG_CONFIG_HOME: scratch().dir };
const endpoints: Record<string, string> = {};
const run = (line: string, env: NodeJS.ProcessEnv = {}, stdin?: string) =>
  startCli(expand(line).split(' '), { env: { ...base, ...env }, stdin: stdin && expand(stdin) }).done;
const expand = (text: string): string => text.replace(/@(\w+)/g, (_, name: string) => endpoints[name]!);
const refusal = exitsWith(128, 'contextOfParent');

beforeAll(async () => {
  for (const name of ['prod', 'staging']) {
    const member = await startMember({ listen: true });
    atFileEnd(() => member.close());
    await member.client.put('where', name);
    endpoints[name] = member.endpoints[0]!;
    await run(`context add ${name} --endpoints @${name}`);
  }
});

async function readChildEnv(parent: string, env: NodeJS.ProcessEnv = {}, stdin?: string): Promise<NodeJS.ProcessEnv> {
  const { stdout, stderr, code } = await run(stdin === undefined ? `${parent} -- env` : parent, env, stdin);
  expect(code, stderr).toBe(0);
  return Object.fromEntries([...stdout.matchAll(/^((?:TSETCD|ETCDCTL)_\w+)=(.*)/gm)].map((match) => match.slice(1)));
}
const readWhere = async (env: NodeJS.ProcessEnv, flags = ''): Promise<string> =>
  (await run(`get where --raw${flags}`, env)).stdout;
const failure = async (env: NodeJS.ProcessEnv, line = 'put where wrong') =>
  parseFailure(await run(`${jsonErrors} ${line}`, env));

describe('while the context prod is current', () => {
  beforeAll(() => run('context use prod').then(() => undefined));

  it.each([
    '--context staging lock l',
    '--context staging exec none/ --min-keys 0',
    '--context staging register web h:1 --drain 0s',
    '--context staging watch where --rev 1 --count 1',
    '--endpoints @staging lock l',
    '--context prod --endpoints @staging lock l',
  ])('a child of `%s` refuses to fall back', async (parent) => {
    expect(await failure(await readChildEnv(parent))).toEqual(refusal);
  });

  it.each(['lock l', '--context prod lock l', '--endpoints @prod lock l'])(
    'a child of `%s` uses it',
    async (parent) => {
      expect(await readWhere(await readChildEnv(parent))).toBe('prod');
    },
  );

  it('a child may name its cluster, or open no connection', async () => {
    const env = await readChildEnv('--context staging lock l');
    expect(await readWhere(env, ' --context prod')).toBe('prod');
    expect(await readWhere(env, ' --endpoints @prod')).toBe('prod');
    expect(await readWhere({ ...env, TSETCD_CONTEXT: 'prod' })).toBe('prod');
    expect(await readWhere({ ...env, ETCDCTL_ENDPOINTS: endpoints['prod'] })).toBe('prod');
    for (const line of ['context list', 'context show', 'version']) expect((await run(line, env)).code, line).toBe(0);
    expect((await run(`backup show --from ${scratch().dir}`, env)).stderr).not.toContain('started it');
  });

  it.each(['endpoint health', 'doctor', 'member list', 'locks', 'shell'])('`%s` refuses too', async (line) => {
    expect(await failure(await readChildEnv('--context staging lock l'), line)).toMatchObject({
      reason: 'contextOfParent',
    });
  });

  it('a variable selects the cluster of both', async () => {
    expect(await readWhere(await readChildEnv('lock l', { TSETCD_CONTEXT: 'staging' }))).toBe('staging');
  });

  it('a child of `lock` does not use a context or endpoints variable that a flag of `lock` overrode', async () => {
    expect(await failure(await readChildEnv('--context staging lock l', { TSETCD_CONTEXT: 'prod' }))).toEqual(refusal);
    expect(await failure(await readChildEnv('--endpoints @staging lock l', { TSETCD_CONTEXT: 'prod' }))).toEqual(
      refusal,
    );
    for (const [env, flag] of [
      [{ ETCDCTL_CONTEXT: 'prod' }, '--context staging'],
      [{ ETCDCTL_ENDPOINTS: endpoints['prod'] }, '--endpoints @staging'],
    ] as const)
      expect(await failure(await readChildEnv('shell', env, `lock l ${flag} -- env\n`))).toEqual(refusal);
  });

  it.each([
    ['--context prod lock l', 'TSETCD_CONTEXT'],
    ['--endpoints @prod lock l', 'TSETCD_CONTEXT'],
    ['--context prod exec none/ --min-keys 0', 'TSETCD_CONTEXT'],
  ])('a child of `%s` does not replace the dropped %s by the current context', async (parent, variable) => {
    const env = await readChildEnv(parent, { [variable]: 'staging' });
    expect(await failure(env)).toEqual(exitsWith(128, 'contextOfParent', 'overrides the variable'));
    expect(await failure(await readChildEnv('--context prod lock inner', env))).toEqual(refusal);
    expect(await readWhere(env, ' --context staging')).toBe('staging');
  });

  it('a child of a line of `shell` keeps a variable only if the flag repeats it', async () => {
    const readEnv = (env: NodeJS.ProcessEnv, flag: string) => readChildEnv('shell', env, `lock l ${flag} -- env\n`);
    const env = { ETCDCTL_ENDPOINTS: endpoints['staging'] };
    expect(await failure(await readEnv(env, '--endpoints @prod'))).toEqual(refusal);
    expect(await readWhere(await readEnv(env, '--endpoints @staging'))).toBe('staging');
    const both = { ETCDCTL_CONTEXT: 'staging', TSETCD_CONTEXT: 'prod' };
    expect(await failure(await readEnv(both, '--context prod'))).toEqual(refusal);
  });
});

describe('while no context is current', () => {
  beforeAll(() => run('context use').then(() => undefined));
  // The default endpoint may belong to somebody else's member.
  const checkWithoutConnecting = (env: NodeJS.ProcessEnv) =>
    findFallbackError(new ParsedFlags(allGlobalFlags), allGlobalFlags, env);

  it("a child refuses the default endpoint if --endpoints has overridden the variable's context", async () => {
    const env = await readChildEnv('--endpoints @staging lock l', { TSETCD_CONTEXT: 'prod' });
    expect(checkWithoutConnecting(env)).toMatchObject({ reason: 'contextOfParent' });
  });

  it("a child keeps the variable if --endpoints selects its context's cluster", async () => {
    expect(await readChildEnv('--endpoints @prod lock l', { TSETCD_CONTEXT: 'prod' })).toMatchObject({
      TSETCD_CONTEXT: 'prod',
    });
  });

  it('a child of a named context does not fall back to the default endpoint', async () => {
    const env = await readChildEnv('--context staging lock l');
    expect(checkWithoutConnecting(env)).toMatchObject({ reason: 'contextOfParent' });
  });

  it('a child of other endpoints keeps the default endpoint', async () => {
    const env = await readChildEnv('--endpoints @staging lock l');
    expect(checkWithoutConnecting(env)).toBeUndefined();
  });
});

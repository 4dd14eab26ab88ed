// Gives every command an extra word and a repeated flag, so that a new command cannot ignore them.
import { describe, expect, it } from 'vitest';
import { clientRootCommand } from '../../../../src/commands/client-commands.ts';
import { etcdutlRootCommand } from '../../../../src/commands/util-commands.ts';
import { runCli } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

const { dir } = scratch();
/** A command that gets as far as connecting fails with another error. */
const options = { cwd: dir, env: { ETCDCTL_ENDPOINTS: 'unix://none', ETCDCTL_COMMAND_TIMEOUT: '100ms', HOME: dir } };

function listCommands(spec, words, isOwnGroup = false) {
  const isOwn = (isOwnGroup || spec.tsetcdOnly === true) && spec.isEtcdServerCommand !== true;
  if (spec.commands) return spec.commands.flatMap((child) => listCommands(child, [...words, child.name], isOwn));
  const line = [...words, ...(spec.required ?? []).map((flag) => `--${flag}=unused`)];
  // The servers' own parser reads their command lines.
  return spec.rawArgs || spec.run === undefined ? [] : [{ spec, isOwn, name: words.join(' '), line }];
}
const commands = [...listCommands(clientRootCommand, []), ...listCommands(etcdutlRootCommand, ['util'])];

describe('an extra word', () => {
  // The further words of `lock` are its command.
  const withFixedArguments = commands.filter(
    ({ spec, name }) => name !== 'lock' && !/\.\.\.(?!\]\])|…/.test(spec.args ?? ''),
  );
  it.each(withFixedArguments)('is refused by $name', async ({ spec, line }) => {
    const usage = (spec.args ?? '').replace(/\[-- command.*/, '').match(/<[^>]+>|\[[^\]]+\]|\w\S*/g) ?? [];
    const args = usage.map((word) => (word.includes('|') ? /\w+/.exec(word)[0] : '1'));
    const { code, stderr } = await runCli([...line, ...args, 'extra'], options);
    expect({ code, stderr }).toEqual({
      code: expect.toBeOneOf([spec.errorStatus ?? 128, 1]),
      stderr: expect.stringMatching(/^Error: .*(arg|needs|takes|expects|accepts|requires|not provided)/),
    });
  });
});

describe('a repeated flag', () => {
  const namesOneThing = (flag) =>
    !flag.isQuantity &&
    (flag.type === 'string' ? !Array.isArray(flag.complete) : flag.type !== 'bool' && /rev(ision)?$/.test(flag.name));
  const withFlags = commands.flatMap(({ spec, isOwn, name, line }) => {
    const own = (spec.flags ?? []).filter((flag) => (isOwn || flag.tsetcdOnly) && namesOneThing(flag));
    const names = own.map((flag) => flag.name).concat(name.startsWith('util ') ? [] : ['password-file']);
    return names.length === 0 ? [] : [{ spec, name, line, names }];
  });
  it.each(withFlags)('is refused by $name if both values may be meant', async ({ spec, line, names }) => {
    const args = Array(spec.argCount ?? 0).fill(spec.validArgs?.[0] ?? '1');
    for (const flag of names)
      expect(await runCli([...line, ...args, `--${flag}=1`, `--${flag}=2`], options)).toMatchObject({
        code: spec.errorStatus ?? 128,
        stderr: expect.stringContaining(`--${flag} takes one value`),
      });
  });

  it('is accepted if it has no value, whatever its name', async () => {
    const line = ['make-mirror', '--promote', '--keep-revision=false', '--keep-revision', 'unix://none'];
    expect((await runCli(line, options)).stderr).not.toContain('takes one value');
  });
});

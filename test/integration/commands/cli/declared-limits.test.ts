// Checks `argsMax` and `formats` for every command that declares them. No command gets as far as connecting.
import { describe, expect, it } from 'vitest';
import { clientRootCommand } from '../../../../src/commands/client-commands.ts';
import { runCli } from '../../../support/command-line.ts';

const listCommands = (spec, words = []) =>
  spec.commands?.flatMap((child) => listCommands(child, [...words, child.name])) ?? [
    { spec, name: words.join(' '), line: [...words, ...(spec.required ?? []).map((flag) => `--${flag}=unused`)] },
  ];
const commands = listCommands(clientRootCommand);

describe('argsMax', () => {
  it.each(commands.filter(({ spec }) => spec.argsMax !== undefined))(
    '$name refuses a surplus argument',
    async ({ spec, name, line }) => {
      const result = await runCli([...line, ...Array(spec.argsMax + 1).fill('word')]);
      expect(result).toMatchObject({
        code: spec.errorStatus ?? 128,
        stdout: '',
        stderr: expect.stringContaining(`Error: ${name} `),
      });
    },
  );

  it.each([
    ['tsetcd', 'du a b', 'du command accepts at most one prefix'],
    ['etcdctl', 'alarm list a', 'alarm list command accepts no arguments'],
    ['etcdctl', 'txn a', 'txn command does not accept argument'],
  ])('%s %s states the limit', async (program, line, message) => {
    expect((await runCli(line.split(' '), { program })).stderr).toBe(`Error: ${message}\n`);
  });
});

describe('formats', () => {
  it.each(commands.filter(({ spec }) => spec.formats !== undefined))(
    '$name refuses an undeclared format',
    async ({ spec, line }) => {
      const result = await runCli([...line, ...(spec.argsMax === 0 ? [] : ['word']), '-w', 'fields']);
      expect(result).toMatchObject({
        code: spec.errorStatus ?? 4,
        stdout: '',
        stderr: expect.stringContaining('output format'),
      });
    },
  );
});

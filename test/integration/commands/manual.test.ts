// Checks that the commands quoted in the manual and in --help examples match the CLI's definitions. None is run.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { findCommand, flagsForCommand } from '../../../src/commands/cli/find-command.ts';
import { ParsedFlags } from '../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../src/commands/cli/flags/globals.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { etcdutlGlobalFlags, etcdutlRootCommand } from '../../../src/commands/util-commands.ts';
import { serverFlagTable } from '../../../src/server/config/flag-table.ts';
import { repoRoot } from '../../support/member.ts';

const read = (file: string): string => readFileSync(join(repoRoot, file), 'utf8');
const filesIn = (dir: string): string[] =>
  readdirSync(join(repoRoot, dir), { recursive: true, encoding: 'utf8' }).map(
    (f) => `${dir}/${f.replaceAll('\\', '/')}`,
  );
const pages = [...readdirSync(repoRoot), ...filesIn('docs')].filter((file) => file.endsWith('.md'));
const findAll = (files: readonly string[], pattern: RegExp): string[] => [
  ...new Set(files.flatMap((file) => [...read(file).matchAll(pattern)].map((match) => match[1]!))),
];

/** Splits a command line into unquoted words, up to a pipe, a redirection or `--`. */
function splitWords(line: string): string[] {
  const words = line.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? [];
  const end = words.findIndex((word) => /^([|<>&]|--$)/.test(word));
  return words.slice(0, end < 0 ? undefined : end).map((word) => word.replace(/'([^']*)'|"([^"]*)"/g, '$1$2'));
}

/** Throws for an unknown command or flag. With `isComplete`, it also throws for an invalid value or a missing flag. */
function checkCommand(words: readonly string[], { isComplete }: { readonly isComplete: boolean }): void {
  const used = words.flatMap((word) => /^--([\w-]+)/.exec(word)?.[1] ?? []);
  if (words[0] === 'server') {
    const known = [
      'check-config',
      'check-health',
      'container-defaults',
      'chart',
      ...serverFlagTable.map((flag) => flag.name),
    ];
    return expect(used.filter((name) => !known.includes(name))).toEqual([]);
  }
  const [root, globals, rest] =
    words[0] === 'util'
      ? [etcdutlRootCommand, etcdutlGlobalFlags, words.slice(1)]
      : [clientRootCommand, allGlobalFlags, words];
  const { path, argv } = findCommand(root, rest, { program: 'tsetcd', globals });
  // `snapshot restore` and `snapshot status` pass their arguments to `util`.
  if (path.spec.rawArgs === true) return checkCommand(['util', ...words], { isComplete });
  if (path.spec.run === undefined) expect(argv.filter((word) => /^[a-z]/.test(word))).toEqual([]);
  const specs = flagsForCommand(path, globals, 'tsetcd');
  expect(used.filter((name) => !specs.some((flag) => flag.name === name))).toEqual([]);
  if (!isComplete || used.includes('help')) return;
  const flags = new ParsedFlags(specs);
  flags.parse(argv);
  expect(path.spec.required?.filter((name) => !flags.given(name)) ?? []).toEqual([]);
}

it.each(['nope', 'backup nope', 'get a --nope', 'server --nope', 'get a --limit x', 'backup list'])(
  'the check rejects `%s`',
  (line) => expect(() => checkCommand(splitWords(line), { isComplete: true })).toThrow(),
);

it.each([
  ['examples in the command reference', findAll(filesIn('docs/commands'), /^# .*\ntsetcd (.*)/gm), true],
  ['commands in running text', findAll(pages, /`(?:tsetcd|etcdctl) (?!placeholder)([a-z][^`]*)`/g), false],
])('all %s match the declarations', (_, lines, isComplete) => {
  expect(lines.length).toBeGreaterThan(100);
  for (const line of lines) expect.soft(() => checkCommand(splitWords(line), { isComplete }), line).not.toThrow();
});

it('every script that the manual names exists', () => {
  const { scripts } = JSON.parse(read('package.json')) as { scripts: object };
  expect(findAll(pages, /npm run ([\w:]+)/g).filter((name) => !(name in scripts))).toEqual([]);
  const files = [...filesIn('scripts'), ...filesIn('test')];
  expect(findAll(pages, /node ((?:scripts|test)\/[\w./-]+)/g).filter((file) => !files.includes(file))).toEqual([]);
});

it('every test command in the manual selects a test file', () => {
  const tests = filesIn('test').filter((file) => file.endsWith('.test.ts'));
  const filters = findAll(pages, /(?:npm test|vitest run) ([a-z][\w./-]+)/g);
  expect(filters).toContain('floods');
  expect(filters.filter((part) => !tests.some((file) => file.includes(part)))).toEqual([]);
});

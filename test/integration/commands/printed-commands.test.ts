// Parses every `tsetcd …` command in the source's messages with the real command table. A command's name alone, as in
// "replace it with tsetcd cluster replace", is a reference, and only has to exist.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { flagsForCommand } from '../../../src/commands/cli/find-command.ts';
import { HelpRequested } from '../../../src/commands/cli/flags/flag-errors.ts';
import { ParsedFlags } from '../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../src/commands/cli/flags/globals.ts';
import type { CommandPath, FlagSpec } from '../../../src/commands/cli/spec.ts';
import { loadRootCommand } from '../../../src/commands/command-table.ts';
import { etcdutlGlobalFlags, etcdutlRootCommand } from '../../../src/commands/util-commands.ts';
import { repoRoot } from '../../support/member.ts';
import { listMessages, moreFlags } from './source-messages.ts';

const root = await loadRootCommand();
/** Flags of `server` that select what it does, and are not settings. */
const serverModes = ['help', 'chart', 'check-config'];
const isArgument = (text: string): boolean => /^([A-Z]{2}|[\d"'<$]|-$)/.test(text) || /[§/=]/.test(text);

/** The words of the command that begins `text`, up to the punctuation that ends it. */
function splitWords(text: string): string[] {
  const [line = ''] = text.split(/[`\n;|>]|[.,:)]+(?:\s|$)| [#(&…]|['"](?:[\s.,]|$)(?<!\s['"].*)/);
  return line.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? [];
}

/** Removes the command's names from `words`. */
function takeCommand(words: string[]): CommandPath {
  const isUtil = words[0] === 'util';
  let path: CommandPath = { spec: isUtil ? etcdutlRootCommand : root, parents: isUtil ? [root] : [] };
  if (isUtil) words.shift();
  for (;;) {
    const spec = path.spec.commands?.find(({ name }) => name === words[0]);
    if (spec === undefined) return path;
    words.shift();
    path = { spec, parents: [...path.parents, path.spec] };
  }
}

/** Takes words until prose continues, and gives each placeholder a value of its flag's type. */
function takeArguments(words: readonly string[], flags: readonly FlagSpec[]): string[] {
  const argv: string[] = [];
  for (let i = 0; i < words.length; i++) {
    const text = words[i]!.replaceAll(moreFlags, '');
    const [, name, given] = /^--?([a-z][\w-]*)(?:=(.*))?/.exec(text) ?? [];
    const flag = flags.find((f) => f.name === name || f.short === name);
    if (name === undefined || flag === undefined || flag.type === 'bool') {
      if (text === '') continue;
      // A plain word is an argument only if a flag follows it.
      if (!text.startsWith('-') && !isArgument(text) && !words[i + 1]?.startsWith('-')) break;
      argv.push(text);
      continue;
    }
    const value = given ?? words[++i];
    const filled = /[§A-Z]/.test(value ?? '') ? (flag.type === 'duration' ? '1s' : '1') : value;
    argv.push(`--${flag.name}`, ...(filled === undefined ? [] : [filled]));
  }
  return argv;
}

/** Returns why the command at the start of `text` would be refused; undefined if it is valid, or is prose. */
async function findMistake(text: string): Promise<string | undefined> {
  const words = splitWords(text);
  const isUtil = words[0] === 'util';
  const path = takeCommand(words);
  const { spec } = path;
  if (spec.rawArgs === true) {
    const known = (await spec.rawFlags?.())?.map(({ value }) => value.replace(/^-+|=$/g, ''));
    const names = words.flatMap((one) => /^--([\w-]+)/.exec(one)?.[1] ?? []);
    const unknown = names.find((name) => known?.includes(name) === false && !serverModes.includes(name));
    return unknown && `unknown flag: --${unknown}`;
  }
  const specs = flagsForCommand(path, isUtil ? etcdutlGlobalFlags : allGlobalFlags, 'tsetcd');
  const argv = takeArguments(words, specs);
  if (spec.run === undefined)
    return /^[a-z-]+$/.test(argv[0] ?? '') && !argv[0]!.startsWith('-') ? `unknown command: ${argv[0]}` : undefined;
  if (argv.length === 0) return undefined;
  const flags = new ParsedFlags(specs);
  try {
    flags.parse(argv);
  } catch (error) {
    return error instanceof HelpRequested ? undefined : (error as Error).message;
  }
  const missing = spec.required?.find((name) => !(flags as ParsedFlags<Record<string, 'string'>>).given(name));
  if (missing !== undefined && !words.join().includes(moreFlags)) return `missing flag: --${missing}`;
  const usage = spec.args ?? '';
  const min = spec.argCount ?? usage.replace(/\[.*\]/g, '').match(/<.*?>/g)?.length ?? 0;
  const max = spec.argCount ?? spec.argsMax ?? (/…|\.\.\./.test(usage) ? Infinity : usage.split(' ').length);
  const count = flags.args.length;
  // With these flags, the arguments are optional.
  if (count === 0 && (argv.includes('--update-scripts') || (spec.name === 'get' && argv.includes('--prefix'))))
    return undefined;
  return count < min || count > max ? `${count} arguments for ${usage || 'none'}` : undefined;
}

const listCommands = (message: string): string[] =>
  [...message.matchAll(/(?<![\w/-])tsetcd (?=[a-z])/g)].map((match) => message.slice(match.index + match[0].length));

it('every command in a message is accepted by the command table', { timeout: 120_000 }, async () => {
  const mistakes = new Set<string>();
  let checked = 0;
  const dir = join(repoRoot, 'src');
  for (const file of readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((name) => /\.tsx?$/.test(name))) {
    const source = readFileSync(join(dir, file), 'utf8');
    if (!/tsetcd [a-z]|program(Name|\.name)?\} |c\.command|formatFollowUpCommand/.test(source)) continue;
    for (const command of listMessages(source, file).flatMap(listCommands)) {
      checked++;
      const mistake = await findMistake(command);
      if (mistake !== undefined) mistakes.add(`${file}: tsetcd ${splitWords(command).join(' ')}: ${mistake}`);
    }
  }
  expect([...mistakes]).toEqual([]);
  expect(checked).toBeGreaterThan(150);
});

it.each([
  ['`promote it and run tsetcd rollback --to ${revision} there`', '0 arguments'],
  ['`replace it: tsetcd cluster replace ${name} --peer-urls=${urls}`', 'missing flag: --name'],
  ["'run `tsetcd member promote ID --learner`.'", 'unknown flag: --learner'],
  ["'run tsetcd member delete --force'", 'unknown command: delete'],
  ["'run tsetcd member ' + `remove ${a} ${b}`", '2 arguments'],
  ["c.command('alarm disarm --all')", 'unknown flag: --all'],
])('the check rejects %s', async (source, mistake) => {
  const [command] = listMessages(source).flatMap(listCommands);
  expect(await findMistake(command!)).toContain(mistake);
});

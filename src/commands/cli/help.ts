/** Creates help texts with commander, from the tree of commands. */
import { Command, Help, Option } from 'commander';
import { envVariableForFlag } from './flags/environment.ts';
import type { CliProgram } from './invocation.ts';
import { formatCommandPath, type CommandPath, type CommandSpec, type FlagSpec } from './spec.ts';

/** Line width of help texts. */
const width = 100;

const typeWords: Readonly<Record<string, string>> = {
  string: 'string',
  strings: 'strings',
  int: 'int',
  uint: 'uint',
  seconds: 'seconds',
  duration: 'duration',
  bool: '',
};

function toCommanderOption(flag: FlagSpec, withVariable: boolean): Option {
  const value = flag.type === 'bool' ? '' : ` <${flag.value ?? typeWords[flag.type] ?? 'value'}>`;
  const option = new Option(`${flag.short === undefined ? '' : `-${flag.short}, `}--${flag.name}${value}`, flag.usage);
  const notes = [];
  if (flag.default !== undefined && flag.default !== '' && !(flag.type === 'bool' && flag.default === 'false'))
    notes.push(`default: ${flag.type === 'string' ? JSON.stringify(flag.default) : flag.default}`);
  if (withVariable) notes.push(`env: ${envVariableForFlag(flag.name)}`);
  if (notes.length > 0) option.description += ` (${notes.join(', ')})`;
  return option;
}

/** Aligns flags without a short name with those that have one. */
class TreeHelp extends Help {
  override helpWidth = width;
  override subcommandTerm(command: Command): string {
    return command.name();
  }
  override optionTerm(option: Option): string {
    return option.short === undefined ? `    ${option.flags}` : option.flags;
  }
}

/** Converts commands to commander's format: names, arguments, flags and summaries. */
export function toCommanderCommand(program: Pick<CliProgram, 'name'>, spec: CommandSpec, name: string): Command {
  const command = new Command(name)
    .summary(spec.summary)
    .description([spec.summary, ...(spec.about ?? [])].join('\n\n'));
  command.helpOption(false).helpCommand(false);
  command.createHelp = () => new TreeHelp();
  command.usage(formatUsage(spec)).optionsGroup('Flags:').commandsGroup('Available Commands:');
  for (const flag of spec.flags ?? []) command.addOption(toCommanderOption(flag, false));
  for (const flag of spec.persistentFlags ?? []) command.addOption(toCommanderOption(flag, true));
  command.addOption(new Option('-h, --help', `help for ${spec.name === '' ? program.name : spec.name}`));
  for (const child of spec.commands ?? []) {
    if (child.hidden === true) continue;
    // For subcommands, only name and summary are shown.
    const sub = new Command(child.name).summary(child.summary);
    if (child.group !== undefined) sub.helpGroup(child.group);
    command.addCommand(sub);
  }
  return command;
}

function formatUsage(spec: CommandSpec): string {
  if (spec.commands !== undefined) return '[command]';
  const flags = spec.rawArgs === true ? '' : ' [flags]';
  return `${spec.args === undefined || spec.args === '' ? '' : spec.args}${flags}`.trim();
}

/** The help text. `help`: complete; `usage`: the short form after a mistake. */
export function formatCommandHelp(program: CliProgram, path: CommandPath, what: 'help' | 'usage'): string {
  const command = toCommanderCommand(program, path.spec, formatCommandPath(program.name, path));
  const inherited = path.parents.flatMap((p) => p.persistentFlags ?? []);
  for (const flag of inherited) command.addOption(toCommanderOption(flag, true).helpGroup('Flags of the group:'));
  if (isUtil(program))
    for (const flag of program.globals) command.addOption(toCommanderOption(flag, false).helpGroup('Global flags:'));
  if (what === 'usage') command.description('');
  else if (path.parents.length === 0 && program.name !== 'etcdctl' && !isUtil(program))
    command.description(formatIntroduction(program.name));
  const body = command.helpInformation().trimEnd();
  const examples = what === 'help' ? examplesText(program, path.spec) : '';
  const more =
    path.spec.commands === undefined
      ? ''
      : `Use "${formatCommandPath(program.name, path)} [command] --help" for more information about a command.\n`;
  const pointer = isUtil(program)
    ? ''
    : `Use "${program.name} options" for a list of global command-line options (applies to all commands).\n`;
  return `${body}\n${examples}\n${more}${pointer}`;
}

const formatIntroduction = (name: string): string =>
  `tsetcd is a distributed key-value store that is compatible with etcd. This program is its server,
and a client for tsetcd and etcd clusters.

Examples:
  ${name} server               # run a member on localhost:2379
  ${name} put greeting hello   # write a key
  ${name} get greet --prefix   # read all keys with a prefix
  ${name} watch greeting       # follow its changes
  ${name} txn --interactive    # run a transaction`;

function isUtil(program: Pick<CliProgram, 'globals'>): boolean {
  return !program.globals.some((f) => f.name === 'endpoints');
}

function examplesText(program: Pick<CliProgram, 'name'>, spec: CommandSpec): string {
  if (spec.examples === undefined) return '';
  // The name of the program already ends with `util`, or is `etcdutl`.
  const stripUtilPrefix = (command: string): string => command.replace(/^util /, '');
  return `\nExamples:\n${spec.examples.map((e) => `  # ${e.about}\n  ${program.name} ${stripUtilPrefix(e.command)}\n`).join('')}`;
}

/** Lists flags with their environment variables. */
export function formatFlagsHelp(flags: readonly FlagSpec[]): string {
  const command = new Command().helpOption(false);
  for (const flag of flags) command.addOption(toCommanderOption(flag, flag.tsetcdOnly !== true));
  const help = new TreeHelp();
  const termWidth = help.padWidth(command, help);
  return command.options
    .map((o) => `${help.formatItem(help.optionTerm(o), termWidth, help.optionDescription(o), help)}\n`)
    .join('');
}

/** Each exit code with its meaning, for the help and the manual page. */
export const exitCodeMeanings: readonly (readonly [string, string])[] = [
  ['0', 'success'],
  ['1', 'a server error, a timeout, an unhealthy endpoint, an unknown command or flag, or a refused change'],
  ['2', 'connection failure: no endpoints, a failed login, or an error in lease timetolive or keep-alive'],
  ['3', 'invalid input: a file, a value, a txn or watch line, or a check on a prefix that is in use'],
  ['4', 'a value or output format that is not supported'],
  ['5', 'interrupted: the server canceled a watch, or a snapshot could not be saved'],
  ['6', 'a file could not be read or written'],
  ['75', '`lock --on-lost stop` lost its lock, and stopped its command'],
  ['128', 'invalid arguments, or unusable certificate files'],
  ['130, 143', 'terminated by SIGINT or SIGTERM'],
  ['141', 'the program that was reading the output has exited'],
  ['N', 'the exit status of the command that `lock`, `register` or `exec` ran'],
];

export function formatExitCodesHelp(): string {
  return `Exit codes:\n${exitCodeMeanings.map(([code, text]) => `  ${code.padEnd(9)} ${text}\n`).join('')}`;
}

/** Creates help texts with commander, from the tree of commands. */
import { Command, Help, Option } from 'commander';
import { envVariableForFlag } from './flags/environment.ts';
import { type CliProgram, isEtcdToolName } from './invocation.ts';
import { formatCommandPath, type CommandPath, type CommandSpec, type FlagSpec } from './spec.ts';
import { wrapCommand, wrapText } from '../../base/text/wrap.ts';
import { stdoutColumns } from '../../host/platform/terminal.ts';

/** Line width of help texts, unless the terminal is narrower. */
const widthMax = 100;

const coreCommands: readonly string[] = ['put', 'get', 'del', 'txn', 'watch', 'lease', 'compaction'];

/** Orders the root's commands for readers: what most people came for is first, and the others keep their order. */
export function listCoreFirst(commands: readonly CommandSpec[]): CommandSpec[] {
  const core = coreCommands.flatMap((name) => commands.filter((command) => command.name === name));
  return [...core, ...commands.filter((command) => !core.includes(command))];
}

const availableColumns = ({ name }: Pick<CliProgram, 'name'>): number =>
  isEtcdToolName(name) ? Infinity : stdoutColumns();

/** The placeholder for a flag's value. A flag of type `seconds` accepts a duration too. */
export const formatPlaceholder = ({ value, type }: FlagSpec): string =>
  value ?? (type === 'seconds' ? 'duration' : type);

function toCommanderOption(flag: FlagSpec, withVariable: boolean): Option {
  const value = flag.type === 'bool' ? '' : ` <${formatPlaceholder(flag)}>`;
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
  readonly #columns: number;

  constructor(columns: number) {
    super();
    this.#columns = columns;
    this.helpWidth = Math.min(columns, widthMax);
  }

  /** Puts the description below the term if the column beside it is too narrow for commander to wrap. */
  override formatItem(term: string, termWidth: number, description: string, helper: Help): string {
    const item = super.formatItem(term, termWidth, description, helper);
    if (item.split('\n').every((line) => line.length <= this.#columns)) return item;
    return `  ${term}\n${wrapText(`        ${description}`, this.#columns)}`;
  }

  override subcommandTerm(command: Command): string {
    return command.name();
  }
  override optionTerm(option: Option): string {
    return option.short === undefined ? `    ${option.flags}` : option.flags;
  }
}

/** Converts commands to commander's format: names, arguments, flags and summaries. */
function toCommanderCommand(program: Pick<CliProgram, 'name'>, spec: CommandSpec, name: string): Command {
  const command = new Command(name)
    .summary(spec.summary)
    .description([spec.summary, ...(spec.about ?? [])].join('\n\n'));
  command.helpOption(false).helpCommand(false);
  command.createHelp = () => new TreeHelp(availableColumns(program));
  command.usage(formatUsage(spec)).optionsGroup('Flags:').commandsGroup('Available Commands:');
  for (const flag of spec.flags ?? []) command.addOption(toCommanderOption(flag, false));
  for (const flag of spec.persistentFlags ?? []) command.addOption(toCommanderOption(flag, true));
  command.addOption(new Option('-h, --help', `help for ${spec.name === '' ? program.name : spec.name}`));
  const { commands = [] } = spec;
  for (const child of spec.name === '' && !isEtcdToolName(program.name) ? listCoreFirst(commands) : commands) {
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
  const isRoot = path.parents.length === 0;
  if (what === 'help' && !isRoot && !isEtcdToolName(program.name)) return formatOwnHelp(program, path);
  const command = describeCommand(program, path, path.spec);
  if (what === 'usage') command.description('');
  else if (isRoot && program.name !== 'etcdctl' && !isUtil(program))
    command.description(formatIntroduction(program.name, availableColumns(program)));
  const body = command.helpInformation().trimEnd();
  const examples = what === 'help' ? examplesText(program, path.spec) : '';
  const pointer = isUtil(program)
    ? ''
    : `Use "${program.name} options" for a list of global command-line options (applies to all commands).\n`;
  const columns = availableColumns(program);
  return `${wrapText(body, columns)}\n${examples}\n${wrapText(pointToSubcommands(program, path) + pointer, columns)}`;
}

/** Under tsetcd's own name: the summary, the examples, the command's own flags, and then its description. */
function formatOwnHelp(program: CliProgram, path: CommandPath): string {
  const { spec } = path;
  const { flags = [], about = [] } = spec;
  const command = describeCommand(program, path, { ...spec, flags: flags.filter(({ isOutputFlag }) => !isOutputFlag) });
  for (const option of command.options) if (option.long === '--help') option.hideHelp();
  const [usage = '', ...lists] = command.description('').helpInformation().trimEnd().split('\n\n');
  const columns = availableColumns(program);
  const sharedFlags = isUtil(program) ? '' : pointToSharedFlags(program.name, flags);
  const help = command.createHelp();
  return `${[
    wrapText(`${usage}\n\n${spec.summary}`, columns),
    examplesText(program, spec).trim(),
    wrapText(`${lists.join('\n\n')}\n${pointToSubcommands(program, path)}${sharedFlags}`.trim(), columns),
    ...about.map((paragraph) => wrapText(help.boxWrap(paragraph, Math.min(columns, widthMax)), columns)),
  ]
    .filter((section) => section !== '')
    .join('\n\n')}\n`;
}

/** Converts `spec`, with the flags that it inherits along `path`. */
function describeCommand(program: CliProgram, path: CommandPath, spec: CommandSpec): Command {
  const command = toCommanderCommand(program, spec, formatCommandPath(program.name, path));
  const inherited = path.parents.flatMap((p) => p.persistentFlags ?? []);
  for (const flag of inherited) command.addOption(toCommanderOption(flag, true).helpGroup('Flags of the group:'));
  if (isUtil(program))
    for (const flag of program.globals) command.addOption(toCommanderOption(flag, false).helpGroup('Global flags:'));
  return command;
}

const pointToSubcommands = (program: CliProgram, path: CommandPath): string =>
  path.spec.commands === undefined
    ? ''
    : `Use "${formatCommandPath(program.name, path)} [command] --help" for more information about a command.\n`;

function pointToSharedFlags(program: string, flags: readonly FlagSpec[]): string {
  const shown = flags.filter(({ isOutputFlag, name }) => isOutputFlag && !name.startsWith('proto-'));
  if (shown.length === 0) return `Global flags: see "${program} options".`;
  return `Output and global flags: see "${program} options" (${shown.map(({ name }) => `--${name}`).join(', ')}, …).`;
}

const formatIntroduction = (name: string, columns: number): string =>
  `tsetcd is a distributed key-value store that is compatible with etcd. This program is its server,${columns < widthMax ? ' ' : '\n'}and a client for tsetcd and etcd clusters.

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
  if (spec.examples === undefined || spec.examples.length === 0) return '';
  // The name of the program already ends with `util`, or is `etcdutl`.
  const stripUtilPrefix = (command: string): string => command.replace(/^util /, '');
  const columns = availableColumns(program);
  const lines = spec.examples.flatMap(({ about, command }) => [
    wrapText(`  # ${about}`, columns),
    wrapCommand(`  ${program.name} ${stripUtilPrefix(command)}`, columns),
  ]);
  return `\nExamples:\n${lines.join('\n')}\n`;
}

/** Lists flags with their environment variables. */
export function formatFlagsHelp(program: CliProgram, flags: readonly FlagSpec[]): string {
  const command = new Command().helpOption(false);
  for (const flag of flags) command.addOption(toCommanderOption(flag, flag.tsetcdOnly !== true));
  const help = new TreeHelp(availableColumns(program));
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
  ['75', '`lock` lost its lock, and stopped its command'],
  ['125', '`lock --once-per` or `--conflict-exit-code` failed before it started its command'],
  ['128', 'invalid arguments, or unusable certificate files'],
  ['130, 143', 'terminated by SIGINT or SIGTERM'],
  ['141', 'the program that was reading the output has exited'],
  ['N', 'the exit status of the command that `lock`, `register` or `exec` ran'],
];

export function formatExitCodesHelp(): string {
  const indent = ' '.repeat(12);
  const rows = exitCodeMeanings.map(
    ([code, text]) => `  ${code}`.padEnd(indent.length) + wrapText(indent + text, stdoutColumns()).trimStart(),
  );
  return `Exit codes:\n${rows.join('\n')}\n`;
}

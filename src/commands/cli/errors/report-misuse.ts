/** Reports a command line that cannot be run: the error, a suggestion, and where to find help. */
import { editDistance } from '../../../base/text/edit-distance.ts';
import { maskMistypedLogin } from '../../../base/text/secrets.ts';
import { ExitCode } from '../../process/exit.ts';
import { writeStderr } from '../../process/output.ts';
import { suggestCommandNames, type UnknownCommand } from '../find-command.ts';
import { UnknownFlagError, type FlagError } from '../flags/flag-errors.ts';
import type { ParsedFlags } from '../flags/flags.ts';
import { formatCommandHelp } from '../help.ts';
import { isEtcdToolName, type CliProgram } from '../invocation.ts';
import { findTrait, formatCommandPath, type CommandPath } from '../spec.ts';
import { explainFormerName, usageHint } from './usage-hints.ts';
import { serverFlagTable } from '../../../server/config/flag-table.ts';

/** Command names from similar programs, mapped to the tsetcd equivalent. */
const foreignCommandAliases: Readonly<Partial<Record<string, string>>> = {
  ls: 'get PREFIX --prefix --keys-only',
  list: 'get PREFIX --prefix --keys-only',
  keys: 'get PREFIX --prefix --keys-only',
  rm: 'del',
  delete: 'del',
  remove: 'del',
  set: 'put',
  status: 'endpoint status',
  health: 'endpoint health',
  restore: 'util snapshot restore',
  serve: 'server',
  start: 'server',
  compact: 'compaction',
  create: 'put',
  info: 'endpoint status',
  ttl: 'lease timetolive',
  mirror: 'make-mirror',
};

/** Words that people try for the same subcommand. */
const synonyms: readonly (readonly string[])[] = [
  ['create', 'new', 'make', 'take', 'add', 'run', 'save', 'grant', 'issue', 'start'],
  ['delete', 'del', 'rm', 'remove', 'revoke', 'prune'],
  ['ls', 'list'],
  ['switch', 'set', 'select', 'use'],
  ['renew', 'issue', 'keep-alive'],
  ['check', 'verify', 'validate'],
  ['info', 'describe', 'current', 'show', 'get', 'status', 'ttl', 'timetolive'],
];

export interface MisusedCommand {
  readonly program: CliProgram;
  readonly path: CommandPath;
  readonly argv: readonly string[];
  readonly flags: ParsedFlags;
}

const findAlias = (word: string): string | undefined =>
  Object.hasOwn(foreignCommandAliases, word) ? foreignCommandAliases[word] : undefined;

const didYouMean = (names: readonly string[]): string | undefined =>
  names.length === 0 ? undefined : `did you mean ${names.join(' or ')}?`;

/** Looks at the words, since parsing may have failed before it reached the flag. */
const wantsJsonErrors = ({ name, env }: CliProgram, argv: readonly string[]): boolean =>
  !isEtcdToolName(name) &&
  (env['ETCDCTL_ERROR_FORMAT'] === 'json' ||
    argv.some((word, i) => word === '--error-format=json' || (word === '--error-format' && argv[i + 1] === 'json')));

function printJsonError(error: string, reason: string, hint: string | undefined, exit: number = ExitCode.Error): void {
  writeStderr(`${JSON.stringify({ error, exit, reason, hint })}\n`);
}

function report(
  { program, path, argv }: MisusedCommand,
  error: string,
  reason: string,
  hint: string | undefined,
): void {
  if (isEtcdToolName(program.name)) writeStderr(`Error: ${error}\n${formatCommandHelp(program, path, 'usage')}\n`);
  else if (wantsJsonErrors(program, argv)) printJsonError(error, reason, hint, findTrait(path, 'errorStatus'));
  else
    writeStderr(
      `Error: ${error}\n${hint === undefined ? '' : `hint: ${hint}\n`}Run '${formatCommandPath(program.name, path)} --help' for usage.\n`,
    );
}

export function reportUnknownCommand(program: CliProgram, argv: readonly string[], error: UnknownCommand): void {
  const isOwn = !isEtcdToolName(program.name);
  const alias = isOwn ? findAlias(error.word) : undefined;
  // An unknown flag without a value hides the command after it.
  const former = isOwn
    ? (explainFormerName('command', error.word) ?? explainFormerName('clientFlag', argv[0] ?? ''))
    : undefined;
  const names = alias !== undefined ? [alias] : former === undefined ? error.suggestions : [];
  if (wantsJsonErrors(program, argv))
    return printJsonError(error.message, 'unknownCommand', didYouMean(names) ?? former);
  const near = names.length === 0 ? '' : `\n\nDid you mean this?\n${names.map((s) => `\t${s}\n`).join('')}`;
  writeStderr(`Error: ${error.message}${near}\nRun '${program.name} --help' for usage.\n`);
  if (former !== undefined) writeStderr(`hint: ${former}\n`);
  if (isOwn && /:\d+,?$/.test(error.word))
    writeStderr('hint: separate endpoints with commas and no spaces: --endpoints=A,B\n');
}

export function reportUnknownSubcommand(command: MisusedCommand, word: string): void {
  const { program, path } = command;
  const names = (path.spec.commands ?? []).filter(({ hidden }) => hidden !== true).map(({ name }) => name);
  const alias = path.spec.name === 'cluster' || path.spec.name === 'member' ? findAlias(word) : undefined;
  const hint =
    didYouMean(names.filter((name) => synonyms.some((row) => row.includes(word) && row.includes(name)))) ??
    didYouMean(word === '' ? [] : suggestCommandNames(path.spec, word)) ??
    didYouMean(alias?.startsWith('endpoint') === true ? [`${program.name} ${alias}`] : []) ??
    `the commands are ${names.join(', ')}`;
  const error = `unknown command "${word}" for "${formatCommandPath(program.name, path)}"`;
  report(command, maskMistypedLogin(error, command.argv), 'unknownCommand', hint);
}

export function reportFlagError(command: MisusedCommand, error: FlagError): void {
  report(
    command,
    error.message,
    error instanceof UnknownFlagError ? 'unknownFlag' : 'invalidCommandLine',
    suggestFlag(command, error),
  );
}

function suggestFlag({ program, path, argv, flags }: MisusedCommand, error: FlagError): string | undefined {
  const [first, ...rest] = flags.args;
  if (path.spec.args?.includes('-- command') === true && rest.length > 0 && !argv.includes('--'))
    return didYouMean([`${formatCommandPath(program.name, path)} ${first} -- ${rest.join(' ')} …`]);
  const flag = error instanceof UnknownFlagError ? `--${error.flag}` : (/ in (-\w)$/.exec(error.message)?.[1] ?? '');
  if (/^--(total-)?timeout$/.test(flag) && flags.specs.get('for')?.type === 'duration')
    return `use --for to limit how long \`${path.spec.name}\` runs`;
  const hint =
    (path.parents.length === 0 ? explainServerFlag(program, flag) : undefined) ??
    usageHint(error.message, { command: path.spec.name, args: flags.args }) ??
    (flags.has('endpoints') ? explainFormerName('clientFlag', flag) : undefined);
  if (hint !== undefined || !(error instanceof UnknownFlagError)) return hint;
  const similar = [...flags.specs.values()].filter(
    ({ name, hidden }) => hidden !== true && (editDistance(error.flag, name) <= 2 || name.startsWith(error.flag)),
  );
  return didYouMean(similar.map(({ name }) => `--${name}`));
}

/** etcd starts a member without a command. */
function explainServerFlag(program: CliProgram, flag: string): string | undefined {
  if (program.runUtil === undefined) return undefined;
  return serverFlagTable.some(({ name, kind }) => kind !== 'ignored' && flag === `--${name}`)
    ? `to start a member, write \`${program.name} server ${flag} …\``
    : (explainFormerName('clientFlag', flag) ?? explainFormerName('serverFlag', flag));
}

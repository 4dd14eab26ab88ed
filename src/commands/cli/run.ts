/**
 * Runs one command line: finds the command, parses its flags, and runs it. Reports errors like
 * etcd's tools.
 */
import { isatty } from 'node:tty';
import { ExitCode, exitCodeFor } from '../process/exit.ts';
import { editDistance } from '../../base/text/edit-distance.ts';
import { findCommand, flagsForCommand, suggestCommandNames, UnknownCommand } from './find-command.ts';
import { FlagError, HelpRequested, UnknownFlagError } from './flag-errors.ts';
import { ParsedFlags } from './flags.ts';
import { CommandInvocation, type CliProgram } from './invocation.ts';
import { drainStdout, setControlEscaping, writeStderr, writeStdout } from '../process/output.ts';
import { rpcErrorToCommandError } from './rpc-failure.ts';
import { formatCommandPath, type CommandPath, type FlagSpec, type CommandSpec } from './spec.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { AnyFlags } from './command-tree.ts';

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

/** Runs one command line with a given tree of commands. */
export async function runCommandTree(program: CliProgram, argv: readonly string[]): Promise<number> {
  const { name, root } = program;
  setControlEscaping(name !== 'etcdctl' && name !== 'etcdutl');
  let found: { path: CommandPath; argv: readonly string[] };
  try {
    found = findCommand(root, argv, { program: name, globals: program.globals });
  } catch (error) {
    if (!(error instanceof UnknownCommand)) throw error;
    reportUnknownCommand(program, error);
    return ExitCode.Error;
  }
  const { path } = found;
  const flags = new ParsedFlags(flagsForCommand(path, program.globals, name));
  const help = async (to: 'help' | 'usage'): Promise<string> =>
    (await import('./help.ts')).formatCommandHelp(program, path, to);
  const misuse = async (text: string): Promise<number> => {
    writeStderr(`Error: ${text}\n`);
    writeStderr(`${await help('usage')}\n`);
    return ExitCode.Error;
  };
  try {
    if (path.spec.rawArgs === true) flags.args.push(...found.argv);
    else flags.parse(found.argv);
  } catch (error) {
    if (error instanceof FlagError) {
      const code = await misuse(error.message);
      await hintAtFlagError(program, error, { ...found, flags });
      return code;
    }
    if (!(error instanceof HelpRequested)) throw error;
    writeStdout(await help('help'));
    return ExitCode.Success;
  }
  if (path.spec.run === undefined) {
    writeStdout(await help('help'));
    const [typed] = flags.args;
    if (typed !== undefined && path.parents.length > 0) suggest(program, suggestCommandNames(path.spec, typed));
    return ExitCode.Success;
  }
  const wrong = describeArgumentError(path, flags, name);
  if (wrong !== undefined) return misuse(wrong);
  return invoke(new CommandInvocation(program, path, flags), path.spec.run);
}

/** Runs a command, and turns its error into a message and an exit status. */
async function invoke(inv: CommandInvocation, run: NonNullable<CommandSpec['run']>): Promise<number> {
  try {
    const code = (await run(inv)) ?? ExitCode.Success;
    await drainStdout();
    return code;
  } catch (thrown) {
    const error = rpcErrorToCommandError(thrown);
    if (!(error instanceof OperationError)) throw error;
    // Flush pending output before printing the error. Ignore a failure to flush: it is either the error that is about
    // to be printed, or a less important one.
    await drainStdout().catch(() => undefined);
    if (error.message !== '' || error.cause !== undefined) {
      const { reportCommandError } = await import('./report-error.ts');
      reportCommandError(error, inv);
    }
    return exitCodeFor(error);
  } finally {
    if (inv.program.shell !== undefined) inv.close();
  }
}

function reportUnknownCommand(program: CliProgram, error: UnknownCommand): void {
  const { name } = program;
  const own = name === 'etcdctl' || name === 'etcdutl' ? undefined : foreignCommandAliases[error.word];
  const names = own === undefined ? error.suggestions : [own];
  const near = names.length === 0 ? '' : `\n\nDid you mean this?\n${names.map((s) => `\t${s}\n`).join('')}`;
  writeStderr(`Error: ${error.message}${near}\nRun '${name} --help' for usage.\n`);
  if (/:\d+,?$/.test(error.word)) printHint(program, 'separate endpoints with commas and no spaces: --endpoints=A,B');
}

async function hintAtFlagError(
  program: CliProgram,
  error: FlagError,
  { path, argv, flags }: { readonly path: CommandPath; readonly argv: readonly string[]; readonly flags: ParsedFlags },
): Promise<void> {
  if (path.spec.args?.includes('-- command') === true && flags.args.length > 1 && !argv.includes('--'))
    suggest(program, [
      `${formatCommandPath(program.name, path)} ${flags.args[0]} -- ${flags.args.slice(1).join(' ')} …`,
    ]);
  const { usageHint } = await import('./usage-hints.ts');
  const hint = usageHint(error.message, { command: path.spec.name, args: flags.args });
  if (hint !== undefined) printHint(program, hint);
  if (error instanceof UnknownFlagError && error.flag !== '')
    suggest(
      program,
      similarNames([...flags.specs.values()], error.flag).map((flag) => `--${flag}`),
    );
}

function similarNames(specs: readonly FlagSpec[], typed: string): string[] {
  return specs
    .filter((f) => f.hidden !== true && (editDistance(typed, f.name) <= 2 || f.name.startsWith(typed)))
    .map((f) => f.name);
}

/** Prints a hint for a person. Scripts get only etcdctl's message. */
function printHint({ name }: CliProgram, hint: string): void {
  if (name !== 'etcdctl' && name !== 'etcdutl' && isatty(2)) writeStderr(`hint: ${hint}\n`);
}

function suggest(program: CliProgram, names: readonly string[]): void {
  if (names.length > 0) printHint(program, `did you mean ${names.join(' or ')}?`);
}

function describeArgumentError(path: CommandPath, flags: ParsedFlags<AnyFlags>, program: string): string | undefined {
  const { spec } = path;
  if (spec.argCount !== undefined && flags.args.length !== spec.argCount)
    return `accepts ${spec.argCount} arg(s), received ${flags.args.length}`;
  if (spec.validArgs !== undefined)
    for (const a of flags.args)
      if (!spec.validArgs.includes(a))
        return `invalid argument ${JSON.stringify(a)} for ${JSON.stringify(formatCommandPath(program.replace(/ util$/, ''), path))}`;
  const missing = (spec.required ?? []).filter((name) => !flags.given(name));
  return missing.length === 0
    ? undefined
    : `required flag(s) ${missing.map((m) => JSON.stringify(m)).join(', ')} not set`;
}

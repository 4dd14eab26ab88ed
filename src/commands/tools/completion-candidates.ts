/** Finds completions for the last word of a command line. */
import { markOptional } from '../../api/optional-call.ts';
import { Auth, Cluster, Lease } from '../../api/gen/methods.ts';
import { readContexts } from '../cli/connection/contexts.ts';
import { findCommand, flagsForCommand, UnknownCommand } from '../cli/find-command.ts';
import { FlagError, HelpRequested } from '../cli/flags/flag-errors.ts';
import { ParsedFlags } from '../cli/flags/flags.ts';
import { CommandInvocation, type CliProgram } from '../cli/invocation.ts';
import { fetchKeyCompletions } from '../cli/terminal/key-completion.ts';
import type { CommandPath, CommandSpec, FlagSpec, ServerCompletionKind } from '../cli/spec.ts';
import { OperationError } from '../../base/operation-error.ts';
import { formatUnpaddedHexId, formatPaddedHexId } from '../../base/text/hex-id.ts';
import { isReadAsFlag } from '../cli/terminal/words.ts';

export interface CompletionCandidate {
  readonly value: string;
  readonly about: string;
}

/** Timeout for server responses, ms. Short, since the shell is waiting. */
const liveTimeoutMs = 300;

type Choice = readonly string[] | ServerCompletionKind | undefined;

/** @param words  after the program's name; the last one is to be completed, and may be empty */
export async function findCompletions(program: CliProgram, words: readonly string[]): Promise<CompletionCandidate[]> {
  const last = words.at(-1) ?? '';
  const before = words.slice(0, -1);
  let path: CommandPath;
  let rest: readonly string[];
  try {
    ({ path, argv: rest } = findCommand(program.root, before, { program: program.name, globals: program.globals }));
  } catch (error) {
    if (error instanceof UnknownCommand) return [];
    throw error;
  }
  if (path.spec.rawFlags !== undefined)
    return last.startsWith('-')
      ? (await path.spec.rawFlags()).filter((c) => c.value.startsWith(last))
      : [{ value: ':files', about: '' }];
  const specs = flagsForCommand(path, program.globals, program.name);
  const open = before.at(-1) ?? '';
  const awaiting = specs.find(
    (f) => f.type !== 'bool' && (open === `--${f.name}` || (f.short !== undefined && open === `-${f.short}`)),
  );
  const line = (argv: readonly string[]): PartialCommandLine => ({
    program,
    path,
    flags: parseTypedFlags(argv, specs),
  });
  if (awaiting !== undefined) return completeValues(line(rest.slice(0, -1)), awaiting.complete, last);
  const isFlag = isReadAsFlag(last, before);
  const assigned = isFlag ? /^(--([^=]+)=)(.*)$/s.exec(last) : null;
  if (assigned !== null) {
    const flag = specs.find((f) => f.name === assigned[2]);
    return completeValues(line(rest), flag?.complete, assigned[3] ?? '', assigned[1]);
  }
  if (isFlag) return flagCandidates(specs, last);
  const children = (path.spec.commands ?? []).filter((c: CommandSpec) => c.hidden !== true && c.name.startsWith(last));
  if (children.length > 0 || path.spec.commands !== undefined)
    return children.map((c) => ({ value: c.name, about: c.summary }));
  const list = path.spec.complete ?? [];
  const typed = line(rest);
  const found = await completeValues(typed, list[Math.min(typed.flags.args.length, list.length - 1)], last);
  return found.filter(({ value }) => !isReadAsFlag(value, before));
}

/** The command line so far. */
interface PartialCommandLine {
  readonly program: CliProgram;
  readonly path: CommandPath;
  readonly flags: ParsedFlags;
}

function parseTypedFlags(argv: readonly string[], specs: readonly FlagSpec[]): ParsedFlags {
  const flags = new ParsedFlags(specs);
  try {
    flags.parse(argv);
  } catch (error) {
    if (!(error instanceof FlagError || error instanceof HelpRequested)) throw error;
  }
  return flags;
}

function flagCandidates(specs: readonly FlagSpec[], typed: string): CompletionCandidate[] {
  return specs
    .filter((f) => f.hidden !== true && `--${f.name}`.startsWith(typed))
    .map((f) => ({ value: f.type === 'bool' ? `--${f.name}` : `--${f.name}=`, about: f.usage }));
}

async function completeValues(
  line: PartialCommandLine,
  choice: Choice,
  typed: string,
  prefix = '',
): Promise<CompletionCandidate[]> {
  if (choice === undefined) return [];
  if (choice === 'files') return [{ value: ':files', about: '' }];
  if (choice === 'contexts') return completeContexts(line.program, typed, prefix);
  const found =
    typeof choice === 'string'
      ? await completeFromServer(line, choice, typed)
      : choice.map((value) => ({ value, about: '' }));
  return found.filter((c) => c.value.startsWith(typed)).map((c) => ({ value: prefix + c.value, about: c.about }));
}

function completeContexts({ env }: CliProgram, typed: string, prefix: string): CompletionCandidate[] {
  const all = [...readContexts(env).all.values()].filter(({ name }) => name.startsWith(typed));
  return all.map(({ name, flags }) => ({ value: prefix + name, about: flags.get('endpoints') ?? '' }));
}

/**
 * Asks the server selected by the flags so far. Returns nothing when it does not answer in time.
 */
async function completeFromServer(
  { program, path, flags }: PartialCommandLine,
  kind: Exclude<ServerCompletionKind, 'files' | 'contexts'>,
  typed: string,
): Promise<CompletionCandidate[]> {
  const inv = new CommandInvocation(program, path, flags);
  const timeout = new Promise<undefined>((resolve) => setTimeout(() => resolve(undefined), liveTimeoutMs));
  const options = { timeoutMs: liveTimeoutMs };
  const fetchCandidates = async (): Promise<CompletionCandidate[]> => {
    try {
      if ((await Promise.race([inv.client(), timeout])) === undefined) return [];
      switch (kind) {
        case 'keys':
          return (await fetchKeyCompletions(inv, typed, program.shell === undefined ? liveTimeoutMs : undefined)).map(
            (value) => ({ value, about: '' }),
          );
        case 'members': {
          const { members } = await inv.call(Cluster.memberList, {}, options);
          return members.map((m) => ({ value: formatUnpaddedHexId(m.ID), about: m.name }));
        }
        case 'leases': {
          const { leases } = await inv.call(Lease.leaseLeases, {}, options);
          return leases.map((l) => ({ value: formatPaddedHexId(l.ID), about: '' }));
        }
        case 'users': {
          const { users } = await inv.call(Auth.userList, {}, markOptional(options));
          return users.map((value) => ({ value, about: '' }));
        }
        case 'roles': {
          const { roles } = await inv.call(Auth.roleList, {}, markOptional(options));
          return roles.map((value) => ({ value, about: '' }));
        }
      }
    } catch (error) {
      if (error instanceof OperationError) return [];
      throw error;
    }
  };
  return fetchCandidates().finally(() => inv.close());
}

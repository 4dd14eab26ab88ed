/** Finds completions for the last word of a command line. */
import { Auth, Cluster, Lease } from '../../api/gen/methods.ts';
import { CommandError } from '../process/exit.ts';
import { readContexts } from '../cli/contexts.ts';
import { findCommand, flagsAt, UnknownCommand } from '../cli/find.ts';
import { FlagError, Flags, HelpWanted } from '../cli/flags.ts';
import { Invocation, type Program } from '../cli/invocation.ts';
import { keysStartingWith } from '../cli/key-choices.ts';
import type { CommandPath, CommandSpec, FlagSpec, LiveValues } from '../cli/spec.ts';
import { hex16, hexId } from '../printers/simple.ts';

export interface Candidate {
  readonly value: string;
  readonly about: string;
}

/** Time limit for answers of a server, ms, since the shell is waiting. */
const liveTimeoutMs = 300;

type Choice = readonly string[] | LiveValues | undefined;

/** @param words  after the program's name; the last one is to be completed, and may be empty */
export async function candidates(program: Program, words: readonly string[]): Promise<Candidate[]> {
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
    return last.startsWith('-') ? (await path.spec.rawFlags()).filter((c) => c.value.startsWith(last)) : [{ value: ':files', about: '' }];
  const specs = flagsAt(path, program.globals, program.name);
  const open = before.at(-1) ?? '';
  const awaiting = specs.find((f) => f.type !== 'bool' && (open === `--${f.name}` || (f.short !== undefined && open === `-${f.short}`)));
  const line = (argv: readonly string[]): Line => ({ program, path, flags: flagsIn(argv, specs) });
  if (awaiting !== undefined) return valuesOf(line(rest.slice(0, -1)), awaiting.complete, last);
  const assigned = /^(--([^=]+)=)(.*)$/.exec(last);
  if (assigned !== null) {
    const flag = specs.find((f) => f.name === assigned[2]);
    return valuesOf(line(rest), flag?.complete, assigned[3] ?? '', assigned[1]);
  }
  if (last.startsWith('-')) return flagCandidates(specs, last);
  const children = (path.spec.commands ?? []).filter((c: CommandSpec) => c.hidden !== true && c.name.startsWith(last));
  if (children.length > 0 || path.spec.commands !== undefined) return children.map((c) => ({ value: c.name, about: c.summary }));
  const list = path.spec.complete ?? [];
  const typed = line(rest);
  return valuesOf(typed, list[Math.min(typed.flags.args.length, list.length - 1)], last);
}

/** The command line so far. */
interface Line {
  readonly program: Program;
  readonly path: CommandPath;
  readonly flags: Flags;
}

function flagsIn(argv: readonly string[], specs: readonly FlagSpec[]): Flags {
  const flags = new Flags(specs);
  try {
    flags.parse(argv);
  } catch (error) {
    if (!(error instanceof FlagError || error instanceof HelpWanted)) throw error;
  }
  return flags;
}

function flagCandidates(specs: readonly FlagSpec[], typed: string): Candidate[] {
  return specs
    .filter((f) => f.hidden !== true && `--${f.name}`.startsWith(typed))
    .map((f) => ({ value: f.type === 'bool' ? `--${f.name}` : `--${f.name}=`, about: f.usage }));
}

async function valuesOf(line: Line, choice: Choice, typed: string, prefix = ''): Promise<Candidate[]> {
  if (choice === undefined) return [];
  if (choice === 'files') return [{ value: ':files', about: '' }];
  if (choice === 'contexts') return contextsLike(line.program, typed, prefix);
  const found = typeof choice === 'string' ? await live(line, choice, typed) : choice.map((value) => ({ value, about: '' }));
  return found.filter((c) => c.value.startsWith(typed)).map((c) => ({ value: prefix + c.value, about: c.about }));
}

function contextsLike({ env }: Program, typed: string, prefix: string): Candidate[] {
  const all = [...readContexts(env).all.values()].filter(({ name }) => name.startsWith(typed));
  return all.map(({ name, flags }) => ({ value: prefix + name, about: flags.get('endpoints') ?? '' }));
}

/**
 * Asks the server selected by the flags so far. Returns nothing when it does not answer in time.
 */
async function live({ program, path, flags }: Line, kind: Exclude<LiveValues, 'files' | 'contexts'>, typed: string): Promise<Candidate[]> {
  const inv = new Invocation(program, path, flags);
  const timeout = new Promise<Candidate[]>((resolve) => setTimeout(() => resolve([]), liveTimeoutMs));
  const options = { timeoutMs: liveTimeoutMs };
  const ask = async (): Promise<Candidate[]> => {
    try {
      switch (kind) {
        case 'keys':
          return (await keysStartingWith(inv, typed, liveTimeoutMs)).map((value) => ({ value, about: '' }));
        case 'members': {
          const { members } = await inv.call(Cluster.memberList, {}, options);
          return members.map((m) => ({ value: hexId(m.ID), about: m.name }));
        }
        case 'leases': {
          const { leases } = await inv.call(Lease.leaseLeases, {}, options);
          return leases.map((l) => ({ value: hex16(l.ID), about: '' }));
        }
        case 'users': {
          const { users } = await inv.call(Auth.userList, {}, options);
          return users.map((value) => ({ value, about: '' }));
        }
        case 'roles': {
          const { roles } = await inv.call(Auth.roleList, {}, options);
          return roles.map((value) => ({ value, about: '' }));
        }
      }
    } catch (error) {
      if (error instanceof CommandError) return [];
      throw error;
    }
  };
  // A shell prints the candidates as they are.
  return (await Promise.race([ask(), timeout])).filter(({ value, about }) => !/\p{Cc}/u.test(value + about));
}

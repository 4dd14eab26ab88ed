/**
 * The description of a command, used for parsing, help, manual pages and completion, and the
 * function that runs it.
 */
import type { CommandInvocation } from './invocation.ts';

/** `seconds`: a number, or a duration such as `5m`. */
export type FlagType = 'bool' | 'string' | 'strings' | 'int' | 'uint' | 'duration' | 'seconds';

export interface FlagSpec {
  readonly name: string;
  /** One letter, used with a single dash. */
  readonly short?: string;
  readonly type: FlagType;
  /** The default as it would be typed; without it, the type's zero value. */
  readonly default?: string;
  readonly usage: string;
  /** The placeholder for the value in help, such as `KEY`. */
  readonly value?: string;
  /** Omitted from help and completion. */
  readonly hidden?: boolean;
  /**
   * A flag that etcdctl does not have; it does not exist when the program is called by etcd's
   * names.
   */
  readonly tsetcdOnly?: boolean;
  /** Values for completion, or the kind of values to ask a server for. */
  readonly complete?: readonly string[] | ServerCompletionKind;
}

/** Kinds of values that completion reads from a server. */
export type ServerCompletionKind = 'keys' | 'members' | 'users' | 'roles' | 'leases' | 'files' | 'contexts';

export interface CommandExample {
  readonly command: string;
  readonly about: string;
}

export interface CommandSpec {
  readonly name: string;
  /** The arguments as help shows them: `<key> [range_end]`. */
  readonly args?: string;
  readonly summary: string;
  /** Paragraphs for `--help` and the manual page. */
  readonly about?: readonly string[];
  readonly examples?: readonly CommandExample[];
  readonly flags?: readonly FlagSpec[];
  /** Flags that subcommands accept, too. */
  readonly persistentFlags?: readonly FlagSpec[];
  readonly commands?: readonly CommandSpec[];
  /** The command's heading in the list of all commands. */
  readonly group?: string;
  readonly hidden?: boolean;
  /** A command that etcdctl does not have. */
  readonly tsetcdOnly?: boolean;
  /** What to complete for each positional argument; the last one applies to all further ones. */
  readonly complete?: readonly (readonly string[] | ServerCompletionKind | undefined)[];
  /** Required flags, checked like in cobra. */
  readonly required?: readonly string[];
  /** Required number of arguments, checked like in cobra before `run`. */
  readonly argCount?: number;
  readonly validArgs?: readonly string[];
  /** Does not parse flags; the command gets all arguments. */
  readonly rawArgs?: boolean;
  /** For completion: the flags of a command that parses its arguments itself, with descriptions. */
  readonly rawFlags?: () => Promise<readonly { readonly value: string; readonly about: string }[]>;
  /**
   * Runs the command; resolves with the exit code, or nothing for 0. May throw the `RpcError` of a
   * failed call, which ends the command with exit code 1. A group without this function prints its
   * help.
   */
  readonly run?: (inv: CommandInvocation) => Promise<number | void> | number | void;
}

/** A command with its parents. */
export interface CommandPath {
  readonly spec: CommandSpec;
  readonly parents: readonly CommandSpec[];
}

/** The full name of a command, such as `etcdctl lease grant`, beginning with the program's name. */
export function formatCommandPath(program: string, path: CommandPath): string {
  const names = [...path.parents, path.spec].slice(1).map((s) => s.name);
  return [program, ...names].join(' ');
}

/**
 * The commands as etcd's own tools have them: without tsetcd's additions, and with times as numbers
 * of seconds.
 */
export function withoutTsetcdOnly(spec: CommandSpec): CommandSpec {
  return {
    ...spec,
    ...(spec.flags === undefined
      ? {}
      : {
          flags: spec.flags
            .filter((f) => f.tsetcdOnly !== true)
            .map((f) => (f.type === 'seconds' ? { ...f, type: 'int' } : f)),
        }),
    ...(spec.commands === undefined
      ? {}
      : { commands: spec.commands.filter((c) => c.tsetcdOnly !== true).map(withoutTsetcdOnly) }),
  };
}

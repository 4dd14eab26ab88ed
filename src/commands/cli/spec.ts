/**
 * The description of a command, used for parsing, help, manual pages and completion, and the
 * function that runs it.
 */
import type { CommandInvocation } from './invocation.ts';
import {
  type CommandNode,
  type CommandNodePath,
  type CommandTraits,
  type FlagsOf,
  type FlagSpec,
  type LongWork,
} from './command-tree.ts';

/** In a `FlagSpec`, the type `seconds` accepts a number or a duration such as `5m`. */
export type { CommandExample, FlagName, FlagsOf, FlagSpec, ServerCompletionKind } from './command-tree.ts';
export type CommandSpec = CommandNode<CommandInvocation>;
export type CommandPath = CommandNodePath<CommandInvocation>;

interface CommandDefinition<Specs extends readonly FlagSpec[]> extends Omit<CommandSpec, 'run' | 'removedFlags'> {
  readonly flags?: Specs;
  readonly required?: readonly NoInfer<Specs>[number]['name'][];
  readonly run?: (inv: CommandInvocation<FlagsOf<NoInfer<Specs>>>) => Promise<number | void> | number | void;
}

/** Declares a command or group. Reading an undeclared flag in `run`, or one of another type, does not compile. */
export function defineCommand<const Specs extends readonly FlagSpec[] = []>(
  command: CommandDefinition<Specs>,
): CommandSpec {
  return command as CommandSpec;
}

/** The trait `longWork` of a command that only reads. */
export const longRead: LongWork = { afterInterrupt: 'Nothing was changed, and any output is incomplete.' };

/** The `formats` of a command that prints with `printResult`: text, JSON, and the formats derived from JSON. */
export const resultFormats: readonly string[] = [
  'simple',
  'json',
  'jsonl',
  'yaml',
  'jsonpath',
  'template',
  'go-template',
];

/** A trait of a command, or else of the nearest group that declares it. */
export function findTrait<Name extends keyof CommandTraits>(
  path: CommandPath,
  name: Name,
): CommandTraits[Name] | undefined {
  return [...path.parents, path.spec].findLast((spec) => spec[name] !== undefined)?.[name];
}

/** The full name of a command, such as `etcdctl lease grant`, beginning with the program's name. */
export function formatCommandPath(program: string, path: CommandPath): string {
  const names = [...path.parents, path.spec].slice(1).map((s) => s.name);
  return [program, ...names].join(' ');
}

/**
 * Returns a command as etcd's own tools define it. Removes the subcommands and flags that only tsetcd has, and makes
 * flags of type `seconds` accept only an integer. Paragraphs and examples that name a removed flag are left out.
 */
export function withoutTsetcdOnly(spec: CommandSpec): CommandSpec {
  const { flags = [], persistentFlags = [] } = spec;
  const restrict = (list: readonly FlagSpec[]): FlagSpec[] =>
    list.filter((f) => f.tsetcdOnly !== true).map((f) => (f.type === 'seconds' ? { ...f, type: 'int' } : f));
  const removedFlags = [...flags, ...persistentFlags].filter((f) => f.tsetcdOnly === true);
  const applies = (text: string): boolean =>
    !text.match(/--[\w-]+/g)?.some((word) => removedFlags.some(({ name }) => word === `--${name}`));
  return {
    ...spec,
    about: spec.about?.filter(applies) ?? [],
    examples: spec.examples?.filter((e) => e.tsetcdOnly !== true && applies(e.command)) ?? [],
    flags: restrict(flags),
    persistentFlags: restrict(persistentFlags),
    removedFlags,
    ...(spec.commands === undefined
      ? {}
      : { commands: spec.commands.filter((c) => c.tsetcdOnly !== true).map(withoutTsetcdOnly) }),
  };
}

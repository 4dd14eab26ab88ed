/**
 * Finds the command for a command line. Unambiguous abbreviations are accepted, and flags may come
 * before the name.
 */
import { editDistance } from '../../base/text/edit-distance.ts';
import { ParsedFlags } from './flags/flags.ts';
import type { CommandPath, CommandSpec, FlagSpec } from './spec.ts';

export class UnknownCommand extends Error {
  readonly word: string;
  readonly suggestions: readonly string[];

  constructor(text: string, word: string, suggestions: readonly string[]) {
    super(text);
    this.word = word;
    this.suggestions = suggestions;
  }
}

const helpFlag = (spec: CommandSpec, program: string): FlagSpec => ({
  name: 'help',
  short: 'h',
  type: 'bool',
  usage: `help for ${spec.name === '' ? program : spec.name}`,
});

/** All flags that are valid for a command. */
export function flagsForCommand(path: CommandPath, globals: readonly FlagSpec[], program: string): FlagSpec[] {
  const own = path.spec.flags ?? [];
  const persistent = [...path.parents, path.spec].flatMap((s) => s.persistentFlags ?? []);
  const local = [...own, ...persistent];
  const known = new Set(local.map((f) => f.name));
  const out = [...local, ...globals.filter((f) => !known.has(f.name))];
  if (!known.has('help')) out.push(helpFlag(path.spec, program));
  return out;
}

interface Lookup {
  readonly program: string;
  readonly globals: readonly FlagSpec[];
}

/** The words that are not flags, in order. */
export function positionalWords(argv: readonly string[], flags: readonly FlagSpec[]): string[] {
  const out: string[] = [];
  walk(argv, flags, (word) => {
    out.push(word);
    return false;
  });
  return out;
}

/**
 * Calls `found` for each word that is neither a flag nor a flag's value, until it returns true.
 * Returns that word's index, or -1.
 */
function walk(argv: readonly string[], flags: readonly FlagSpec[], found: (word: string) => boolean): number {
  for (let i = 0; i < argv.length; i++) {
    const s = argv[i] ?? '';
    if (s === '--') return -1;
    const long =
      s.startsWith('--') && !s.includes('=') && !ParsedFlags.takesNoValue(flags.find((f) => f.name === s.slice(2)));
    const short =
      s.startsWith('-') &&
      !s.includes('=') &&
      s.length === 2 &&
      !ParsedFlags.takesNoValue(flags.find((f) => f.short === s.charAt(1)));
    if (long || short) i++;
    else if (s !== '' && !s.startsWith('-') && found(s)) return i;
  }
  return -1;
}

export interface FoundCommand {
  readonly path: CommandPath;
  /** The words without the command's name. */
  readonly argv: readonly string[];
  /** The number of those that stood before the name. */
  readonly leadingWords: number;
}

/** @throws UnknownCommand */
export function findCommand(root: CommandSpec, argv: readonly string[], lookup: Lookup): FoundCommand {
  let path: CommandPath = { spec: root, parents: [] };
  let rest = argv;
  let leadingWords = 0;
  for (;;) {
    const flags = flagsForCommand(path, lookup.globals, lookup.program);
    const [word] = positionalWords(rest, flags);
    if (word === undefined) break;
    const next = findSubcommand(path.spec, word);
    if (next === undefined) break;
    const at = walk(rest, flags, (w) => w === word);
    if (at >= 0) [rest, leadingWords] = [rest.toSpliced(at, 1), at];
    path = { spec: next, parents: [...path.parents, path.spec] };
  }
  if (path.parents.length === 0) {
    const [word] = positionalWords(rest, flagsForCommand(path, lookup.globals, lookup.program));
    if (word !== undefined)
      throw new UnknownCommand(
        `unknown command "${word}" for "${lookup.program.replace(/ util$/, '')}"`,
        word,
        suggestCommandNames(root, word),
      );
  }
  return { path, argv: rest, leadingWords };
}

/** The subcommand with this name, or the only one that begins with it. */
export function findSubcommand(spec: CommandSpec, word: string): CommandSpec | undefined {
  const children = spec.commands ?? [];
  const exact = children.find((c) => c.name === word);
  if (exact !== undefined) return exact;
  // Ignore tsetcd's own commands here, so that etcdctl's abbreviations stay unambiguous.
  const beginning = children.filter((c) => c.name.startsWith(word) && c.tsetcdOnly !== true && c.hidden !== true);
  if (beginning.length === 1) return beginning[0];
  if (beginning.length > 1) return undefined;
  const own = children.filter((c) => c.name.startsWith(word) && c.tsetcdOnly === true && c.hidden !== true);
  return own.length === 1 ? own[0] : undefined;
}

/** Command names similar to the typed one. */
export function suggestCommandNames(spec: CommandSpec, typed: string): string[] {
  const wanted = typed.toLowerCase();
  return (spec.commands ?? [])
    .filter(
      (c) =>
        c.hidden !== true &&
        (editDistance(wanted, c.name.toLowerCase()) <= 2 || c.name.toLowerCase().startsWith(wanted)),
    )
    .map((c) => c.name);
}

/** Parses flags as etcd's tools do, with the same rules for flag position and value syntax, and the same errors. */
import {
  counter,
  NumberParseError,
  parseBool,
  parseDuration,
  parseInt64,
  parseSeconds,
  parseUint64,
} from '../../base/text/go-numbers.ts';
import { quote } from '../../base/text/quote.ts';
import type { FlagSpec, FlagType } from './command-tree.ts';

/** An invalid command line. */
export class FlagError extends Error {}

export class UnknownFlagError extends FlagError {
  readonly flag: string;

  constructor(flag: string) {
    super(`unknown flag: --${flag}`);
    this.flag = flag;
  }
}

/** `--help` or `-h` was given, and the command has no flag of that name. */
export class HelpRequested extends Error {}

type Value = boolean | string | readonly string[] | bigint | number;

const zeroValues: Readonly<Record<FlagType, string>> = {
  bool: 'false',
  string: '',
  strings: '',
  int: '0',
  uint: '0',
  duration: '0s',
  seconds: '0',
};

function parseValue(type: FlagType, text: string): Value {
  switch (type) {
    case 'bool':
      return parseBool(text);
    case 'int':
      return parseInt64(text);
    case 'uint':
      return parseUint64(text);
    case 'duration':
      return parseDuration(text);
    case 'seconds':
      return parseSeconds(text);
    case 'strings':
      return text === '' ? [] : parseList(text);
    case 'string':
      return text;
  }
}

/** Parses comma-separated values, with quotes as in CSV. */
function parseList(text: string): string[] {
  if (!text.includes('"')) return text.split(',');
  const out: string[] = [];
  let rest = text;
  for (;;) {
    const quoted = /^"((?:[^"]|"")*)"(?=,|$)/.exec(rest);
    const item = quoted === null ? (/^[^,]*/.exec(rest)?.[0] ?? '') : quoted[0];
    if (quoted === null && item.includes('"'))
      throw new NumberParseError('parse error on line 1, column 1: bare " in non-quoted-field');
    out.push(quoted === null ? item : (quoted[1] ?? '').replaceAll('""', '"'));
    if (item.length === rest.length) return out;
    rest = rest.slice(item.length + 1);
  }
}

export interface AppliedContext {
  readonly name: string;
  readonly protected: boolean;
  /**
   * Whether endpoints, user and password all come from the context, so that its login token may be
   * stored.
   */
  readonly keepsLogin: boolean;
  /** The environment variables that determined where the context's files are. */
  readonly env: NodeJS.ProcessEnv;
}

/** The values of a command's flags: the given ones, otherwise defaults. */
export class ParsedFlags {
  readonly specs: ReadonlyMap<string, FlagSpec>;
  readonly #short = new Map<string, FlagSpec>();
  readonly #values = new Map<string, Value>();
  readonly #changed = new Set<string>();
  readonly #typed = new Map<string, string>();
  /** Positional arguments. */
  readonly args: string[] = [];
  /** The number of arguments before `--`; -1 without it. */
  argsBeforeDash = -1;
  /** The position in `argv` of the word that was parsed last. After a `FlagError`, that is the invalid flag. */
  lastWordIndex = -1;
  /** The context (a saved set of connection flags) that supplied some of the values, if any. */
  context: AppliedContext | undefined;

  constructor(specs: Iterable<FlagSpec>) {
    const byName = new Map<string, FlagSpec>();
    for (const spec of specs) {
      byName.set(spec.name, spec);
      if (spec.short !== undefined) this.#short.set(spec.short, spec);
    }
    this.specs = byName;
  }

  /** Whether the flag may be given without a value. */
  static takesNoValue(spec: FlagSpec | undefined): boolean {
    return spec?.type === 'bool';
  }

  /** @throws FlagError, HelpRequested */
  parse(argv: readonly string[]): void {
    const rest = [...argv];
    for (let s = rest.shift(); s !== undefined; s = rest.shift()) {
      this.lastWordIndex = argv.length - rest.length - 1;
      if (s.length < 2 || !s.startsWith('-')) this.args.push(s);
      else if (s === '--') {
        this.argsBeforeDash = this.args.length;
        this.args.push(...rest);
        break;
      } else if (s.startsWith('--')) this.#parseLongFlag(s, rest);
      else this.#parseShortFlags(s.slice(1), rest);
    }
    if (this.given('help') && this.bool('help')) throw new HelpRequested();
  }

  #parseLongFlag(s: string, rest: string[]): void {
    const body = s.slice(2);
    if (body.startsWith('-') || body.startsWith('=')) throw new FlagError(`bad flag syntax: ${s}`);
    const cut = body.indexOf('=');
    const name = cut < 0 ? body : body.slice(0, cut);
    const spec = this.specs.get(name);
    if (spec === undefined) throw name === 'help' ? new HelpRequested() : new UnknownFlagError(name);
    if (cut >= 0) this.set(spec, body.slice(cut + 1));
    else if (ParsedFlags.takesNoValue(spec)) this.set(spec, 'true');
    else {
      const value = rest.shift();
      if (value === undefined) throw new FlagError(`flag needs an argument: ${s}`);
      this.set(spec, value);
    }
  }

  #parseShortFlags(letters: string, rest: string[]): void {
    for (let left = letters; left !== '';) {
      const letter = left.charAt(0);
      const spec = this.#short.get(letter);
      if (spec === undefined)
        throw letter === 'h' ? new HelpRequested() : new FlagError(`unknown shorthand flag: '${letter}' in -${left}`);
      if (left.length > 2 && left.charAt(1) === '=') return this.set(spec, left.slice(2));
      if (ParsedFlags.takesNoValue(spec)) {
        this.set(spec, 'true');
        left = left.slice(1);
        continue;
      }
      if (left.length > 1) return this.set(spec, left.slice(1));
      const value = rest.shift();
      if (value === undefined) throw new FlagError(`flag needs an argument: '${letter}' in -${left}`);
      return this.set(spec, value);
    }
  }

  /** Parses and sets a flag's value. @throws FlagError */
  set(spec: FlagSpec, text: string): void {
    let value: Value;
    try {
      value = parseValue(spec.type, text);
    } catch (error) {
      if (!(error instanceof NumberParseError)) throw error;
      const name = spec.short === undefined ? `--${spec.name}` : `-${spec.short}, --${spec.name}`;
      throw new FlagError(`invalid argument ${quote(text)} for ${quote(name)} flag: ${error.message}`);
    }
    // Repeating a list flag appends to the list.
    if (spec.type === 'strings' && this.#changed.has(spec.name))
      value = [...this.strings(spec.name), ...(value as string[])];
    this.#values.set(spec.name, value);
    this.#changed.add(spec.name);
    this.#typed.set(spec.name, spec.type === 'strings' ? (value as string[]).join(',') : text);
  }

  /** Copies a flag's value from another set, if it was given there. */
  take(name: string, from: ParsedFlags): void {
    const value = from.#values.get(name);
    if (!from.given(name) || value === undefined) return;
    this.#values.set(name, value);
    this.#changed.add(name);
  }

  has(name: string): boolean {
    return this.specs.has(name);
  }

  /** Whether the flag was given on the command line or by its variable. */
  given(name: string): boolean {
    return this.#changed.has(name);
  }

  /** The value as it was typed. */
  typed(name: string): string {
    return this.#typed.get(name) ?? '';
  }

  #get(name: string): Value {
    const known = this.#values.get(name);
    if (known !== undefined) return known;
    const spec = this.specs.get(name);
    if (spec === undefined) throw new TypeError(`no flag ${name}`);
    const value = parseValue(spec.type, spec.default ?? zeroValues[spec.type]);
    this.#values.set(name, value);
    return value;
  }

  bool(name: string): boolean {
    return this.specs.has(name) && this.#get(name) === true;
  }

  string(name: string): string {
    return this.#get(name) as string;
  }

  strings(name: string): readonly string[] {
    return this.#get(name) as readonly string[];
  }

  bigint(name: string): bigint {
    return this.#get(name) as bigint;
  }

  /** An int or uint as a number, clamped to the safe integer range. */
  int(name: string): number {
    return counter(this.#get(name) as bigint);
  }

  /** A duration in milliseconds. */
  duration(name: string): number {
    return this.#get(name) as number;
  }
}

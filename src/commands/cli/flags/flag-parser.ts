/**
 * Splits a command line into flags and arguments with commander. Adds what etcd's tools (Go's pflag) do differently:
 * `--prefix=false`, `-w=json`, and the text of errors. That requires the position in the command line, which commander
 * does not report, so it is tracked here.
 */
import { Command, CommanderError, Option } from 'commander';
import type { FlagSpec } from '../command-tree.ts';
import { FlagError, HelpRequested, UnknownFlagError } from './flag-errors.ts';

type FlagHandler = (spec: FlagSpec, value: string) => void;

const isFlag = (word: string): boolean => word.length > 1 && word.startsWith('-') && word !== '--';

export class FlagParser {
  /** The position of the word that is being parsed. */
  wordIndex = 0;
  /** The flags already read from that word, if it combines short flags as `-iw` does. */
  #combined: FlagSpec[] = [];
  #command: Command | undefined;
  readonly #argv: readonly string[];
  readonly #specs: ReadonlyMap<string, FlagSpec>;
  readonly #onFlag: FlagHandler;

  constructor(argv: readonly string[], specs: ReadonlyMap<string, FlagSpec>, onFlag: FlagHandler) {
    this.#argv = argv;
    this.#specs = specs;
    this.#onFlag = onFlag;
  }

  /** Returns the words after `--`; undefined if there is no `--`. @throws FlagError, HelpRequested */
  parse(onArgument: (word: string) => void): readonly string[] | undefined {
    while (this.wordIndex < this.#argv.length) {
      if (this.#word === '--') return this.#argv.slice(this.wordIndex + 1);
      if (isFlag(this.#word)) this.#parseFlags();
      else {
        onArgument(this.#word);
        this.#advance(1);
      }
    }
    return undefined;
  }

  get #word(): string {
    return this.#argv[this.wordIndex] ?? '';
  }

  /** The unread part of a word of short flags. */
  get #letters(): string {
    return this.#word.slice(1 + this.#combined.length);
  }

  /** The next short flag, as pflag names it in errors. */
  get #shortFlagName(): string {
    return `'${this.#letters.charAt(0)}' in -${this.#letters}`;
  }

  #advance(words: number): void {
    this.wordIndex += words;
    this.#combined = [];
  }

  /** Lets commander parse up to the next argument, `--` or flag that it does not recognise. */
  #parseFlags(): void {
    this.#command ??= this.#createCommand();
    try {
      this.#command.parseOptions(this.#argv.slice(this.wordIndex));
    } catch (error) {
      if (!(error instanceof CommanderError)) throw error;
      this.#refuseDashAsShortFlag();
      throw new FlagError(`flag needs an argument: ${this.#word.startsWith('--') ? this.#word : this.#shortFlagName}`);
    }
    if (!isFlag(this.#word)) return;
    if (this.#word.startsWith('--')) this.#parseUnrecognisedLong();
    else this.#parseUnrecognisedShort();
    this.#advance(1);
  }

  #createCommand(): Command {
    const command = new Command().helpOption(false).passThroughOptions().exitOverride();
    command.configureOutput({ outputError: () => undefined });
    for (const spec of this.#specs.values()) {
      // Declaring all of a command's 40 or more flags would slow down the start of every command.
      if (spec.short === undefined && !this.#argv.some((word) => word.startsWith(spec.name, 2))) continue;
      const short = spec.short === undefined ? '' : `-${spec.short}, `;
      command.addOption(new Option(`${short}--${spec.name}${spec.type === 'bool' ? '' : ' <value>'}`));
      command.on(`option:${spec.name}`, (value: string = 'true') => this.#accept(spec, value));
    }
    return command;
  }

  #accept(spec: FlagSpec, value: string): void {
    const isLong = this.#word.startsWith('--');
    this.#refuseDashAsShortFlag();
    const attached = isLong ? this.#word.slice(2 + spec.name.length) : this.#letters.slice(1);
    if (spec.type === 'bool') {
      this.#onFlag(spec, value);
      if (attached === '') this.#advance(1);
      else this.#combined.push(spec);
    } else {
      this.#onFlag(spec, /^=./s.test(attached) ? attached.slice(1) : value);
      this.#advance(attached === '' ? 2 : 1);
    }
  }

  /** Commander reads `-i-hex` as `-i --hex`. */
  #refuseDashAsShortFlag(): void {
    if (this.#combined.length > 0 && this.#letters.startsWith('-'))
      throw new FlagError(`unknown shorthand flag: ${this.#shortFlagName}`);
  }

  /** Accepts `--prefix=false`; anything else is an error. */
  #parseUnrecognisedLong(): void {
    const [, name, value = ''] = /^--([^-=][^=]*)=?(.*)$/s.exec(this.#word) ?? [];
    if (name === undefined) throw new FlagError(`bad flag syntax: ${this.#word}`);
    const spec = this.#specs.get(name);
    if (spec === undefined) throw name === 'help' ? new HelpRequested() : new UnknownFlagError(name);
    this.#onFlag(spec, value);
  }

  /** Accepts `-i=false`; anything else is an error. */
  #parseUnrecognisedShort(): void {
    const spec = this.#combined.at(-1);
    if (spec !== undefined && /^=./s.test(this.#letters)) this.#onFlag(spec, this.#letters.slice(1));
    else if (this.#letters.startsWith('h')) throw new HelpRequested();
    else throw new FlagError(`unknown shorthand flag: ${this.#shortFlagName}`);
  }
}

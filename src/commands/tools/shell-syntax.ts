/** Finds the syntax of a POSIX shell in lines that were pasted into `shell`, which would take it for data. */
import { quote } from '../../base/text/quote.ts';
import { formatAssignment } from '../cli/connection/follow-up-command.ts';
import { findCommand, flagsForCommand } from '../cli/find-command.ts';
import { ParsedFlags } from '../cli/flags/flags.ts';
import type { CliProgram } from '../cli/invocation.ts';
import { findTrait } from '../cli/spec.ts';
import {
  cutComment,
  findJoinedWords,
  listTypedWords,
  trimGoWhitespace,
  unclosedQuoteAt,
} from '../cli/terminal/words.ts';
import { badArgsError } from '../process/exit.ts';

/** The start of a redirection, a pipe or a further command, or a continuation in the middle of a line. */
const operatorStart = /^(\d*[<>]|[&|;`]|\$\(|\\$)/;
const markup = /^<[^<>]+>/;
const hereDocument = /^<<(<|-?['"]?\w*['"]?$)/;
/** Without such a variable, the later lines would reach another cluster or namespace. */
const ownAssignment = /^(ETCDCTL|TSETCD)_\w+=/;
const limitation = '`shell` has no redirections, pipes or command lists';

/** Returns a line without its final lone backslash; undefined if it does not continue. @throws CommandError */
export function cutContinuation(line: string): string | undefined {
  const text = trimGoWhitespace(line);
  if (!text.endsWith('\\') || unclosedQuoteAt(text, 'shell') >= 0) return undefined;
  if (cutComment(text, 'shell') !== text) return undefined;
  return listTypedWords(text, 'shell').at(-1) === '\\' ? line.slice(0, line.lastIndexOf('\\')) : undefined;
}

/** Removes the leading assignments that only repeat the shell's own variables, as those of a printed undo do. */
export function removeOwnAssignments(line: string, env: NodeJS.ProcessEnv): string {
  // Many of etcd's scripts begin with this line, which selects the only API.
  if (line === 'export ETCDCTL_API=3') return '';
  const variable = /^(ETCDCTL|TSETCD)_\w+(?==)/.exec(line)?.[0];
  const value = variable && env[variable];
  if (variable === undefined || value === undefined) return line;
  const assignment = `${formatAssignment(variable, value)} `;
  return line.startsWith(assignment) ? removeOwnAssignments(line.slice(assignment.length), env) : line;
}

/**
 * Returns a warning if an unquoted word that looks like shell syntax is taken as text.
 * @param line  without its comment
 * @param words  those of the line, without quotes and the program's name
 * @throws CommandError if such a word would turn one key into a range, or a POSIX shell would split the line differently
 */
export function checkShellSyntax(program: CliProgram, line: string, words: readonly string[]): string | undefined {
  if (words[0] === 'export' && words.slice(1).some((word) => ownAssignment.test(word)) && !words.includes('--'))
    throw badArgsError(
      'nothing was done: `shell` sets no variables. Set them before you start it, pass flags, or run `context use`',
      'variableInShell',
    );
  if (words[0] === 'export' && /^[A-Z_][A-Z\d_]*=/.test(words[1] ?? ''))
    return "this is tsetcd's `export` of keys: `shell` sets no variables";
  if (!/[<>&|;`$\\'"]/.test(line)) return undefined;
  const typed = listTypedWords(line, 'shell');
  checkWordBoundaries(line, typed);
  if (typed.some((word) => hereDocument.test(word)))
    throw badArgsError(
      'nothing was done: `shell` has no here-documents. A command that reads standard input, such as txn, reads the following lines',
    );
  const operators = typed.filter((word) => operatorStart.test(word));
  const [key, end] = findRange(program, words) ?? [];
  const culprit =
    operators.find((word) => word === end) ?? typed.find((word) => word === key && endsCommand(word, end ?? ''));
  if (culprit !== undefined)
    throw badArgsError(
      `nothing was done: ${quote(culprit)} would make this a range of keys, because ${limitation}. If it is a key, put it in quotes`,
    );
  const word = operators.find((one) => !markup.test(one));
  // The rest of the word may be a secret.
  return (
    word &&
    `the word that begins with ${quote(operatorStart.exec(word)?.[0] ?? '')} is taken as text, because ${limitation}. If it is text, put it in quotes`
  );
}

/** @throws CommandError if one key would become two words, and so a range, or a key and a value */
function checkWordBoundaries(line: string, typed: readonly string[]): void {
  // In `put k C:\tmp\ --lease 1`, the backslash ends a value.
  const isFlagAfterBackslash = (i: number): boolean =>
    /\\$/.test(typed[i - 1] ?? '') && /^--?[a-z]/.test(typed[i] ?? '');
  const at = findJoinedWords(line).find((i) => typed[i - 1] !== '\\' && !isFlagAfterBackslash(i));
  // The words may be secrets.
  if (at !== undefined)
    throw badArgsError(
      `nothing was done: words ${at} and ${at + 1} would be one word in a POSIX shell. Put each whole word in one pair of quotes, as in 'app/my key', with spaces between words`,
      'joinedWords',
    );
}

/**
 * Whether the first key of a range really ends the command, as in `get KEY; exit`. Bounds that differ only from the
 * operator on, as in `get a| a}`, are keys.
 */
function endsCommand(key: string, end: string): boolean {
  if (operatorStart.test(key)) return !markup.test(key);
  const at = key.search(/[;&|>]/);
  return /[;&|>]$/.test(key) && !markup.test(key) && !(end.startsWith(key.slice(0, at)) && /\W/.test(end.charAt(at)));
}

/** The arguments that a command takes for the bounds of a range; undefined if it names none. */
function findRange({ root, globals, name }: CliProgram, words: readonly string[]): readonly string[] | undefined {
  try {
    const { path, argv } = findCommand(root, words, { program: name, globals });
    const endAt = findTrait(path, 'rangeEndArg');
    if (endAt === undefined) return undefined;
    const flags = new ParsedFlags(flagsForCommand(path, globals, name));
    flags.parse(argv);
    // After `--`, `watch` takes a command instead of keys.
    const count =
      path.spec.args?.includes('-- command') === true && flags.argsBeforeDash >= 0
        ? flags.argsBeforeDash
        : flags.args.length;
    return endAt < count ? flags.args.slice(endAt - 1, endAt + 1) : undefined;
  } catch {
    // Running the command reports the mistake.
    return undefined;
  }
}

/**
 * Preserves the exact bytes of arguments and environment variables, and passes them on to other programs. Node decodes
 * them as UTF-8 and loses invalid bytes. Here, invalid bytes become lone surrogates (`argumentToBytes`).
 */
import { readFileSync } from 'node:fs';
import { bytesToArgument } from '../../base/text/quote.ts';

/**
 * Returns the command-line arguments with their original bytes. If Node has replaced invalid UTF-8 with U+FFFD, they
 * are read again from `/proc`, where that is possible.
 */
export function readRawArguments(argv: readonly string[]): readonly string[] {
  if (!argv.some((a) => a.includes('\ufffd'))) return argv;
  const own = readProcStrings('cmdline').slice(-argv.length);
  return own.length === argv.length ? own : argv;
}

/**
 * Returns the environment with its original bytes. Variables in which Node has replaced invalid UTF-8 with U+FFFD are
 * read again from `/proc`.
 */
export function readRawEnv(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const lossy = Object.keys(env).filter((name) => env[name]?.includes('\ufffd') === true);
  if (lossy.length === 0) return env;
  const given = new Map(
    readProcStrings('environ').map((text) => [text.slice(0, text.indexOf('=')), text.slice(text.indexOf('=') + 1)]),
  );
  return { ...env, ...Object.fromEntries(lossy.map((name) => [name, given.get(name) ?? env[name]])) };
}

/** The original arguments or variables from the kernel; empty if unavailable. */
function readProcStrings(file: 'cmdline' | 'environ'): string[] {
  let whole: Buffer;
  try {
    whole = readFileSync(`/proc/self/${file}`);
  } catch {
    return [];
  }
  const all: string[] = [];
  for (let at = 0; at < whole.length;) {
    const end = whole.indexOf(0, at);
    all.push(bytesToArgument(whole.subarray(at, end < 0 ? whole.length : end)));
    at = (end < 0 ? whole.length : end) + 1;
  }
  return all;
}

const foreign = /[\udc80-\udcff]+/;

/**
 * Returns a command line and environment that Node can pass to a child process without altering any bytes. If they
 * contain bytes that are not valid UTF-8, the command is wrapped in a shell that reconstructs the exact values.
 */
export function byteExactCommand(
  words: readonly string[],
  env: NodeJS.ProcessEnv,
): { readonly words: readonly string[]; readonly env: NodeJS.ProcessEnv } {
  // Only variables whose names are valid shell identifiers can be set by the shell.
  const variables = Object.entries(env).filter(
    ([name, value]) => value !== undefined && foreign.test(value) && /^\w+$/.test(name),
  );
  if (variables.length === 0 && !words.some((word) => foreign.test(word))) return { words, env };
  const exports = variables.map(([name, value = '']) => `export ${name}=${shellWord(value)}\n`);
  return { words: ['/bin/sh', '-c', `${exports.join('')}exec ${words.map(shellWord).join(' ')}`], env };
}

/** Shell syntax for exactly these bytes. */
function shellWord(text: string): string {
  const octal = (run: string): string =>
    [...run].map((c) => `\\${((c.codePointAt(0) ?? 0) - 0xdc00).toString(8)}`).join('');
  return text
    .split(/([\udc80-\udcff]+)/)
    .map((part, i) =>
      i % 2 === 1 ? `"$(printf '${octal(part)}')"` : part === '' ? '' : `'${part.replaceAll("'", "'\\''")}'`,
    )
    .join('')
    .replace(/^$/, "''");
}

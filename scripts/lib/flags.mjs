// Flag parsing for the scripts. `--help` prints a script's opening comment, so that comment must describe its usage.
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';

/** The opening comment of a file, without comment markers. */
export function headOf(file) {
  const text = readFileSync(file, 'utf8');
  const [head] = /^(?:\/\/.*\n)+|^\/\*\*[^]*?\*\/\n/.exec(text) ?? [''];
  return head.replace(/^ ?(?:\/\/|\/\*\*|\*\/|\*) ?/gm, '').trim();
}

/** Parses the flags and returns their values. On `--help` or a usage error, prints a message and exits. */
export function flagsOf(file, options, args = process.argv.slice(2)) {
  try {
    const { values } = parseArgs({ args, options: { ...options, help: { type: 'boolean', short: 'h' } } });
    if (!values.help) return values;
    console.log(headOf(file));
    process.exit(0);
  } catch (error) {
    misuse(file, error.message);
  }
}

/** Prints a usage error and the script's help, then exits with status 2. */
export function misuse(file, text) {
  console.error(`${text}\n\n${headOf(file)}`);
  process.exit(2);
}

/**
 * Notices the values that an unset variable or a wrong calculation gives to tsetcd's own flags. Scripts also pass them on
 * purpose, so they get a warning, and are refused only where data would be lost or a check would falsely pass.
 */
import { badArgsError, CommandError } from '../../process/exit.ts';
import { flushLog, setLogDropping, writeStderr } from '../../process/output.ts';
import { findClusterOverride } from '../connection/apply-context.ts';
import type { AnyFlags } from '../command-tree.ts';
import { readContexts } from '../connection/contexts.ts';
import type { ParsedFlags } from '../flags/flags.ts';

/** The flags for which an empty value has a meaning, as `COMMAND --FLAG`, or `--FLAG` for all commands. */
const emptyIsValue = [
  '--namespace',
  'apply --prune',
  'apply --to',
  'import --to',
  'register --as',
  'top --prefix',
  'wait --value',
];
/** `apply` and `backup prune` refuse an empty value themselves, once they know that they would delete something. */
const emptyIsRefused = ['backup restore --at', 'cert check --ca'];
/** A negative time limit has passed. */
const negativeIsValue = ['--for', 'lock --timeout'];

/** @param command  its words, without the program's name. @throws CommandError */
export async function checkSuspectValues(
  command: string,
  flags: ParsedFlags<AnyFlags>,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  for (const [name, value] of flags.suspectValues) {
    const isIn = (list: readonly string[]): boolean =>
      list.includes(`--${name}`) || list.includes(`${command} --${name}`);
    if (isIn(value === '' ? emptyIsValue : negativeIsValue)) continue;
    if (value !== '') await warn(`--${name} is negative (${value}); check how it was calculated`);
    else if (isIn(emptyIsRefused))
      throw badArgsError(`--${name} is empty: give it a value, or leave the flag out`, 'emptyFlagValue');
    else if (command === 'cert issue' && name === 'cn')
      await warn('--cn is empty; is a variable unset? For a certificate without a common name, use --no-cn');
    else await warn(`--${name} is empty${name === 'context' ? describeContext(flags, env) : ''}; is a variable unset?`);
  }
}

/** A full or closed log must not keep the command from running. */
async function warn(text: string): Promise<void> {
  setLogDropping(true);
  writeStderr(`Warning: ${text}\n`);
  await flushLog();
  setLogDropping(false);
}

function describeContext(flags: ParsedFlags<AnyFlags>, env: NodeJS.ProcessEnv): string {
  try {
    const { current } = readContexts(env);
    const applies = current !== undefined && findClusterOverride(flags as ParsedFlags) === undefined;
    return applies ? `, which selects the current context ${current}` : '';
  } catch (error) {
    // The command reports a corrupt file, if it needs it.
    if (error instanceof CommandError) return '';
    throw error;
  }
}

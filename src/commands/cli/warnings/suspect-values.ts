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

/** @throws CommandError */
export async function checkSuspectValues(flags: ParsedFlags<AnyFlags>, env: NodeJS.ProcessEnv): Promise<void> {
  for (const [name, value] of flags.suspectValues) {
    const { empty, allowsNegative = false } = flags.specs.get(name) ?? {};
    if (value !== '') {
      if (!allowsNegative) await warn(`--${name} is negative (${value}); check how it was calculated`);
    } else if (empty === 'refused')
      throw badArgsError(`--${name} is empty: give it a value, or leave the flag out`, 'emptyFlagValue');
    else if (empty !== 'allowed') {
      const effect = name === 'context' ? describeContext(flags, env) : '';
      await warn(`--${name} is empty${effect}; is a variable unset?${empty === undefined ? '' : ` ${empty.advice}`}`);
    }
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

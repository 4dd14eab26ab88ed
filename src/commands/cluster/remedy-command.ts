/** Captures a command's connection flags, so that the remedies it prints can repeat them. */
import { connectionFlags } from '../cli/connection/contexts.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import type { DoctorConnectionArgs } from '../../ops/doctor/remedy-command.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';

/** Flags that the suggested commands repeat: connection settings and the user, but no password or token. */
const repeatedFlags = ['context', ...connectionFlags] as const;

/** Must be called before the environment is read into the flags. */
export function captureConnectionArgs(flags: ParsedFlags): Pick<DoctorConnectionArgs, 'flags' | 'typed'> {
  const own = repeatedFlags.filter((name) => flags.given(name));
  return {
    flags: own.map((name) => {
      const value = flags.typed(name);
      return value === 'true'
        ? `--${name}`
        : `--${name}=${quoteShellWord(name === 'user' ? value.replace(/:.*/s, '') : value)}`;
    }),
    typed: flags.given('endpoints') ? flags.typed('endpoints') : undefined,
  };
}

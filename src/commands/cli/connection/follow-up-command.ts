/** Writes commands that reach the same keys as the running one, when they are pasted into the same shell. */
import { quoteShellWord } from '../../../base/text/shell-word.ts';
import type { CommandInvocation } from '../invocation.ts';
import { contextFlags } from './contexts.ts';

/** @param flags  already quoted for a shell, unlike `argument` */
export function formatFollowUpCommand(
  inv: CommandInvocation,
  name: string,
  argument: string,
  flags: readonly string[] = [],
): string {
  const all = [...flags, ...connectionArguments(inv)];
  const word = quoteShellWord(argument);
  return [inv.programName, name, ...(/^-./s.test(argument) ? [...all, '--', word] : [word, ...all])].join(' ');
}

/** The flags that lead to the same keys, without a password. Variables are left out, since a flag conflicts with them. */
function connectionArguments({ flags, program }: CommandInvocation): string[] {
  const settings = contextFlags
    .filter((name) => flags.source(name) === 'flag')
    .map((name) => {
      const value = name === 'user' ? flags.typed(name).replace(/:.*/s, '') : flags.typed(name);
      return `--${name}=${quoteShellWord(value)}`;
    });
  if (flags.context !== undefined && program.env['ETCDCTL_CONTEXT'] === undefined)
    settings.push(`--context=${quoteShellWord(flags.context.name)}`);
  return settings;
}

/** Safeguards of commands that change many keys: `--max-deletes`, and the warning about the whole key space. */
import { pluralizeCount } from '../../base/text/plural.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { FlagsOf, FlagSpec } from '../cli/spec.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { formatFollowUpCommand } from '../cli/connection/follow-up-command.ts';

export const maxDeletesFlag = {
  name: 'max-deletes',
  type: 'uint',
  value: 'N',
  usage: 'change nothing and exit with status 1 if more than N keys would be deleted',
  tsetcdOnly: true,
} as const satisfies FlagSpec;
export type MaxDeletesFlags = Partial<FlagsOf<[typeof maxDeletesFlag]>>;

/** @throws CommandError if the number of deletions exceeds `--max-deletes` */
export function checkMaxDeletes({ flags }: CommandInvocation<MaxDeletesFlags>, deletions: number): void {
  if (flags.given('max-deletes') && deletions > flags.int('max-deletes'))
    throw new CommandError(
      ExitCode.Error,
      `nothing was written: ${pluralizeCount(deletions, 'key')} would be deleted, but --max-deletes is ${flags.int('max-deletes')}; to list them, replace that flag with --dry-run`,
      { reason: 'tooManyDeletes' },
    );
}

/**
 * Warns about an empty prefix, which often comes from an unset variable.
 * @param revision  the store's revision before the change
 */
export function warnOfWholeKeySpace(inv: CommandInvocation, revision: number): void {
  const undo = formatRollbackCommand(inv, '', revision);
  writeStderr(
    `Warning: the prefix is empty, so this change applies to all keys. To undo it and all later changes, run this before the next compaction:\n  ${undo}\n`,
  );
}

/** The command line that restores the keys with a prefix to a revision. */
export function formatRollbackCommand(inv: CommandInvocation, prefix: string, revision: number): string {
  return formatFollowUpCommand(inv, 'rollback', prefix, [`--to=${revision}`]);
}

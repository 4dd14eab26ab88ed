/** The flags that bound what a command may do to many keys. */
import { pluralizeCount } from '../../base/text/plural.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { FlagsOf, FlagSpec } from '../cli/spec.ts';
import { CommandError, ExitCode } from '../process/exit.ts';

export const includeLeasedFlag = {
  name: 'include-leased',
  type: 'bool',
  usage: 'do not leave keys that have a lease alone, although a running program may own them',
} as const satisfies FlagSpec;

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

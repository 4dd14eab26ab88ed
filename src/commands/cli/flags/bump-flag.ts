import { revisionBumpMax } from '../../../api/revision-bump.ts';
import { badArgsError } from '../../process/exit.ts';
import type { ParsedFlags } from './flags.ts';

/** The value of `--bump-revision`. @throws CommandError */
export function parseRevisionBump(flags: ParsedFlags<{ 'bump-revision': 'uint' }>): number {
  const amount = flags.int('bump-revision');
  if (amount > revisionBumpMax)
    throw badArgsError(`--bump-revision must be at most ${revisionBumpMax}`, 'flagOutOfRange');
  return amount;
}

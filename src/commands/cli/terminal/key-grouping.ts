import { isTerminal } from '../../process/caller.ts';
import type { CommandInvocation } from '../invocation.ts';

/** Whether `du` and `tree` group keys for a reader. Scripts get one row for each name between slashes. */
export const groupsKeys = ({ flags }: CommandInvocation<{ depth: 'int' }>): boolean =>
  isTerminal(1) && !flags.given('depth') && !flags.given('write-out');

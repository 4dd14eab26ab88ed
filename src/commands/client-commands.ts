/** The tree of all client commands, for the generators of the manual. */
import type { CommandSpec } from './cli/spec.ts';
import { loadRootCommand } from './command-table.ts';

export const clientRootCommand: CommandSpec = await loadRootCommand();

/** Runs a client command line. When invoked as etcdctl, only etcdctl's commands and flags exist. */
import { allGlobalFlags, globalFlags } from './globals.ts';
import type { CliProgram } from './invocation.ts';
import { runCommandTree } from './run.ts';
import { withoutTsetcdOnly, type CommandSpec } from './spec.ts';

export function runClientCommandLine(
  name: string,
  root: CommandSpec,
  argv: readonly string[],
  env: NodeJS.ProcessEnv,
  runUtil?: CliProgram['runUtil'],
): Promise<number> {
  const own = name !== 'etcdctl';
  const program: CliProgram = {
    name,
    root: own ? root : withoutTsetcdOnly(root),
    globals: own ? allGlobalFlags : globalFlags,
    env,
    runUtil,
  };
  return runCommandTree(program, argv);
}

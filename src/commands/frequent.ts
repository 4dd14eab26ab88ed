/**
 * The command-line client with only the most frequent commands. V8 loads this bundle in half the time, which matters
 * for a `put`. `bin/load.cjs` chooses it by the first word of the command line.
 */
import { runClientCommandLine } from './cli/client.ts';
import { frequentRootCommand } from './frequent-commands.ts';
import { stdin } from './process/output.ts';
import { readRawArguments, readRawEnv } from '../host/platform/raw-arguments.ts';

/** Like `runProgram` in `control.ts`. */
export function runProgram(
  program: string,
  argv: readonly string[],
  variables: NodeJS.ProcessEnv = process.env,
): Promise<number> {
  stdin.isText = program !== 'etcdctl';
  return runClientCommandLine(program, frequentRootCommand, readRawArguments(argv), readRawEnv(variables));
}

/** Like `runControl` in `control.ts`. */
export async function runControl(program: string, args: readonly string[]): Promise<void> {
  process.exit(await runProgram(program, args));
}

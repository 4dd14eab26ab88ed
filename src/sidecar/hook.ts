/** Runs the shell commands that the user gives for checks and reloads. */
import { once } from 'node:events';
import { formatDuration } from '../base/duration.ts';
import { OperationError } from '../base/operation-error.ts';
import { quote } from '../base/text/quote.ts';
import { waitAtMost } from '../client/timers.ts';
import { shellCommand } from '../host/platform/commands.ts';
import { ProcessTree } from '../host/platform/process-tree.ts';

export interface HookOptions {
  readonly env: NodeJS.ProcessEnv;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** Discards the standard output, which otherwise goes to standard error. */
  readonly quiet?: boolean;
}

/**
 * Waits only for the shell itself, so a hook may start a daemon. After the timeout or the signal, kills the shell and
 * its descendants.
 * @throws OperationError unless the exit status is 0
 */
export async function runHook(line: string, { env, timeoutMs, signal, quiet }: HookOptions): Promise<void> {
  const failure = (what: string): OperationError =>
    new OperationError('failed', `${quote(line)} ${what}`, { reason: 'hookFailed' });
  if (signal.aborted) throw failure('was interrupted');
  const tree = new ProcessTree(shellCommand(line, env), ['ignore', quiet === true ? 'ignore' : 2, 2], 'hook');
  const exit = await waitAtMost(timeoutMs, once(tree.child, 'exit', { signal })).catch((error: Error) => {
    if (!signal.aborted) throw failure(`could not be started: ${error.message}`);
  });
  if (exit === undefined) {
    await tree.kill();
    const survivors = tree.listUnstoppable().join(', ');
    if (survivors !== '') throw failure(`did not finish, and there is no permission to stop ${survivors}`);
    throw failure(signal.aborted ? 'was interrupted' : `was killed after ${formatDuration(timeoutMs)}`);
  }
  const { exitCode, signalCode } = tree.child;
  if (exitCode !== 0)
    throw failure(exitCode === null ? `was ended by ${signalCode}` : `exited with status ${exitCode}`);
}

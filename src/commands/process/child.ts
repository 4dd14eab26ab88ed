/** Runs the user's command for `lock NAME --` and `watch KEY --` as etcdctl does, without a supervisor. */
import type { ChildProcess } from 'node:child_process';
import { CommandError, ExitCode } from './exit.ts';
import { quote } from '../../base/text/quote.ts';
import { programCommand } from '../../host/platform/commands.ts';
import { spawnProgram } from '../../host/platform/spawn-program.ts';

/** Go's names of signals, which etcdctl prints. */
const goSignalNames: Readonly<Partial<Record<NodeJS.Signals, string>>> = {
  SIGHUP: 'hangup',
  SIGINT: 'interrupt',
  SIGQUIT: 'quit',
  SIGABRT: 'aborted',
  SIGKILL: 'killed',
  SIGUSR1: 'user defined signal 1',
  SIGSEGV: 'segmentation fault',
  SIGUSR2: 'user defined signal 2',
  SIGPIPE: 'broken pipe',
  SIGALRM: 'alarm clock',
  SIGTERM: 'terminated',
};
/** The exit code for a command killed by a signal: -1 as a byte. */
const signalExit = 255;
const tooLongHint = 'an environment variable holds at most 128 KiB: read larger values from the output of `watch`';

/**
 * Runs a command to completion. By default it gets no standard input, since it would consume the following lines of
 * the calling script.
 * @returns undefined on success, otherwise its exit code and a message
 */
export async function runChildCommand(
  words: readonly string[],
  env: NodeJS.ProcessEnv,
  stdin: 'ignore' | 'inherit' = 'ignore',
): Promise<CommandError | undefined> {
  let child: ChildProcess;
  try {
    const command = programCommand(words, env);
    child = spawnProgram(command.file, command.args, { ...command.options, stdio: [stdin, 'inherit', 'inherit'] });
  } catch (error) {
    // `spawn` throws for some start failures, and emits an `error` event for the others.
    return startFailure(words, error);
  }
  return new Promise((resolve) => {
    child.on('error', (error) => resolve(startFailure(words, error)));
    child.on('close', (code, signal) => {
      if (signal !== null) resolve(new CommandError(signalExit, `signal: ${goSignalNames[signal] ?? signal}`));
      else resolve(code === 0 ? undefined : new CommandError(code ?? ExitCode.Error, `exit status ${code}`));
    });
  });
}

/** Describes an error of `spawn` as etcdctl does. */
export function startFailure([file = '']: readonly string[], error: unknown): CommandError {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'ENOENT')
    return new CommandError(ExitCode.Error, `exec: ${quote(file)}: executable file not found in $PATH`);
  if (code === 'E2BIG')
    return new CommandError(ExitCode.Error, `fork/exec ${file}: argument list too long`, {
      cause: Object.assign(new Error(code), { hint: tooLongHint }),
    });
  if (code === 'ERR_INVALID_ARG_VALUE' && file !== '')
    return new CommandError(ExitCode.Error, 'exec: an argument or environment variable contains NUL');
  return new CommandError(ExitCode.Error, message);
}

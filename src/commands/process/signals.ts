/** Signal handling for commands that must release something before they exit. */
import { fstatSync, readSync } from 'node:fs';
import { basename } from 'node:path';
import { parentIgnoresHangup, raiseSignal } from '../../host/platform/signals.ts';
import { signalDebounceMs } from '../../host/process.ts';
import { isTerminal } from './caller.ts';
import { canceledError } from './exit.ts';

let isTerminating = false;
/** How many parts of the running command handle Ctrl-C themselves. */
let interruptClaims = 0;
let shellCancellation: AbortSignal | undefined;
let hasSeenInterrupt = false;
let wasChildInterrupted = false;

/** Fires when Ctrl-C cancels the running command of an interactive `shell`. Undefined if it ends the process. */
export const currentCancellation = (): AbortSignal | undefined => shellCancellation;

/** Whether the running command of an interactive `shell` has received Ctrl-C, however it reacted. */
export const wasInterrupted = (): boolean => hasSeenInterrupt;

/** Whether a command has handled SIGTERM. That signal must also end the enclosing `shell`. */
export const wasTerminated = (): boolean => isTerminating;

/**
 * Returns an AbortSignal that fires at the first SIGINT or SIGTERM. A second SIGINT or SIGTERM terminates the process
 * immediately, unless `busy` returns true because a resource must not be released yet. Call this only once the command
 * has something to release; until then, signals should terminate the process as usual.
 */
export function createStopSignal(busy: () => boolean = () => false): AbortSignal {
  const abort = new AbortController();
  let firstAt = 0;
  interruptClaims++;
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    process.on(name, () => {
      hasSeenInterrupt ||= name === 'SIGINT';
      isTerminating ||= name === 'SIGTERM';
      if (!abort.signal.aborted) {
        firstAt = performance.now();
        abort.abort();
      } else if (!busy() && performance.now() - firstAt >= signalDebounceMs) {
        dieFrom(name);
      }
    });
  return abort.signal;
}

/** Removes a command's signal handlers, so that they do not affect the next command in `tsetcd shell`. */
export function removeSignalHandlers(): void {
  interruptClaims = 0;
  wasChildInterrupted = hasSeenInterrupt = false;
  shellCancellation = undefined;
  // As PID 1, the first handler stands in for the default action: see `endOnSignalsAsInit` in bin/start.cjs.
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    for (const handler of process.listeners(name).slice(process.pid === 1 ? 1 : 0)) process.off(name, handler);
}

/**
 * Calls `cancel` at Ctrl-C, unless the command handles that itself, until `removeSignalHandlers`. If the command is
 * already `canceled` and still running, Ctrl-C ends the process.
 */
export function cancelOnInterrupt(canceled: AbortSignal, cancel: () => void): void {
  shellCancellation = canceled;
  process.on('SIGINT', () => {
    hasSeenInterrupt = true;
    if (interruptClaims > 0) return;
    if (!canceled.aborted) return cancel();
    dieFrom('SIGINT');
  });
}

/**
 * Calls `report` at Ctrl-C, unless the command handles that itself. The signal then has its usual effect. Returns the
 * function that ends this.
 */
export function reportInterrupt(report: () => void): () => void {
  const handle = (): void => {
    if (interruptClaims > 0) return;
    report();
    if (shellCancellation === undefined) dieFrom('SIGINT');
  };
  process.on('SIGINT', handle);
  return () => void process.off('SIGINT', handle);
}

function dieFrom(signal: 'SIGINT' | 'SIGTERM'): void {
  removeSignalHandlers();
  raiseSignal(signal);
}

/** How long interrupted work may wait for the responses to its last requests, ms. */
const interruptGraceMs = 2000;

/**
 * Runs work that must report or clean up after SIGINT or SIGTERM. The signal has its usual effect after `finish`, so the
 * exit status is unchanged. A second signal ends the process at once.
 * @throws CommandError if Ctrl-C has canceled the command of a `shell`
 */
export async function runInterruptibly<T>(
  work: (stop: AbortSignal) => Promise<T>,
  finish: () => Promise<void> | void,
): Promise<T> {
  const abort = new AbortController();
  let firstAt = 0;
  const handle = (signal: 'SIGINT' | 'SIGTERM'): void => {
    if (abort.signal.aborted && performance.now() - firstAt >= signalDebounceMs) dieFrom(signal);
    firstAt ||= performance.now();
    abort.abort(signal);
  };
  interruptClaims++;
  process.on('SIGINT', handle).on('SIGTERM', handle);
  try {
    const result = work(abort.signal);
    const graceEnd = waitForAbort(abort.signal).then(() => new Promise((end) => setTimeout(end, interruptGraceMs)));
    await Promise.race([Promise.allSettled([result]), graceEnd]);
    if (!abort.signal.aborted) return await result;
    await finish();
  } finally {
    interruptClaims--;
    process.off('SIGINT', handle).off('SIGTERM', handle);
  }
  const signal = abort.signal.reason as 'SIGINT' | 'SIGTERM';
  if (shellCancellation === undefined || signal === 'SIGTERM') dieFrom(signal);
  throw canceledError();
}

/**
 * Gives Ctrl-C its usual effect after it has killed a synchronous child process, during which no handler could run.
 * @throws CommandError in a `shell`
 */
export function followInterruptedChild(): void {
  hasSeenInterrupt = true;
  if (interruptClaims > 0) return;
  if (shellCancellation !== undefined) throw canceledError();
  dieFrom('SIGINT');
}

/** Records that Ctrl-C has killed the supervised command. */
export function noteChildInterrupted(): void {
  wasChildInterrupted = true;
}

/** Lets this process die from Ctrl-C as its command did, since a shell ends a loop or script only then. */
export function raiseInterruptAgain(exitCode: number): void {
  if (!wasChildInterrupted || exitCode !== 130) return;
  dieFrom('SIGINT');
}

/** Leaves Ctrl-C to a child process on the same terminal, until the returned function is called. */
export function ignoreInterrupt(): () => void {
  const ignore = (): void => undefined;
  interruptClaims++;
  process.on('SIGINT', ignore);
  return () => {
    interruptClaims--;
    process.off('SIGINT', ignore);
  };
}

/**
 * Makes SIGHUP terminate a command that holds a lock or lease, which must not outlive the script that acquired it.
 * Without a terminal, the program's loader ignores SIGHUP, because Node hides whether `nohup` was used. This function
 * keeps ignoring it only if there is other evidence of `nohup`.
 */
export function exitOnHangup(): void {
  if (basename(process.env['_'] ?? '') !== 'nohup' && !hasUnreadableInput() && !parentIgnoresHangup())
    process.removeAllListeners('SIGHUP');
}

/** GNU `nohup` replaces a terminal on standard input by /dev/null, opened for writing. */
function hasUnreadableInput(): boolean {
  try {
    if (!isTerminal(0) && fstatSync(0).isCharacterDevice()) readSync(0, new Uint8Array(1));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EBADF';
  }
}

export function waitForAbort(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

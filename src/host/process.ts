/** Handles signals, exit codes and the last log line of the member's process. */
import { isatty } from 'node:tty';
import { formatDuration } from '../base/duration.ts';
import type { HostLog } from './log/log.ts';
import { raiseSignal } from './platform/signals.ts';

/** Exit codes, on which operators and supervisors can act. */
export const ExitCode = {
  Startup: 1,
  Usage: 2,
  /** The data is unusable: wrong checksums, a gap, a newer version, or another member's data. */
  DataRefused: 20,
  /** A write or sync failed. */
  Disk: 21,
  /** A bug: a violated invariant or an uncaught exception. */
  Internal: 22,
} as const;

/**
 * Interval of log lines during a graceful shutdown, ms. As in etcd, a shutdown has no time limit; a second signal
 * aborts it.
 */
const shutdownLogIntervalMs = 5000;

/**
 * Signals that arrive within this many ms count as one. `timeout`, npm and shells send a signal to both the process and
 * its process group, so it arrives twice.
 */
export const signalDebounceMs = 200;

/** Flushes the log and exits the process. */
export function flushLogAndExit(log: HostLog | undefined, code: number): never {
  log?.flush();
  process.exit(code);
}

/**
 * On SIGTERM or SIGINT, shuts the member down gracefully, then re-raises the signal, as etcd does, so that the parent
 * sees 143 or 130. As PID 1, where signals have no default action, exits with status 0. A second signal exits
 * immediately. SIGHUP (the terminal was closed) also starts a graceful shutdown; without a terminal (`nohup`, a
 * service), it is ignored.
 */
export function onStopSignal(log: HostLog, stop: () => Promise<void>): void {
  const names = { SIGTERM: 'terminated', SIGINT: 'interrupt', SIGHUP: 'hangup' } as const;
  const onTerminal = [0, 1, 2].some((fd) => isatty(fd));
  let stopping = false;
  const handle = (signal: keyof typeof names): void => {
    if (stopping) return;
    stopping = true;
    log.info('received signal; shutting down', { signal: names[signal] });
    const forget = (): void => {
      for (const name of Object.keys(names)) process.removeListener(name, handle);
    };
    setTimeout(forget, signalDebounceMs).unref();
    const end = (): void => {
      forget();
      log.flush();
      if (process.pid === 1) process.exit(0);
      raiseSignal(signal);
      // The re-raised signal is delivered asynchronously. The timer keeps the process from exiting with status 0 before
      // it arrives.
      const { constants } = process.getBuiltinModule('node:os');
      setTimeout(() => process.exit(128 + constants.signals[signal]), 1000);
    };
    const start = performance.now();
    const reportTimer = setInterval(() => {
      log.warn('still stopping; a second signal exits immediately', {
        took: formatDuration(performance.now() - start),
      });
    }, shutdownLogIntervalMs);
    void stop().then(
      () => {
        clearInterval(reportTimer);
        end();
      },
      (error: unknown) => {
        clearInterval(reportTimer);
        log.error('failed to shut down gracefully', { error });
        end();
      },
    );
  };
  process.on('SIGTERM', handle);
  process.on('SIGINT', handle);
  if (onTerminal) process.on('SIGHUP', handle);
}

/**
 * By default, Node opens its debugger port on SIGUSR1, which other users might reach. A listener
 * prevents that.
 */
export function disableDebuggerSignal(log: HostLog): void {
  process.on('SIGUSR1', () => {
    log.info('received signal; ignored', { signal: 'user defined signal 1' });
  });
}

/** Logs an uncaught error and exits with the status from `toExitCode` (rule F-13 in `docs/internals/rules.md`). */
export function exitOnUncaughtError(log: HostLog, toExitCode: (error: unknown) => number): void {
  const die = (error: unknown): void => {
    const fields =
      error instanceof Error
        ? { error: error.message, code: (error as { code?: unknown }).code, stack: error.stack }
        : { error: String(error) };
    try {
      log.fatal('stopping after an unhandled error', fields);
    } finally {
      flushLogAndExit(log, toExitCode(error));
    }
  };
  process.on('uncaughtException', die);
  process.on('unhandledRejection', die);
}

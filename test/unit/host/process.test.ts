// Tests that the process shuts down gracefully on a signal, and exits immediately on an uncaught error.
import { syncBuiltinESMExports } from 'node:module';
import tty from 'node:tty';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { HostLog } from '../../../src/host/log/log.ts';
import {
  flushLogAndExit,
  disableDebuggerSignal,
  onStopSignal,
  exitOnUncaughtError,
  signalDebounceMs,
} from '../../../src/host/process.ts';

let lines: string[];
const log = {
  ...Object.fromEntries(
    ['info', 'warn', 'error', 'fatal'].map((level) => [
      level,
      (m: string, fields: object) => lines.push(`${level}: ${m} ${JSON.stringify(fields)}`),
    ]),
  ),
  flush: () => lines.push('flush'),
} as unknown as HostLog;
const exit = vi.fn<(code?: number | string | null) => never>();
const kill = vi.fn<(pid: number, signal?: string | number) => true>();
const signals = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR1', 'uncaughtException', 'unhandledRejection'] as const;
type Listener = (...args: unknown[]) => void;
let before: Map<string, readonly Listener[]>;
/** Returns the process listeners that were added since the test began. */
const added = (name: string): Listener[] =>
  (process.listeners(name as 'SIGTERM') as Listener[]).filter((l) => before.get(name)?.includes(l) !== true);

beforeEach(() => {
  vi.useFakeTimers();
  lines = [];
  vi.spyOn(process, 'exit').mockImplementation(exit);
  vi.spyOn(process, 'kill').mockImplementation(kill);
  before = new Map(signals.map((name) => [name, process.listeners(name as 'SIGTERM') as Listener[]]));
});
afterEach(() => {
  for (const name of signals) for (const listener of added(name)) process.removeListener(name, listener);
  vi.clearAllTimers();
  vi.useRealTimers();
  vi.restoreAllMocks();
  exit.mockReset();
  kill.mockReset();
});

// Windows cannot send signals.
describe.skipIf(process.platform === 'win32')('signal handling', () => {
  it('waits for a slow shutdown, and logs that it is still stopping', async () => {
    let stopped: () => void = () => undefined;
    onStopSignal(log, () => new Promise<void>((resolve) => (stopped = resolve)));
    process.emit('SIGTERM', 'SIGTERM');
    await vi.advanceTimersByTimeAsync(62_000);
    expect(kill).not.toHaveBeenCalled();
    const telling = lines.filter((line) => line.includes('still stopping'));
    expect([telling.length, telling[0], telling[11]]).toEqual([
      12,
      expect.stringContaining('"took":"5s"'),
      expect.stringContaining('"took":"1m0s"'),
    ]);
    stopped();
    await vi.advanceTimersByTimeAsync(1);
    expect(kill).toHaveBeenCalledExactlyOnceWith(process.pid, 'SIGTERM');
  });

  it.each([
    ['SIGTERM', 'terminated', 143],
    ['SIGINT', 'interrupt', 130],
  ] as const)(
    're-raises %s after flushing the log, and exits if the process survives it',
    async (signal, name, code) => {
      onStopSignal(log, () => Promise.resolve());
      expect([added('SIGTERM').length, added('SIGINT').length]).toEqual([1, 1]);
      process.emit(signal, signal);
      await vi.advanceTimersByTimeAsync(0);
      expect([added('SIGTERM'), added('SIGINT')]).toEqual([[], []]);
      expect(lines).toEqual([`info: received signal; shutting down {"signal":"${name}"}`, 'flush']);
      expect(kill).toHaveBeenCalledExactlyOnceWith(process.pid, signal);
      // If the re-raised signal does not kill the process within a second, it exits with the equivalent status.
      await vi.advanceTimersByTimeAsync(999);
      expect(exit).not.toHaveBeenCalled();
      await vi.advanceTimersByTimeAsync(1);
      expect(exit).toHaveBeenCalledExactlyOnceWith(code);
      expect(vi.getTimerCount()).toBe(0);
    },
  );

  it('treats signals in quick succession as one, then lets a later one kill the process', async () => {
    onStopSignal(log, () => new Promise<void>(() => undefined));
    for (const signal of ['SIGTERM', 'SIGTERM', 'SIGINT'] as const) process.emit(signal, signal);
    expect(lines).toHaveLength(1);
    // While the listeners remain installed, repeated signals cannot kill the process.
    expect([added('SIGTERM').length, added('SIGINT').length]).toEqual([1, 1]);
    await vi.advanceTimersByTimeAsync(signalDebounceMs);
    expect([added('SIGTERM'), added('SIGINT')]).toEqual([[], []]);
  });

  it.each([
    [true, ['info: received signal; shutting down {"signal":"hangup"}', 'flush']],
    [false, []],
  ])('shuts down on SIGHUP only with a terminal (terminal: %s)', async (terminal, said) => {
    vi.spyOn(tty, 'isatty').mockReturnValue(terminal);
    syncBuiltinESMExports();
    try {
      onStopSignal(log, () => Promise.resolve());
      process.emit('SIGHUP', 'SIGHUP');
      await vi.advanceTimersByTimeAsync(0);
      expect(lines).toEqual(said);
      expect(kill.mock.calls).toEqual(terminal ? [[process.pid, 'SIGHUP']] : []);
    } finally {
      vi.mocked(tty.isatty).mockRestore();
      syncBuiltinESMExports();
    }
  });

  it('terminates the process even if the graceful shutdown fails', async () => {
    onStopSignal(log, () => Promise.reject(new Error('stuck')));
    process.emit('SIGINT', 'SIGINT');
    await vi.advanceTimersByTimeAsync(0);
    expect([lines[1]?.startsWith('error: failed to shut down gracefully'), kill.mock.calls.length]).toEqual([true, 1]);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(lines.filter((line) => line.includes('still stopping'))).toEqual([]);
  });

  it('logs and ignores SIGUSR1 instead of opening the debugger', () => {
    disableDebuggerSignal(log);
    process.emit('SIGUSR1', 'SIGUSR1');
    expect([lines.length, lines[0], exit.mock.calls]).toEqual([1, expect.stringContaining('ignored'), []]);
  });
});

describe('exitOnUncaughtError', () => {
  it.each([
    ['uncaughtException', new Error('why'), '"error":"why"'],
    ['unhandledRejection', 'text', '"error":"text"'],
  ])('logs an %s and exits with the mapped status', (event, error, shown) => {
    exitOnUncaughtError(log, (e) => (e === error ? 22 : 1));
    added(event)[0]?.(error);
    expect([lines[0]?.startsWith('fatal: stopping after an unhandled error'), lines[0]?.includes(shown)]).toEqual([
      true,
      true,
    ]);
    expect(exit).toHaveBeenCalledExactlyOnceWith(22);
  });

  it('exits even if logging throws', () => {
    const broken = {
      ...log,
      fatal: () => {
        throw new Error('no log');
      },
    } as HostLog;
    exitOnUncaughtError(broken, () => 21);
    expect(() => added('uncaughtException')[0]?.(new Error('why'))).toThrow('no log');
    expect(exit).toHaveBeenCalledExactlyOnceWith(21);
  });
});

it('flushLogAndExit flushes the log before exiting', () => {
  exit.mockImplementation((code) => {
    throw new Error(`exit ${code}`);
  });
  expect(() => flushLogAndExit(log, 20)).toThrow('exit 20');
  expect(lines).toEqual(['flush']);
  expect(() => flushLogAndExit(undefined, 1)).toThrow('exit 1');
});

/** The client's timers. They keep the process alive. */
import { errors, RpcError, type Status } from '../api/status.ts';
import type { Clock } from '../base/clock.ts';
import { sleep } from '../base/sleep.ts';
import { timerMsMax } from '../base/timer-delay.ts';
import type { CallOptions } from '../wire/channel.ts';
import { EtcdError } from './errors.ts';
import { combineAbortSignals } from './signals.ts';

export const clientClock: Pick<Clock, 'mono' | 'after'> = {
  mono: () => performance.now(),
  after(ms, fn) {
    const handle = setTimeout(fn, Math.min(Math.max(0, ms), timerMsMax));
    return { cancel: () => clearTimeout(handle) };
  },
};

/** Like `sleep`, but rejects with Canceled when the signal is aborted. */
export async function sleepOrCancel(ms: number, signal?: AbortSignal, clock = clientClock): Promise<void> {
  await sleep(clock, ms, signal);
  if (signal?.aborted === true) throw new RpcError(errors.contextCanceled);
}

/** Pauses between the attempts of a call. @throws EtcdError, as the call would, when the signal is aborted */
export async function pauseCall(ms: number, signal: AbortSignal | undefined): Promise<void> {
  await sleep(clientClock, ms, signal);
  if (signal?.aborted === true) throw new EtcdError(new RpcError(errors.contextCanceled), '', signal.reason);
}

/** Settles like `work`, or resolves with undefined after `ms`. The work is not cancelled. */
export async function waitAtMost<T>(ms: number, work: Promise<T>): Promise<T | undefined> {
  const done = new AbortController();
  try {
    return await Promise.race([work, sleep(clientClock, ms, done.signal).then(() => undefined)]);
  } finally {
    done.abort();
  }
}

/** Waits for a promise that several callers share, until this caller's timeout. @throws EtcdError */
export function awaitWithTimeout<T>(shared: Promise<T>, { timeoutMs, signal }: CallOptions): Promise<T> {
  const stop = new AbortController();
  const both = combineAbortSignals(signal, stop.signal);
  const time = sleepOrCancel(timeoutMs ?? timerMsMax, both.signal);
  const late = time.then(
    () => Promise.reject(new EtcdError(new RpcError(errors.contextDeadlineExceeded), '')),
    (error: RpcError) => Promise.reject(new EtcdError(error, '', signal?.reason)),
  );
  return Promise.race([shared, late]).finally(() => stop.abort());
}

/**
 * Lets several calls share one timeout. The returned function gives call options with the remaining time, and throws
 * EtcdError once no time remains.
 */
export function withSharedTimeout(options: CallOptions = {}): () => CallOptions {
  if (typeof options.timeoutMs !== 'number') return () => options;
  const end = performance.now() + options.timeoutMs;
  return () => {
    const timeoutMs = end - performance.now();
    if (timeoutMs <= 0) throw new EtcdError(new RpcError(errors.contextDeadlineExceeded, { unsent: true }), '');
    return { ...options, timeoutMs };
  };
}

/**
 * Waits for a promise that several callers share, until this caller's deadline.
 * @throws RpcError unsent, when the deadline passes or the signal fires first
 */
export function awaitWithDeadline<T>(
  shared: Promise<T>,
  deadline: number,
  signal: AbortSignal | undefined,
): Promise<T> {
  if (deadline === Infinity && signal === undefined) return shared;
  return new Promise((resolve, reject) => {
    const stop = (status: Status) => () => {
      end();
      reject(new RpcError(status, { unsent: true }));
    };
    const abort = stop(errors.contextCanceled);
    const left = Math.min(Math.max(0, deadline - performance.now()), timerMsMax);
    const timer = deadline === Infinity ? undefined : setTimeout(stop(errors.contextDeadlineExceeded), left);
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
    };
    shared.finally(end).then(resolve, reject);
    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort);
  });
}

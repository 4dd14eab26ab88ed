// Tests combineAbortSignals: it aborts with the first of its signals, and removes its listeners from the others.
import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { combineAbortSignals } from '../../../src/client/signals.ts';

it('combineAbortSignals aborts with the reason of the first signal that aborts', () => {
  const [a, b] = [new AbortController(), new AbortController()];
  const { signal } = combineAbortSignals(a.signal, undefined, b.signal);
  expect(signal.aborted).toBe(false);
  b.abort('b');
  a.abort('a');
  expect(signal.reason).toBe('b');
  expect(combineAbortSignals(undefined, a.signal).signal.reason).toBe('a');
});

it('combineAbortSignals removes its listeners and never aborts after release()', () => {
  const a = new AbortController();
  const both = combineAbortSignals(a.signal, new AbortController().signal);
  expect(getEventListeners(a.signal, 'abort').length).toBe(1);
  both.release();
  expect(getEventListeners(a.signal, 'abort')).toEqual([]);
  a.abort();
  expect(both.signal.aborted).toBe(false);
});

it('combineAbortSignals accepts a signal that is not an AbortSignal instance', () => {
  const foreign = {
    aborted: false,
    addEventListener: () => undefined,
    removeEventListener: () => undefined,
  } as unknown as AbortSignal;
  combineAbortSignals(foreign).release();
});

it('combineAbortSignals leaves no listeners when one signal is already aborted', () => {
  const live = new AbortController();
  expect(combineAbortSignals(live.signal, AbortSignal.abort('b')).signal.reason).toBe('b');
  expect(getEventListeners(live.signal, 'abort')).toEqual([]);
});

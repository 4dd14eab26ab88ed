// A signal made of several: fires with the first, and leaves nothing on the others.
import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { combineAbortSignals } from '../../../src/client/signals.ts';

it('fires with the first of them and its reason, and then hangs on none', () => {
  const [a, b] = [new AbortController(), new AbortController()];
  const { signal } = combineAbortSignals(a.signal, undefined, b.signal);
  expect(signal.aborted).toBe(false);
  b.abort('b');
  a.abort('a');
  expect(signal.reason).toBe('b');
  expect(combineAbortSignals(undefined, a.signal).signal.reason).toBe('a');
});

it('a released one neither fires nor stays', () => {
  const a = new AbortController();
  const both = combineAbortSignals(a.signal, new AbortController().signal);
  expect(getEventListeners(a.signal, 'abort').length).toBe(1);
  both.release();
  expect(getEventListeners(a.signal, 'abort')).toEqual([]);
  a.abort();
  expect(both.signal.aborted).toBe(false);
});

it('takes a signal of another class, as test runners have them', () => {
  const foreign = {
    aborted: false,
    addEventListener: () => undefined,
    removeEventListener: () => undefined,
  } as unknown as AbortSignal;
  combineAbortSignals(foreign).release();
});

it('one that has fired before leaves nothing on the others', () => {
  const live = new AbortController();
  expect(combineAbortSignals(live.signal, AbortSignal.abort('b')).signal.reason).toBe('b');
  expect(getEventListeners(live.signal, 'abort')).toEqual([]);
});

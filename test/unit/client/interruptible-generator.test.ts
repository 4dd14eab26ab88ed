// Tests that interruptibleGenerator can be stopped while it waits, and leaves no listener on the caller's signal.
import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { interruptibleGenerator } from '../../../src/client/interruptible-generator.ts';

type Loop = AsyncGenerator<number, void, void>;

/** Yields 1, then waits until the signal is aborted. */
async function* one(signal: AbortSignal): Loop {
  yield 1;
  await new Promise((resolve) => signal.addEventListener('abort', resolve));
}

it.each<[string, (loop: Loop, caller: AbortController) => Promise<unknown>]>([
  ['return', (loop) => loop.return()],
  ['throw', (loop) => expect(loop.throw(new Error('mine'))).rejects.toThrow('mine')],
  ['dispose', async (loop) => (loop as unknown as AsyncDisposable)[Symbol.asyncDispose]()],
  ['abort', (_, caller) => Promise.resolve(caller.abort())],
])('interruptibleGenerator ends a pending next() and removes its listener on %s', async (_, leave) => {
  const caller = new AbortController();
  const listeners = (): number => getEventListeners(caller.signal, 'abort').length;
  const loop = interruptibleGenerator(caller.signal, one);
  expect([await loop.next(), listeners()]).toEqual([{ done: false, value: 1 }, 1]);
  const waiting = loop.next();
  await leave(loop, caller);
  expect([await waiting, listeners()]).toEqual([{ done: true, value: undefined }, 0]);
});

it('interruptibleGenerator removes its abort listener when it finishes or throws', async () => {
  const caller = new AbortController();
  const failure = new Error('no luck');
  const loops = [
    interruptibleGenerator<number>(caller.signal, async function* () {}),
    interruptibleGenerator<number>(caller.signal, async function* () {
      throw failure;
    }),
  ];
  expect(getEventListeners(caller.signal, 'abort').length).toBe(2);
  expect(await loops[0]?.next()).toEqual({ done: true, value: undefined });
  await expect(loops[1]?.next()).rejects.toBe(failure);
  expect(getEventListeners(caller.signal, 'abort')).toEqual([]);
});

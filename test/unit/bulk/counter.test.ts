import { expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { additionAttemptsMax, addToCounter } from '../../../src/bulk/counter.ts';
import { withReason } from '../../support/error-reason.ts';

/** Adds 1 to a counter that a rival raises by 10 before each read. */
function addBesideRival(answerWrite: (writes: number) => object) {
  const seen = { writes: 0, pauses: [] as number[] };
  const call = async (method: unknown) =>
    method === KV.range ? { kvs: [{ value: Buffer.from(`${10 * seen.writes}`) }] } : answerWrite(++seen.writes);
  const pause = async (msMax: number) => void seen.pauses.push(msMax);
  return { seen, result: addToCounter({ call } as never, Buffer.from('n'), 1n, pause) };
}

it('reads again after a false comparison, with growing pauses', async () => {
  const { seen, result } = addBesideRival((writes) => ({ succeeded: writes === 3 }));
  expect(await result).toMatchObject({ sum: 21n });
  expect(seen.pauses).toEqual([5, 10]);
});

it('does not repeat a write whose response is lost', async () => {
  const { seen, result } = addBesideRival(() => Promise.reject(new Error('lost')));
  await expect(result).rejects.toThrow('lost');
  expect(seen.writes).toBe(1);
});

it('an addition fails with counterBusy when every attempt conflicts with another write', async () => {
  const { seen, result } = addBesideRival(() => ({ succeeded: false }));
  await expect(result).rejects.toThrow(withReason('counterBusy'));
  expect(seen.writes).toBe(additionAttemptsMax);
});

// Tests awaiting a Txn by mistake. It has a `then` method, so JavaScript treats it as a promise.
import { expect, it } from 'vitest';
import type { CallLayer } from '../../../src/client/layers/layer.ts';
import { op, Txn } from '../../../src/client/txn.ts';
import { typeError } from './type-error.ts';

const layer = { call: () => Promise.resolve('sent') } as unknown as CallLayer;

it('awaiting a Txn without commit() throws a TypeError that mentions commit()', async () => {
  const made = new Txn(layer).then(op.put('a', '1')) as unknown;
  await expect((async () => await made)()).rejects.toThrow(typeError('commit()'));
  expect(() => new Txn(layer).then((() => undefined) as never)).toThrow(typeError('Txn', 'commit()'));
});

it('Txn.commit sends the transaction', async () => {
  expect(await new Txn(layer).if().then(op.put('a', '1')).else().commit()).toBe('sent');
});

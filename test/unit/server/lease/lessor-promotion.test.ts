// Tests that a new leader extends every lease to its full TTL plus an election timeout, until the lease is renewed.
import { expect, it } from 'vitest';
import { Lessor } from '../../../../src/server/lease/lessor.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

it('a lease renewal after a leader change drops the election timeout extension', () => {
  let now = 0;
  const store = new Lessor({ clock: { mono: () => now, defer: (fn) => fn() }, minTtl: 2, backend: new ModelBackend() });
  store.grant(1n, 10);
  store.promote(5000);
  now = 1000;
  store.renew(1n);
  now = 10_999;
  expect(store.due(10)).toEqual([]);
  now = 11_000;
  expect(store.due(10)).toEqual([1n]);
});

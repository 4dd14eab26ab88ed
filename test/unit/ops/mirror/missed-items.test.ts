import { expect, it } from 'vitest';
import { listTakenItemPrefixes } from '../../../../src/ops/mirror/missed-items.ts';

it.each([
  ['app/', ['__app/']],
  ['team/app/', ['__team/app/', 'team/__app/']],
  ['', []],
  // The prefix itself covers the taken items.
  ['_', []],
])('listTakenItemPrefixes lists where the queues under %j keep taken items outside it', (prefix, expected) => {
  expect(listTakenItemPrefixes(Buffer.from(prefix)).map(String)).toEqual(expected);
});

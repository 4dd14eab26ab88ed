import { expect, it } from 'vitest';
import { decidePosition } from '../../../../src/client/recipes/topic-position.ts';

const stored = (value: string, createRevision: number, modRevision: number) => ({
  value: Buffer.from(value),
  createRevision,
  modRevision,
});
const subscription = (createRevision: number, modRevision: number, format = 1) =>
  stored(JSON.stringify({ format, createRevision }), modRevision, modRevision);

it.each([
  ['trusts a position without a subscription', 15, undefined, 15],
  ['trusts a position whose create revision is the recorded one', 15, subscription(10, 11), 15],
  ['distrusts a position that is not below its mod revision', 20, subscription(10, 11), 0],
  ['distrusts a position that was copied before its subscription', 15, subscription(3, 11), 0],
  ['distrusts a position that was copied in one transaction with its subscription', 15, subscription(3, 10), 0],
  ['ignores a subscription that is older than the position', 15, subscription(3, 9), 15],
  ['ignores a subscription of an unknown format', 15, subscription(3, 11, 2), 15],
])('decidePosition %s', (_, position, recorded, expected) => {
  expect(decidePosition(stored(String(position), 10, 20), recorded)).toBe(expected);
});

import { expect, it } from 'vitest';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import {
  compareKeySummaries,
  SnapshotKeys,
  summarizedKeysMax,
} from '../../../../src/backup/continuous/snapshot-keys.ts';
import { random } from '../../../support/random.ts';

it.each([50, 4 * summarizedKeysMax])('SnapshotKeys counts the live keys before its end, among %d keys', (size) => {
  const next = random(size);
  const [keys, live] = [new SnapshotKeys(), new Set<string>()];
  keys.addRow({ tombstone: false, value: new Uint8Array(0) });
  for (let i = 0; i < 3 * size; i++) {
    const key = Buffer.from(Uint16Array.of(next() * size).buffer);
    const tombstone = next() < 0.3;
    live[tombstone ? 'delete' : 'add'](key.toString('latin1'));
    keys.addRow({ tombstone, value: KeyValue.encode({ key }) });
  }
  const covered = [...live].filter((key) => keys.end === undefined || key < keys.end).sort();
  expect(keys.summarize()).toEqual({ count: covered.length, first: covered[0] });
  expect(covered.length).toBeLessThan(summarizedKeysMax);
  expect(covered.length).toBeGreaterThanOrEqual(Math.min(live.size, summarizedKeysMax / 4));
});

it('SnapshotKeys keeps the lower half of its keys when it reaches its limit', () => {
  const keys = new SnapshotKeys();
  const add = (n: number) =>
    keys.addRow({ tombstone: false, value: KeyValue.encode({ key: Buffer.from(`${10_000 + n}`) }) });
  for (let n = 1; n < summarizedKeysMax; n++) add(n);
  expect(keys.end).toBeUndefined();
  add(0);
  expect(keys.summarize()).toEqual({ count: summarizedKeysMax / 2, first: '10000' });
});

const none = { count: 0, first: undefined };
const two = { count: 2, first: 'team/a' };
it.each([
  [two, two, 'same'],
  [two, { ...two, first: 'a' }, 'different'],
  [two, { ...two, count: 1 }, 'different'],
  [two, none, 'different'],
  [none, two, 'different'],
  [none, none, 'undecided'],
  [two, undefined, 'undecided'],
])('compareKeySummaries of %j and %j is %s', (stored, served, verdict) => {
  expect(compareKeySummaries(stored, served)).toBe(verdict);
});

import { describe, expect, it } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import { DeletionOperations } from '../../../../src/bulk/history/deletion-operations.ts';
import { EntryBuffer, type EntrySelection } from '../../../../src/bulk/history/entry-buffer.ts';

/** Each text is a revision, from 1 on, in which `+KEY` is a put and `-KEY` a deletion. */
function findLargest(revisions: readonly string[], selection: Omit<EntrySelection, 'limit'>) {
  const buffer = new EntryBuffer({ ...selection, limit: 0 });
  for (const [i, changes] of revisions.entries())
    for (const change of changes.split(' '))
      buffer.add({
        kv: { key: utf8Bytes(change.slice(1)), value: new Uint8Array(0), modRevision: i + 1, version: 1, lease: 0n },
        deleted: change.startsWith('-'),
        written: { time: new Date(0), user: '' },
      });
  const operations = new DeletionOperations();
  for (const entry of buffer.finish()) operations.add(entry);
  const { operation, run } = operations.finish();
  return { ...operation, prefix: utf8Text(operation.prefix), leftOut: run.keys - operation.keys };
}
const many = (count: number, pattern: string): string =>
  Array.from({ length: count }, (_, i) => pattern.replaceAll('#', String(100 + i))).join(' ');

describe.each([
  { onlyDeletions: false, summarizes: true },
  { onlyDeletions: true, summarizes: true },
  { onlyDeletions: false, summarizes: false },
])('with %j, the largest deletion', (selection) => {
  it.each([
    ['a later key', [many(20, '-u/c/#'), '-u/j/1'], 20, 1],
    ['a later key, after as many keys as a batch has', [many(100, '-u/c/#'), '-u/j/1'], 100, 1],
    ['a later prefix', [many(20, '-u/c/#'), many(12, '-u/s/#')], 20, 12],
    ['an earlier prefix', [many(12, '-u/a/#'), many(20, '-u/c/#')], 20, 12],
    ["a lease's keys under several prefixes", [many(5, '-u/c/#'), '-u/a/1 -u/s/1'], 5, 2],
    ['keys before and after a small deletion', ['-u/a/1', many(3, '-u/c/#'), '-u/j/1'], 3, 2],
    ['a key between two batches', [many(100, '-u/c/a#'), '-u/j/1', many(5, '-u/c/b#')], 105, 1],
    ['a key between single deletions', ['-u/c/1', '-u/j/1', '-u/c/2'], 2, 1],
    ['a moved key', [many(20, '-u/c/#'), '+u/k/1 -u/j/1'], 20, 1],
  ])('leaves out %s', (_, revisions, keys, leftOut) =>
    expect(findLargest(revisions, selection)).toMatchObject({ prefix: 'u/c/', keys, leftOut }),
  );

  it.each([
    ['single keys of one prefix', ['-u/a', '-u/b'], 2],
    ['full batches under different prefixes', [many(100, '-u/a/#'), many(100, '-u/b/#'), '-u/c/1'], 201],
    ['a last batch that begins under the same prefix', [many(100, '-u/a/#'), '-u/a/z -u/b/1'], 102],
    ['a last batch under another prefix', [many(100, '-u/a/#'), many(30, '-u/b/#')], 130],
    ['batches of large values', [many(7, '-u/a/#'), `-u/a/z ${many(6, '-u/b/#')}`, many(7, '-u/c/#')], 21],
    ['batches of two large values', [many(2, '-u/a/#'), many(2, '-u/b/#'), many(2, '-u/c/#')], 6],
    ['a loop over prefixes of one size', [many(20, '-u/a/#'), many(20, '-u/b/#'), many(20, '-u/c/#')], 60],
    ['batches of a lower limit', [many(25, '-u/a/#'), `-u/a/z ${many(24, '-u/b/#')}`], 50],
    ['a first batch that also writes', [`${many(70, '+u/a/n#')} ${many(30, '-u/a/#')}`, many(100, '-u/b/#')], 130],
    ['the batches of a rename', [many(50, '+u/n/a# -u/o/a/#'), '+u/n/b -u/p/1'], 51],
  ])('joins %s', (_, revisions, keys) =>
    expect(findLargest(revisions, selection)).toMatchObject({ from: 1, prefix: 'u/', keys, leftOut: 0 }),
  );
});

it('the largest deletion is a move if each of its summarized batches is', () => {
  const revisions = [many(50, '+n/a# -o/a#'), '-o/other', many(50, '+n/b# -o/b#'), '+n/c -o/c'];
  expect(findLargest(revisions, { onlyDeletions: false, summarizes: true })).toMatchObject({ from: 1, isMove: true });
});

import { describe, expect, it } from 'vitest';
import { encodeRowRecord, rowRecordBytes } from '../../../../../src/store/revlog/format.ts';
import { RowOrderCheck } from '../../../../../src/store/revlog/repair/row-order-check.ts';

const value = Buffer.alloc(100, 0xff);
const rowBytes = rowRecordBytes(false, value.length);

/** Checks rows with these revisions, in a segment that may hold the main revisions 2 to 9. */
function isOrdered(revisions: number[][], chunkBytes: number): boolean {
  const rows = Buffer.alloc(revisions.length * rowBytes);
  for (const [i, [main, sub]] of revisions.entries())
    encodeRowRecord(rows, i * rowBytes, rowBytes, main, sub, false, value);
  const check = new RowOrderCheck({ mayHold: (main) => main >= 2 && main <= 9 });
  for (let at = 0; at < rows.length; at += chunkBytes) check.push(rows.subarray(at, at + chunkBytes));
  return check.isOrdered;
}

describe.each([1, 20, 50, rowBytes, 200, 4096])('in chunks of %i bytes', (chunkBytes) => {
  it.each([
    { verb: 'accepts', what: 'ascending rows', last: [9, 0] },
    { verb: 'accepts', what: 'a later row of the same transaction', last: [4, 2] },
    { verb: 'rejects', what: 'a repeated revision', last: [4, 1] },
    { verb: 'rejects', what: 'an earlier row of the same transaction', last: [4, 0] },
    { verb: 'rejects', what: 'an earlier revision', last: [3, 5] },
    { verb: 'rejects', what: "a revision beyond the segment's", last: [10, 0] },
  ])('$verb $what', ({ verb, last }) => {
    expect(isOrdered([[2, 0], [4, 1], last], chunkBytes)).toBe(verb === 'accepts');
  });
});

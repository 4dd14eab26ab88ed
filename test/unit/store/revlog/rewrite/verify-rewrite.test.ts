import { expect, it } from 'vitest';
import { encodeRowRecord, rowRecordBytes } from '../../../../../src/store/revlog/format.ts';
import { RowInventory } from '../../../../../src/store/revlog/repair/row-inventory.ts';
import { findRewriteMismatch } from '../../../../../src/store/revlog/rewrite/verify-rewrite.ts';

const row = (main: number, sub: number, key: string) => ({ main, sub, key: Buffer.from(key) });
const [a, b, c] = [row(2, 0, 'a'), row(3, 1, 'b'), row(3, 2, 'c')];
const ofOtherFile = row(20, 0, 'd');
const size = rowRecordBytes(false, 3);
const file = { first: 1, last: 1, rows: 3, firstMain: 2, lastMain: 3 };

function verify({ indexed, compacted = [], copied }) {
  const inventory = new RowInventory();
  for (const { main, sub, key } of copied) {
    const record = Buffer.alloc(size);
    encodeRowRecord(record, 0, size, main, sub, false, Buffer.from([0x0a, key.length, ...key]));
    inventory.add(record, 0, 0);
  }
  const index = {
    versionsOf(_mains, _position, _limit, found) {
      found.push(...indexed.map(({ main, sub, key }) => ({ key, version: { main, sub, size, segment: 1 } })));
    },
  };
  const log = {
    killsSince: compacted.flatMap(({ main, sub }) => [main, sub]),
    fileOfRevision: (main) => (main <= file.lastMain ? file : {}),
  };
  const steps = findRewriteMismatch({ index, log }, [file], inventory);
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value && `${value.main}.${value.sub}`;
  }
}

it.each([
  { what: 'the rows of the index', indexed: [a, b, c], copied: [a, b, c] },
  { what: 'rows that were compacted meanwhile', indexed: [a], compacted: [c, b], copied: [a, b, c] },
  { what: 'a file while another one is compacted', indexed: [a], compacted: [ofOtherFile], copied: [a] },
])('accepts a copy of $what', (rewrite) => {
  expect(verify(rewrite)).toBeUndefined();
});

it.each([
  { what: 'an absent row', indexed: [a, b, c], copied: [a, c] },
  { what: 'an absent row that was compacted meanwhile', indexed: [a, c], compacted: [b], copied: [a, c] },
  { what: 'a surplus row', indexed: [a, c], copied: [a, b, c] },
  { what: 'a row with another key', indexed: [a, b, c], copied: [a, row(3, 1, 'x'), c] },
])('returns the revision of $what', (rewrite) => {
  expect(verify(rewrite)).toBe('3.1');
});

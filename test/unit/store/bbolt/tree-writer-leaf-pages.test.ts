// Tests that a leaf of small rows always fits on one page, including each element's header.
import { expect, it } from 'vitest';
import { boltPageBytes } from '../../../../src/store/bbolt/format.ts';
import { BoltTreeWriter } from '../../../../src/store/bbolt/tree-writer.ts';

it.each([true, false])('BoltTreeWriter uses no overflow pages for small rows (copying: %s)', (copying) => {
  const key = Buffer.alloc(17);
  const value = Buffer.alloc(400);
  for (let valueBytes = 1; valueBytes <= value.length; valueBytes++) {
    const runs: number[] = [];
    const writer = new BoltTreeWriter(
      {
        take: (pages) => runs.push(pages),
        memory: (pages) => (copying ? Buffer.alloc(pages * boltPageBytes) : undefined),
      },
      { copying },
    );
    for (let i = 0; i < 300; i++) {
      key.writeUInt32BE(i);
      writer.add(key, key.length, value.subarray(0, valueBytes));
    }
    writer.finish(false);
    expect(Math.max(...runs), `values of ${valueBytes} bytes`).toBe(1);
  }
});

it('BoltTreeWriter fills the last overflow page of a large row with small rows', () => {
  const runs: number[] = [];
  const writer = new BoltTreeWriter({ take: (pages) => runs.push(pages), memory: () => undefined }, { copying: false });
  // The headers and the large row take 5,048 bytes. The rest of the two pages fits 27 small rows of 116 bytes.
  writer.count(16, 5000);
  for (let i = 0; i < 28; i++) writer.count(16, 84);
  writer.finish(false);
  expect(runs).toEqual([2, 1, 1]);
});

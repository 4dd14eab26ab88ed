// Tests that the WebAssembly code that copies store records matches the TypeScript version, and rejects corrupt
// records.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { encodeRowRecord, recordHeaderBytes, rowRecordBytes, rowValue } from '../../../../src/store/revlog/format.ts';
import { rowCopierInputBytes, WasmRowCopier } from '../../../../src/store/revlog/row-copier.ts';
import { RangeRowCollector } from '../../../../src/store/range-row-collector.ts';

const top = join(import.meta.dirname, '../../../..');
const random = new SeededRandom(7);
const copier = WasmRowCopier.make() as WasmRowCopier;

/** Writes a record into the copier's input. @returns its size in bytes */
function enter(at: number, main: number, tombstone: boolean, kv: Uint8Array): number {
  const size = rowRecordBytes(tombstone, kv.length);
  encodeRowRecord(copier.input, at, size, main, 3, tombstone, kv);
  return size;
}

it('the generated WebAssembly module is up to date with its .wat source', () => {
  execFileSync(process.execPath, [join(top, 'scripts/generate/wasm.mjs'), '--check']);
});

it('WasmRowCopier matches the TypeScript copy for rows of many lengths and offsets', () => {
  const expected = new RangeRowCollector();
  const copied = new RangeRowCollector();
  const lengths = [
    ...Array.from({ length: 300 }, (_, i) => i),
    16_383,
    16_384,
    60_000,
    rowCopierInputBytes - recordHeaderBytes - 20,
  ];
  for (const [i, length] of lengths.entries()) {
    const kv = Buffer.from(Array.from({ length }, () => random.u32() & 255));
    const main = random.u32() % 2 === 0 ? i + 1 : 2 ** 47 + random.u32();
    const tombstone = i % 5 === 4;
    const at = Math.min(i % 67, rowCopierInputBytes - rowRecordBytes(tombstone, length));
    const size = enter(at, main, tombstone, kv);
    const value = rowValue(copier.input, at);
    expect(Buffer.compare(value, kv)).toBe(0);
    expected.add(value, 0, value.length);
    expect(copier.copy(at, size, main, 3, copied)).toBe(true);
    if (i % 11 === 0) copier.flush(copied);
  }
  copier.flush(copied);
  expect(copied.count).toBe(lengths.length);
  expect(copied.bytes).toBe(expected.bytes);
  expect(Buffer.compare(Buffer.concat(copied.take()), Buffer.concat(expected.take()))).toBe(0);
});

it('WasmRowCopier rejects a record with a flipped bit, a wrong revision or a wrong length', () => {
  const into = new RangeRowCollector();
  const kv = Buffer.from('0123456789abcdefghijklmnopqrstuvwxyz');
  const size = enter(100, 70_000_000_001, false, kv);
  for (let bit = 0; bit < size * 8; bit++) {
    const at = 100 + (bit >> 3);
    copier.input[at] = (copier.input[at] as number) ^ (1 << (bit & 7));
    expect(copier.copy(100, size, 70_000_000_001, 3, into)).toBe(false);
    copier.input[at] = (copier.input[at] as number) ^ (1 << (bit & 7));
  }
  expect(copier.copy(100, size, 70_000_000_002, 3, into)).toBe(false);
  expect(copier.copy(100, size, 1, 3, into)).toBe(false);
  expect(copier.copy(100, size, 70_000_000_001, 4, into), 'another row of the same txn').toBe(false);
  expect(copier.copy(100, size - 1, 70_000_000_001, 3, into)).toBe(false);
  expect(copier.pending).toBe(0);
  expect(copier.copy(100, size, 70_000_000_001, 3, into)).toBe(true);
  copier.flush(into);
  expect(into.count).toBe(1);
});

import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { KeyRangeSet, toStoreRangeEnd, toStoreKeyRange } from '../../../src/store/key-ranges.ts';

describe('toStoreRangeEnd', () => {
  it('treats an empty range end as a single key and a zero byte as unbounded', () => {
    expect(toStoreRangeEnd(Buffer.alloc(0))).toBeUndefined();
    expect(toStoreRangeEnd(Buffer.of(0))).toHaveLength(0);
    expect(toStoreRangeEnd(Buffer.from('b'))).toEqual(Buffer.from('b'));
    expect(toStoreRangeEnd(Buffer.of(0, 0))).toEqual(Buffer.of(0, 0));
    expect(toStoreKeyRange(Buffer.from('a'), Buffer.alloc(0))).toEqual({ key: Buffer.from('a'), end: undefined });
  });
});

describe('KeyRangeSet', () => {
  it('merges adjacent and overlapping ranges and preserves gaps', () => {
    const set = new KeyRangeSet();
    set.add('a', 'c');
    set.add('c', 'e');
    expect(set.covers('a', 'e')).toBe(true);
    set.add('f', 'h');
    expect(set.covers('a', 'h')).toBe(false);
    expect(set.has('e')).toBe(false);
    set.add('d', 'g');
    expect(set.covers('a', 'h')).toBe(true);
    expect(set.covers('a', 'h\0')).toBe(false);
  });

  it('ignores empty ranges', () => {
    const set = new KeyRangeSet();
    set.add('b', '\0');
    set.add('b', 'b');
    expect(set.has('b')).toBe(false);
    expect(set.has('\0')).toBe(false);
  });

  it('S-095: agrees with a plain list on random ranges', () => {
    const random = new SeededRandom(11);
    let wrong = 0;
    const letter = (): string => String.fromCharCode(97 + (random.u32() % 20));
    for (let round = 0; round < 60; round++) {
      const set = new KeyRangeSet();
      const held = new Set<string>();
      for (let i = 0; i < 8; i++) {
        const start = letter();
        const end = letter();
        set.add(start, end);
        for (let c = 97; c < 117; c++)
          if (String.fromCharCode(c) >= start && String.fromCharCode(c) < end) held.add(String.fromCharCode(c));
      }
      for (let c = 97; c < 117; c++) expect(set.has(String.fromCharCode(c))).toBe(held.has(String.fromCharCode(c)));
      for (let from = 97; from < 116; from++) {
        for (let to = from + 1; to < 117; to++) {
          let all = true;
          for (let c = from; c < to; c++) all &&= held.has(String.fromCharCode(c));
          if (set.covers(String.fromCharCode(from), String.fromCharCode(to)) !== all) wrong++;
        }
      }
    }
    expect(wrong).toBe(0);
  });

  it('finds a key among 10,000 ranges', () => {
    const set = new KeyRangeSet();
    for (let i = 0; i < 10_000; i++)
      set.add(`k${String((i * 7919) % 10_000).padStart(6, '0')}`, `k${String((i * 7919) % 10_000).padStart(6, '0')}\0`);
    expect(set.has('k005000')).toBe(true);
  });
});

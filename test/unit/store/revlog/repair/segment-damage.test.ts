import { expect, it } from 'vitest';
import { SegmentDamage } from '../../../../../src/store/revlog/repair/segment-damage.ts';

it('SegmentDamage places the rows of a range only in strictly ascending order', () => {
  const damage = new SegmentDamage();
  const [first, second] = [0, 1].map((sub) => damage.add({ main: 5, sub, size: 40, position: 40 * sub }));
  const range = { from: 0, to: 80, rows: [first, second] };
  damage.place(first, range, undefined);
  damage.place(second, range, first);
  expect(second.range).toBe(range);
  expect(() => damage.place(first, range, second)).toThrow('the rows of a range ascend');
  expect(() => damage.place(second, range, second)).toThrow('the rows of a range ascend');
});

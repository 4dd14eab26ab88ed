import { expect, it } from 'vitest';
import { layAll } from '../../../../src/bulk/formats/layers.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

it.each([false, true])('many layers give the pairs and doubts of two at a time (Spring: %s)', (isSpring) => {
  const random = new SeededRandom(1);
  const pick = (list) => list[random.u32() % list.length];
  const createEntry = () => {
    const name = Array.from({ length: pick([1, 2, 3]) }, () => pick(['a', 'b', 'a-b', 'aB', 'l[0]'])).join(pick('//.'));
    const nesting = pick([undefined, {}, { empty: 'map' }, { empty: 'null' }, { listSuffixBytes: 2 }]);
    return { key: Buffer.from(nesting?.listSuffixBytes ? `${name}/0` : name), nesting, id: random.u32() };
  };
  for (let round = 0; round < 300; round++) {
    const layers = Array.from({ length: 5 }, () => Array.from({ length: 4 }, createEntry));
    const run = (lay) => {
      const doubts = [];
      const pairs = lay({ isSpring, onDoubt: (doubt, upper, lower) => doubts.push([doubt, upper.id, lower.id]) });
      return { pairs: pairs.map(({ id }) => id), doubts };
    };
    expect(run((options) => layAll(layers, options))).toEqual(
      run((options) => layers.reduce((lower, upper) => layAll([lower, upper], options))),
    );
  }
});

it('a layer is not compared with unrelated pairs', () => {
  let reads = 0;
  const layers = Array.from({ length: 300 }, (_, i) => [
    Object.defineProperty({ nesting: {} }, 'key', { get: () => (reads++, Buffer.from(`app/${i}/port`)) }),
  ]);
  expect(layAll(layers)).toHaveLength(300);
  expect(reads).toBeLessThan(20 * 300);
});

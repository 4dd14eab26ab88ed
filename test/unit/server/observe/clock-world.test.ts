// Whole clusters whose clocks go wrong: each answer to the question which revision there was at a time is right, or there is none.
import { describe, expect, it } from 'vitest';
import { ClockWorld } from './clock-world.ts';

const rounds = 6;

describe('members whose clocks are right', () => {
  it.each([
    [1, 1],
    [2, 2],
    [3, 3],
    [5, 4],
  ])(
    'know the revision of each time, over restarts, pauses and power failures: %i members, seed %i',
    (members, seed) => {
      const world = new ClockWorld({ seed, members, wrongClocks: 0 });
      world.run(rounds);
      expect(world.wrong, world.events.join('\n')).toEqual([]);
      expect(world.asked).toBeGreaterThan(100);
      expect(world.known / world.asked).toBeGreaterThan(0.99);
    },
  );
});

describe('members of which some have a wrong clock', () => {
  it.each([
    [1, 1, 0.2, [1, 3]],
    [2, 1, 0.05, [1, 20101]],
    [2, 2, 0.05, [1, 2]],
    [3, 1, 0.5, [1]],
    [3, 3, 0.1, [1]],
    [5, 5, 0.1, [1]],
  ])('find no wrong revision: %i members, %i wrong clocks', (members, wrongClocks, knownMin, seeds) => {
    let [known, asked] = [0, 0];
    for (const seed of seeds) {
      const world = new ClockWorld({ seed, members, wrongClocks });
      world.run(rounds);
      expect(world.wrong, `seed ${seed}\n${world.events.join('\n')}`).toEqual([]);
      known += world.known;
      asked += world.asked;
    }
    expect(known / asked).toBeGreaterThan(knownMin);
  });
});

// With seeds 13 and 533, the first member that is asked has late times, too.
it.each([1, 2, 3, 13, 533])(
  'members that are reached late without noticing it correct their times, seed %i',
  (seed) => {
    const world = new ClockWorld({ seed, members: 3, wrongClocks: 0, slowLinks: true });
    world.run(rounds);
    expect(world.wrong, world.events.join('\n')).toEqual([]);
    expect(world.known / world.asked).toBeGreaterThan(0.99);
  },
);

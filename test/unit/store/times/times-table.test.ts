import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import type { RevisionTimeRun } from '../../../../src/store/times/run-block.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import { random } from '../../../support/random.ts';

type Known = Pick<RevisionTimeRun, 'time' | 'user'>;

const users = ['', 'root', 'ann', 'Jörg', undefined, 'x'.repeat(200)];

/** Creates a random table, and a model with the same content in an array indexed by revision. */
function filled(seed: number): { readonly table: RevisionTimesTable; readonly model: (Known | undefined)[] } {
  const next = random(seed);
  const pick = (below: number): number => Math.floor(next() * below);
  const table = new RevisionTimesTable();
  const model: (Known | undefined)[] = [undefined];
  let time = 1_700_000_000;
  for (let i = 0; i < 3000; i++) {
    // The clock may be set back, and some times are unknown.
    time += pick(20) === 0 ? -pick(100) : pick(3);
    const known: Known =
      pick(15) === 0 ? { time: 0, user: users[pick(users.length)] } : { time, user: users[pick(users.length)] };
    const last = table.last + 1 + pick(4);
    while (model.length <= last) model.push(known);
    table.add(last, known.time, known.user);
  }
  return { table, model };
}

const cut = (user: string | undefined): string | undefined =>
  user !== undefined && user.length > 80 ? `${user.slice(0, 80)}…` : user;

it.each([1, 2, 3])('RevisionTimesTable returns the time and user added for each revision (seed %i)', (seed) => {
  const { table, model } = filled(seed);
  expect(table.blocks.length).toBeGreaterThan(2);
  for (let revision = 1; revision < model.length; revision++) {
    const { time, user } = model[revision] as Known;
    const found = table.find(revision);
    assert.deepEqual({ revision, time: found?.time, user: found?.user }, { revision, time, user: cut(user) });
  }
  expect([table.find(0), table.find(model.length)]).toEqual([undefined, undefined]);
  const half = Math.floor(model.length / 2);
  const start = table.upTo(half);
  expect([start.find(half + 1), start.last]).toEqual([undefined, half]);
  expect(start.bytes).toBe(start.blocks.reduce((sum, block) => sum + block.bytes.length, 0));
  start.add(half + 1, 5, 'next');
  for (let revision = 1; revision <= half; revision++)
    assert.equal(start.find(revision)?.time, (model[revision] as Known).time);
  expect(start.find(half + 1)).toMatchObject({ time: 5, user: 'next' });
});

it.each([4, 5])('RevisionTimesTable.stampsAround includes every entry with the requested time (seed %i)', (seed) => {
  const { table, model } = filled(seed);
  const times = model.map((known) => known?.time ?? 0);
  expect(table.oldest).toBe(Math.min(...times.filter((time) => time > 0)));
  for (let first = 1; first < times.length; first += 53) {
    const time = times[first] ?? 0;
    if (time > 0 && time !== times[first - 1])
      expect(table.stampsAround(time)).toContainEqual({ first, timeMs: time * 1000 });
  }
});

it('RevisionTimesTable uses about two bytes per distinct second', () => {
  const table = new RevisionTimesTable();
  for (let i = 1; i <= 100_000; i++) table.add(i, 1_700_000_000 + i, 'root');
  expect(table.bytes).toBeLessThan(202_000);
  for (let i = 1; i <= 100_000; i++) table.add(100_000 + i, 1_700_100_000, 'root');
  expect(table.bytes).toBeLessThan(202_010);
});

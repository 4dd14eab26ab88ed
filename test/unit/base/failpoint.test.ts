import { afterEach, expect, it } from 'vitest';
import {
  failpoint,
  awaitFailpoint,
  areFailpointsEnabled,
  failpointWithCallback,
  setFailpoints,
} from '../../../src/base/failpoint.ts';
import { InvariantError, invariant, mustExist } from '../../../src/base/invariant.ts';

afterEach(() => setFailpoints(undefined));

it('a point is passed at once while nobody controls them', async () => {
  const passed: unknown[] = [];
  failpointWithCallback('a', (value) => passed.push(value));
  expect([areFailpointsEnabled(), failpoint('a'), passed, await awaitFailpoint('a')]).toEqual([
    false,
    undefined,
    [undefined],
    undefined,
  ]);
});

it('a point is the controller’s to pass', async () => {
  setFailpoints({ hit: (name) => `hit ${name}`, pass: (name, next) => setImmediate(next, `passed ${name}`) });
  const passed: unknown[] = [];
  failpointWithCallback('a', (value) => passed.push(value));
  expect([areFailpointsEnabled(), failpoint('a'), passed]).toEqual([true, 'hit a', []]);
  expect([await awaitFailpoint('b'), passed]).toEqual(['passed b', ['passed a']]);
});

it('what does not hold ends with the values that show it', () => {
  invariant(true, 'all is well');
  expect([mustExist(0, 'there'), mustExist('', 'there'), mustExist(false, 'there')]).toEqual([0, '', false]);
  for (const nothing of [undefined, null]) expect(() => mustExist(nothing, 'it is there')).toThrow(InvariantError);
  expect(() => invariant(false, 'a is b', { a: 1 })).toThrow(
    expect.objectContaining({ message: 'invariant broken: a is b', code: 'invariant', values: { a: 1 } }),
  );
  expect(() => invariant(false, 'a is b')).toThrow(expect.objectContaining({ values: {} }));
});

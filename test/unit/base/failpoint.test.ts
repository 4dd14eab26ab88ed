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

it('a failpoint does nothing while no controller is installed', async () => {
  const passed: unknown[] = [];
  failpointWithCallback('a', (value) => passed.push(value));
  expect([areFailpointsEnabled(), failpoint('a'), passed, await awaitFailpoint('a')]).toEqual([
    false,
    undefined,
    [undefined],
    undefined,
  ]);
});

it('a failpoint delegates to the installed controller', async () => {
  setFailpoints({ hit: (name) => `hit ${name}`, pass: (name, next) => setImmediate(next, `passed ${name}`) });
  const passed: unknown[] = [];
  failpointWithCallback('a', (value) => passed.push(value));
  expect([areFailpointsEnabled(), failpoint('a'), passed]).toEqual([true, 'hit a', []]);
  expect([await awaitFailpoint('b'), passed]).toEqual(['passed b', ['passed a']]);
});

it('invariant and mustExist throw when violated, with the given values attached', () => {
  invariant(true, 'all is well');
  expect([mustExist(0, 'there'), mustExist('', 'there'), mustExist(false, 'there')]).toEqual([0, '', false]);
  for (const nothing of [undefined, null]) expect(() => mustExist(nothing, 'it is there')).toThrow(InvariantError);
  expect(() => invariant(false, 'a is b', { a: 1 })).toThrow(
    expect.objectContaining({ message: 'invariant broken: a is b', code: 'invariant', values: { a: 1 } }),
  );
  expect(() => invariant(false, 'a is b')).toThrow(expect.objectContaining({ values: {} }));
});

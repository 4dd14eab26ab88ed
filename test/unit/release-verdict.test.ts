// Tests which differences from the previous release `test/release/accepted.yaml` can mark as accepted.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { checkEntries, judgeDifferences } from '../release/verdict.mjs';

const common = { reason: 'a corrected result', release: '881dc391' };
const figure = { ...common, part: 'loads', name: 'member-pause p99Ms', ceiling: 7000 };
const testCase = { ...common, part: 'tests', name: 'tests: a.test.ts > unlocks', error: 'expected 1' };

it.each([
  ['a figure at its ceiling', true, figure, { name: figure.name, value: 7000 }],
  ['a figure above its ceiling', false, figure, { name: figure.name, value: 7001 }],
  ['a test that fails as described', true, testCase, { name: testCase.name, error: 'AssertionError: expected 1' }],
  ['a test that fails in another way', false, testCase, { name: testCase.name, error: 'timed out' }],
  ['a test with a longer name', false, testCase, { name: `${testCase.name} twice`, error: 'expected 1' }],
])('%s is accepted: %s', (_, isAccepted, entry, difference) => {
  expect(judgeDifferences([entry], [difference])).toMatchObject({
    accepted: isAccepted ? [difference] : [],
    rejected: isAccepted ? [] : [difference],
  });
});

it('reports an entry that matches no difference', () => {
  expect(judgeDifferences([figure], []).unused).toEqual([figure]);
});

it.each([
  ['ceiling', { ...figure, ceiling: undefined }],
  ['error', { ...testCase, error: undefined }],
  ['reason', { ...figure, reason: '' }],
])('rejects an entry without its %s', (field, entry) => {
  expect(() => checkEntries([entry])).toThrow(field);
});

it('accepts the entries of accepted.yaml', () => {
  const entries = parse(readFileSync(new URL('../release/accepted.yaml', import.meta.url), 'utf8'));
  expect(() => checkEntries(entries)).not.toThrow();
});

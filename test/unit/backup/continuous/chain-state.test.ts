import { expect, it } from 'vitest';
import { formatChainState, parseChainState } from '../../../../src/backup/continuous/chain-state.ts';

it('a chain state keeps the stored names and order of its fields', () => {
  const stored =
    '{"format":1,"host":"h","revision":7,"tail":["0a0b0c0d"],"clusterId":"c","timeMs":5,"idle":3,"access":-2,"bases":["b"]}';
  const state = parseChainState(Buffer.from(stored), 'x');
  expect(state).toMatchObject({ nonRevisionEntries: 3, authRevision: -2 });
  expect(formatChainState(state)).toBe(stored);
});

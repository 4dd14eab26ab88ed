// How many voters may fail before and after a change of members.
import { expect, it } from 'vitest';
import type { MemberHealth } from '../../../src/client/health/presence.ts';
import type { QuorumParticipant } from '../../../src/client/health/fault-tolerance.ts';
import { peersMissingFromSuccessor, computeFaultToleranceChange } from '../../../src/ops/fault-tolerance-change.ts';

/** `+` takes part, `-` does not, `?`: nobody can tell; `l` is a learner. */
const members = (text: string): QuorumParticipant[] =>
  [...text].map((c) => ({ learner: c === 'l', takesPart: c === '?' ? undefined : c === '+' || c === 'l' }));

it.each([
  [
    'a voter more',
    '+',
    '+-',
    '0 of 1 voters may fail now, nothing can be written afterwards: too few of 2 voters take part',
    true,
  ],
  ['a voter more, beside a learner', '+l', '+l-', 'nothing can be written', true],
  ['a voter more', '++', '++-', '0 of 2 voters may fail now, 0 of 3 afterwards', false],
  ['a voter more', '+++', '+++-', '1 of 3 voters may fail now, 0 of 4 afterwards', true],
  ['a voter more', '+++++', '+++++-', '2 of 5 voters may fail now, 1 of 6 afterwards', true],
  [
    'a voter more, one is away',
    '++-',
    '++--',
    'nothing can be written afterwards: too few of 4 voters take part',
    true,
  ],
  ['the dead one goes', '++-', '++', '0 of 3 voters may fail now, 0 of 2 afterwards', false],
  ['one that serves goes', '+++', '++', '1 of 3 voters may fail now, 0 of 2 afterwards', true],
  ['the wrong one goes', '++-', '+-', 'nothing can be written afterwards: too few of 2 voters take part', true],
  ['a learner gets its vote', '++l', '+++', '0 of 2 voters may fail now, 1 of 3 afterwards', false],
  [
    'a second voter',
    '+l',
    '++',
    '0 of 1 voters may fail now, 0 of 2 afterwards, and both are then needed for writes',
    true,
  ],
  [
    'two cannot be asked, of which one must take part',
    '+??',
    '+??-',
    '0 of 3 voters may fail now, nothing can be written afterwards',
    true,
  ],
  ['one that refuses this client is replaced', '+?-', '+-+', '0 of 3 voters may fail now, 0 of 3 afterwards', false],
  ['a stranger to the cluster', '+++', '+++', '1 of 3 voters may fail now, 1 of 3 afterwards', false],
])('%s: %s → %s', (_, before, after, text, isWorse) => {
  const change = computeFaultToleranceChange(members(before), members(after));
  expect(change.text).toContain(text);
  expect(change.isWorse).toBe(isWorse);
});

it.each([
  ['none', 4, [], []],
  ['only the old one', 4, [1], []],
  ['the others', 4, [2, 3], [2, 3]],
  ['one of two others', 4, [3], [3]],
  ['one of four others, which costs nothing', 6, [5], []],
  ['two of four others', 6, [4, 5], [4, 5]],
])('a new member that is connected with all but %s', (_, size, apart, missed) => {
  const apartFrom = (id: number): bigint[] => (id === size ? apart : apart.includes(id) ? [size] : []).map(BigInt);
  const present = Array.from({ length: size }, (_, i) => {
    return { id: BigInt(i + 1), learner: i + 1 === size, takesPart: true, apartFrom: apartFrom(i + 1) };
  }) as unknown as MemberHealth[];
  const found = peersMissingFromSuccessor(present[size - 1] as MemberHealth, 1n, present);
  expect(found.map((m) => Number(m.id))).toEqual(missed);
  // An old member without these connections was no better.
  const alike = present.map((m) => (m.id === 1n ? { ...m, apartFrom: apart.filter((id) => id !== 1).map(BigInt) } : m));
  expect(peersMissingFromSuccessor(present[size - 1] as MemberHealth, 1n, alike)).toEqual([]);
});

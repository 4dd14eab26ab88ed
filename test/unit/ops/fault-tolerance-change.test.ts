// Tests the calculation of how many voters may fail before and after a membership change.
import { expect, it } from 'vitest';
import type { MemberHealth } from '../../../src/client/health/presence.ts';
import type { QuorumParticipant } from '../../../src/client/health/fault-tolerance.ts';
import { peersMissingFromSuccessor } from '../../../src/ops/fault-tolerance-change.ts';
import { computeFaultToleranceChange } from '../../../src/client/health/membership-checks.ts';

/** One character per member: `+` is an active voter, `-` an inactive one, `?` one of unknown state, `l` a learner. */
const members = (text: string): QuorumParticipant[] =>
  [...text].map((c) => ({ learner: c === 'l', takesPart: c === '?' ? undefined : c === '+' || c === 'l' }));

it.each([
  [
    'adding a voter',
    '+',
    '+-',
    '0 of 1 voters may fail now, nothing can be written afterwards: no quorum among 2 voters',
    true,
  ],
  ['adding a voter beside a learner', '+l', '+l-', 'nothing can be written', true],
  ['adding a voter', '++', '++-', '0 of 2 voters may fail now, 0 of 3 afterwards', false],
  ['adding a voter', '+++', '+++-', '1 of 3 voters may fail now, 0 of 4 afterwards', true],
  ['adding a voter', '+++++', '+++++-', '2 of 5 voters may fail now, 1 of 6 afterwards', true],
  [
    'adding a voter while one is down',
    '++-',
    '++--',
    'nothing can be written afterwards: no quorum among 4 voters',
    true,
  ],
  ['removing the failed voter', '++-', '++', '0 of 3 voters may fail now, 0 of 2 afterwards', false],
  ['removing a healthy voter', '+++', '++', '1 of 3 voters may fail now, 0 of 2 afterwards', true],
  [
    'removing a healthy voter while one is down',
    '++-',
    '+-',
    'nothing can be written afterwards: no quorum among 2 voters',
    true,
  ],
  ['promoting a learner', '++l', '+++', '0 of 2 voters may fail now, 1 of 3 afterwards', false],
  [
    'promoting a second voter',
    '+l',
    '++',
    '0 of 1 voters may fail now, 0 of 2 afterwards, and both are then needed for writes',
    true,
  ],
  [
    'adding a voter while two have unknown health',
    '+??',
    '+??-',
    '0 of 3 voters may fail now, nothing can be written afterwards',
    true,
  ],
  ['replacing a voter of unknown health', '+?-', '+-+', '0 of 3 voters may fail now, 0 of 3 afterwards', false],
  ['an unchanged member list', '+++', '+++', '1 of 3 voters may fail now, 1 of 3 afterwards', false],
])('computeFaultToleranceChange reports the effect of %s (%s → %s)', (_, before, after, text, isWorse) => {
  const change = computeFaultToleranceChange(members(before), members(after));
  expect(change.text).toContain(text);
  expect(change.isWorse).toBe(isWorse);
});

it.each([
  ['reports nothing for a fully connected new member', 4, [], []],
  ['ignores a missing link to the replaced member', 4, [1], []],
  ['reports both peers if neither is connected', 4, [2, 3], [2, 3]],
  ['reports one disconnected peer out of two', 4, [3], [3]],
  ['tolerates one disconnected peer out of four', 6, [5], []],
  ['reports two disconnected peers out of four', 6, [4, 5], [4, 5]],
])('peersMissingFromSuccessor %s', (_, size, apart, missed) => {
  const apartFrom = (id: number): bigint[] => (id === size ? apart : apart.includes(id) ? [size] : []).map(BigInt);
  const present = Array.from({ length: size }, (_, i) => {
    return { id: BigInt(i + 1), learner: i + 1 === size, takesPart: true, apartFrom: apartFrom(i + 1) };
  }) as unknown as MemberHealth[];
  const found = peersMissingFromSuccessor(present[size - 1] as MemberHealth, 1n, present);
  expect(found.map((m) => Number(m.id))).toEqual(missed);
  // Missing connections are not reported if the member being replaced also lacked them.
  const alike = present.map((m) => (m.id === 1n ? { ...m, apartFrom: apart.filter((id) => id !== 1).map(BigInt) } : m));
  expect(peersMissingFromSuccessor(present[size - 1] as MemberHealth, 1n, alike)).toEqual([]);
});

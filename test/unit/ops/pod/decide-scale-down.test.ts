import { describe, expect, it } from 'vitest';
import { decideScaleDown } from '../../../../src/ops/pod/decide-scale-down.ts';
import { empty, list, running, serving, silent, used } from './reports.ts';

describe('decideScaleDown to one pod', () => {
  it.each([
    ['pass', 'there are no pods', []],
    ['pass', 'the only pod is down', [silent(0)]],
    ['pass', 'the leaving pods are empty', [empty(0), empty(1)]],
    ['pass', 'the members are already removed', [serving(0, list([0])), used(1)]],
    ['pass', 'the other member runs elsewhere', [serving(0, list([0, 1], { 1: { ordinal: undefined } }))]],
    ['remove', 'all members serve', [serving(0), serving(1), serving(2)]],
    ['wait', 'the remaining pod is down', [serving(1), serving(2)]],
    ['wait', 'the remaining pod is not a member', [empty(0), serving(1, list([1]))]],
    ['wait', 'a leaving pod does not answer and there is no quorum', [silent(2)]],
    ['wait', 'a member without a quorum lists leaving voters', [running(0)]],
    ['wait', 'two clusters serve', [serving(0, list([0])), serving(1, { ...list([1]), clusterId: 1n })]],
  ])('decides to %s if %s', (action, _, pods) => {
    expect(decideScaleDown(1, pods).action).toBe(action);
  });

  it.each([1, 2])('first removes the member of pod %i if it is down', (ordinal) => {
    expect(decideScaleDown(1, [serving(0), serving(3 - ordinal)])).toMatchObject({ member: { ordinal } });
  });
});

import { expect, test } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { applyChangeToConfig, applySimpleConfChange } from '../../../../src/raft/confchange/changer.ts';
import {
  configToConfState,
  validateMembershipConfig,
  isJointConfig,
  type MembershipConfig,
} from '../../../../src/raft/confchange/config.ts';
import { configFromConfState } from '../../../../src/raft/confchange/restore.ts';
import { equalConfState } from '../../../support/conf-state.ts';
import type { ConfChangeV2, ConfState } from '../../../../src/raft/types.ts';
import { confStateWith, voters } from '../support.ts';
import { mentioning } from '../../../support/error-reason.ts';

const [add, remove, update, learner] = [0, 1, 2, 3];
const [auto, implicit, explicit] = [0, 1, 2];

function config(state: ConfState): MembershipConfig {
  const { config } = configFromConfState(state);
  if (config === undefined) throw new TypeError('a bad configuration');
  return config;
}

function change(transition: number, ...changes: [number, number][]): ConfChangeV2 {
  return {
    transition,
    changes: changes.map(([type, id]) => ({ type, nodeId: BigInt(id) })),
    context: new Uint8Array(0),
  };
}

function result(state: ConfState, c: ConfChangeV2): ConfState | string {
  const changed = applyChangeToConfig(config(state), c);
  return changed.config === undefined ? changed.reason : configToConfState(changed.config);
}

test.each<[string, ConfState, ConfChangeV2, Partial<ConfState>]>([
  ['adds a voter', voters(1), change(auto, [add, 2]), { voters: [1n, 2n] }],
  ['ignores adding an existing voter', voters(1, 2), change(auto, [add, 2]), { voters: [1n, 2n] }],
  ['adds a learner', voters(1), change(auto, [learner, 2]), { voters: [1n], learners: [2n] }],
  ['promotes a learner', confStateWith({ voters: [1n], learners: [2n] }), change(auto, [add, 2]), { voters: [1n, 2n] }],
  ['demotes a voter', voters(1, 2), change(auto, [learner, 2]), { voters: [1n], learners: [2n] }],
  ['removes a voter', voters(1, 2), change(auto, [remove, 2]), { voters: [1n] }],
  ['removes a learner', confStateWith({ voters: [1n], learners: [2n] }), change(auto, [remove, 2]), { voters: [1n] }],
  ['ignores removing an unknown member', voters(1), change(auto, [remove, 9]), { voters: [1n] }],
  ['keeps the configuration on a member update', voters(1), change(auto, [update, 1]), { voters: [1n] }],
  ['ignores a refused change', voters(1), change(auto, [add, 0]), { voters: [1n] }],
  [
    'ignores a refused change while joint',
    confStateWith({ voters: [1n], votersOutgoing: [2n] }),
    change(auto, [add, 0]),
    { voters: [1n], votersOutgoing: [2n] },
  ],
  ['adds the first member', voters(), change(auto, [add, 1]), { voters: [1n] }],
  [
    'enters a joint configuration for several changes',
    voters(1),
    change(auto, [add, 2], [add, 3]),
    { voters: [1n, 2n, 3n], votersOutgoing: [1n], autoLeave: true },
  ],
  [
    'enters a joint configuration with autoLeave for an implicit transition',
    voters(1, 2),
    change(implicit, [remove, 2]),
    { voters: [1n], votersOutgoing: [1n, 2n], autoLeave: true },
  ],
  [
    'enters a joint configuration without autoLeave for an explicit transition',
    voters(1),
    change(explicit, [add, 2]),
    { voters: [1n, 2n], votersOutgoing: [1n] },
  ],
  [
    'replaces a voter through a joint configuration',
    voters(1, 2),
    change(auto, [add, 3], [remove, 1]),
    { voters: [2n, 3n], votersOutgoing: [1n, 2n], autoLeave: true },
  ],
  [
    'stages a demoted voter in learnersNext',
    voters(1, 2),
    change(explicit, [learner, 2]),
    { voters: [1n], votersOutgoing: [1n, 2n], learnersNext: [2n] },
  ],
  [
    'stages a voter that is removed and added as a learner in learnersNext',
    voters(1, 2),
    change(auto, [remove, 2], [learner, 2]),
    { voters: [1n], votersOutgoing: [1n, 2n], learnersNext: [2n], autoLeave: true },
  ],
  [
    'keeps a voter that is demoted and added again',
    voters(1, 2),
    change(auto, [learner, 2], [add, 2]),
    { voters: [1n, 2n], votersOutgoing: [1n, 2n], autoLeave: true },
  ],
  [
    'drops a voter that is demoted and then removed',
    voters(1, 2),
    change(explicit, [learner, 2], [remove, 2]),
    { voters: [1n], votersOutgoing: [1n, 2n] },
  ],
  [
    'clears autoLeave when leaving a joint configuration',
    confStateWith({ voters: [1n], votersOutgoing: [1n, 2n], autoLeave: true }),
    change(auto),
    { voters: [1n] },
  ],
  [
    'turns learnersNext into learners when leaving a joint configuration',
    confStateWith({ voters: [1n], votersOutgoing: [1n, 2n], learnersNext: [2n], learners: [3n] }),
    change(auto),
    { voters: [1n], learners: [2n, 3n] },
  ],
])('applyChangeToConfig %s', (_name, state, c, expected) => {
  expect(result(state, c)).toEqual(confStateWith(expected));
});

test.each<[string, ConfState, ConfChangeV2]>([
  ['noVoterLeft', voters(1), change(auto, [remove, 1])],
  ['noVoterLeft', voters(1), change(auto, [learner, 1])],
  ['noVoterLeft', voters(), change(auto, [learner, 1])],
  ['notJoint', voters(1), change(auto)],
  ['alreadyJoint', confStateWith({ voters: [1n], votersOutgoing: [1n] }), change(explicit, [add, 2])],
  ['alreadyJoint', confStateWith({ voters: [1n], votersOutgoing: [1n] }), change(explicit)],
  ['simpleChangeWhileJoint', confStateWith({ voters: [1n], votersOutgoing: [1n] }), change(auto, [add, 2])],
  ['jointWithoutVoters', voters(), change(auto, [add, 1], [add, 2])],
  ['unknownChangeType', voters(1), change(auto, [7, 1])],
])('applyChangeToConfig rejects an invalid change with reason %s', (reason, state, c) => {
  expect(result(state, c)).toBe(reason);
});

test('applyChangeToConfig rejects a change that leaves an invalid configuration invalid', () => {
  const voterAndLearner = { ...config(voters(1, 2)), learners: new Set([2n]) };
  expect(applyChangeToConfig(voterAndLearner, change(auto, [add, 3]))).toMatchObject({
    config: undefined,
    reason: 'invalidMembershipConfig',
  });
});

test('applyChangeToConfig names an unknown change type in its error', () => {
  expect(applyChangeToConfig(config(voters(1)), change(auto, [7, 1])).refused).toEqual(mentioning(7));
});

test.each<[string, [number, number][], ConfState | undefined]>([
  ['accepts adding one voter', [[add, 3]], voters(1, 2, 3)],
  [
    'rejects adding two voters',
    [
      [add, 3],
      [add, 4],
    ],
    undefined,
  ],
  [
    'rejects replacing a voter',
    [
      [add, 3],
      [remove, 2],
    ],
    undefined,
  ],
  [
    'accepts adding and removing the same voter',
    [
      [add, 3],
      [remove, 3],
    ],
    voters(1, 2),
  ],
  [
    'accepts adding two learners',
    [
      [learner, 3],
      [learner, 4],
    ],
    confStateWith({ voters: [1n, 2n], learners: [3n, 4n] }),
  ],
])('applySimpleConfChange %s', (_, changes, expected) => {
  const changed = applySimpleConfChange(config(voters(1, 2)), change(auto, ...changes).changes);
  expect(changed.config && configToConfState(changed.config)).toEqual(expected);
  expect(changed.refused === undefined ? undefined : changed.reason).toBe(
    expected === undefined ? 'multipleVotersChanged' : undefined,
  );
});

test.each<[string, Partial<ConfState>]>([
  ['a learner that is also a voter', { voters: [1n], learners: [1n] }],
  ['a learner that is also an outgoing voter', { voters: [1n], votersOutgoing: [2n], learners: [2n] }],
  ['a learnersNext member that is not an outgoing voter', { voters: [1n], votersOutgoing: [1n], learnersNext: [2n] }],
  ['a learnersNext member that is an incoming voter', { voters: [1n, 2n], votersOutgoing: [2n], learnersNext: [2n] }],
  ['autoLeave outside a joint configuration', { voters: [1n], autoLeave: true }],
  ['learners without voters', { learners: [1n] }],
  ['outgoing voters without incoming voters', { votersOutgoing: [1n] }],
])('configFromConfState rejects %s', (_name, state) => {
  expect(configFromConfState(confStateWith(state)).config).toBeUndefined();
});

/** Returns whether every majority of `a` overlaps every majority of `b`. */
function alwaysMeet(a: ReadonlySet<bigint>, b: ReadonlySet<bigint>): boolean {
  const need = (n: number): number => Math.floor(n / 2) + 1;
  const common = [...a].filter((id) => b.has(id)).length;
  // `inA` and `inB` are the fewest common voters that a majority of `a` and of `b` must include.
  const inA = Math.max(0, need(a.size) - (a.size - common));
  const inB = Math.max(0, need(b.size) - (b.size - common));
  return inA + inB > common;
}

test('random changes keep configurations valid and restorable, with overlapping quorums', () => {
  const random = new SeededRandom(11);
  for (let round = 0; round < 200; round++) {
    let current = config(voters(1, 2, 3));
    for (let step = 0; step < 60; step++) {
      const changes = Array.from({ length: random.u32() % 4 }, (): [number, number] => [
        random.u32() % 4,
        1 + (random.u32() % 7),
      ]);
      const { config: next } = applyChangeToConfig(current, change(random.u32() % 3, ...changes));
      if (next === undefined) continue;
      expect(validateMembershipConfig(next)).toBeUndefined();
      const state = configToConfState(next);
      const { config: again } = configFromConfState(state);
      expect(again !== undefined && equalConfState(configToConfState(again), state)).toBe(true);
      // A joint quorum includes a majority of each half, so an overlap between any two halves is enough.
      const halves = (c: MembershipConfig) => (isJointConfig(c) ? [c.voters, c.votersOutgoing] : [c.voters]);
      expect(halves(current).some((a) => halves(next).some((b) => alwaysMeet(a, b)))).toBe(true);
      current = next;
    }
  }
});

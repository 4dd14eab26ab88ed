// Tests that membership changes are rejected if members are down and the change would leave no quorum.
import { expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MembershipChanger, type MembershipChangerOptions } from '../../../../src/server/consensus/member-changes.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';

const minute = 60_000;

/**
 * Sets up member 1 in a cluster of `voters` members. It has been connected to the next `up - 1` members for a minute.
 * `unstarted` members have no name.
 */
function bench(
  voters: number,
  up: number,
  connectedAt: (id: bigint) => number = () => 0,
  unstarted: readonly bigint[] = [],
  learners: readonly bigint[] = [],
): { changes: MembershipChanger; proposed: () => number } {
  const ids = [...Array.from({ length: voters }, (_, i) => BigInt(i + 1)), ...learners];
  const members: ClusterMember[] = ids.map((id) => ({
    id,
    name: unstarted.includes(id) ? '' : `m${id}`,
    peerUrls: [`http://m${id}:2380`],
    clientUrls: [],
    isLearner: learners.includes(id),
  }));
  let proposed = 0;
  const changes = new MembershipChanger({
    config: { strictReconfigCheck: true },
    memberId: 1n,
    cluster: { members: () => members, member: (id: bigint) => members.find((m) => m.id === id) },
    transport: { activeSince: (id: bigint) => (id <= BigInt(up) ? connectedAt(id) : undefined) },
    clock: { mono: () => minute, wall: () => minute },
    log: silentLog,
    timeoutMs: 1000,
    ids: { nextLow: () => 1, id: () => 1n },
    proposals: { wait: () => proposed++ },
    leadership: { wait: () => undefined },
  } as unknown as MembershipChangerOptions);
  return { changes, proposed: () => proposed };
}

/** Tries to remove a member. Returns the error, or undefined if the removal was proposed. */
function removal(voters: number, up: number, id: bigint): Status | undefined {
  const { changes, proposed } = bench(voters, up);
  let refused: Status | undefined;
  changes.remove(id, (error) => (refused = error));
  expect(proposed()).toBe(refused === undefined ? 1 : 0);
  return refused;
}
function addition(voters: number, up: number, isLearner = false): Status | undefined {
  const { changes, proposed } = bench(voters, up);
  let refused: Status | undefined;
  changes.add(['http://new:2380'], isLearner, (error) => (refused = error));
  expect(proposed()).toBe(refused === undefined ? 1 : 0);
  return refused;
}

it.each([
  // Columns: voters, members that are up, the member to remove, and whether the removal is allowed.
  [3, 3, 2n, true],
  [3, 2, 2n, false],
  [3, 2, 1n, false],
  [3, 2, 3n, true],
  [5, 5, 2n, true],
  [5, 4, 2n, true],
  [5, 3, 2n, false],
  [5, 3, 5n, true],
  [4, 3, 2n, true],
  [4, 2, 2n, false],
])(
  'MembershipChanger protects quorum with %d voters, %d up, on removing %s (allowed: %s)',
  (voters, up, id, allowed) => {
    expect(removal(voters, up, id)).toEqual(allowed ? undefined : errors.unhealthy);
  },
);

it.each([
  [1, 1, true],
  [2, 2, true],
  [3, 3, true],
  [3, 2, false],
  [5, 4, true],
  [5, 3, false],
])(
  'MembershipChanger protects quorum with %d voters, %d up, on adding a voter (allowed: %s)',
  (voters, up, allowed) => {
    expect(addition(voters, up)).toEqual(allowed ? undefined : errors.unhealthy);
  },
);

it('MembershipChanger counts a peer as healthy once it has been connected for 5 seconds', () => {
  for (const [since, allowed] of [
    [minute - 5000, true],
    [minute - 4999, false],
  ] as const) {
    const { changes } = bench(3, 3, (id) => (id === 3n ? since : 0));
    let refused: Status | undefined;
    changes.remove(2n, (error) => (refused = error));
    expect(refused).toEqual(allowed ? undefined : errors.unhealthy);
  }
});

it('MembershipChanger proposes at once if there is a leader, and fails a change that raft drops', () => {
  for (const result of ['ok', 'dropped'] as const) {
    const calls: string[] = [];
    const changes = new MembershipChanger({
      config: { strictReconfigCheck: false },
      ids: { nextLow: () => 7, id: () => 7n },
      proposals: {
        wait: () => calls.push('wait'),
        has: () => true,
        abandon: (low: number) => calls.push(`abandon ${low}`),
      },
      leadership: { wait: (_ms: number, done: (lead: bigint) => void) => done(2n) },
      raft: { proposeConfChange: () => (calls.push('propose'), result) },
      wake: () => calls.push('wake'),
    } as unknown as MembershipChangerOptions);
    changes.remove(3n, () => undefined);
    expect(calls).toEqual(['wait', 'propose', ...(result === 'ok' ? [] : ['abandon 7']), 'wake']);
  }
});

it('MembershipChanger rejects a removal that would leave too few started members', () => {
  const { changes, proposed } = bench(3, 3, undefined, [2n, 3n]);
  const refused: (Status | undefined)[] = [];
  for (const id of [1n, 3n]) changes.remove(id, (error) => refused.push(error));
  expect([refused, proposed()]).toEqual([
    [errors.memberNotEnoughStartedUnknown, errors.memberNotEnoughStartedUnknown],
    0,
  ]);
});

it('MembershipChanger allows removing a learner even while a voter is down', () => {
  const { changes, proposed } = bench(2, 1, undefined, [], [3n]);
  changes.remove(3n, () => expect.unreachable());
  expect(proposed()).toBe(1);
  let refused: Status | undefined;
  changes.remove(1n, (error) => (refused = error));
  expect([refused, proposed()]).toEqual([errors.unhealthy, 1]);
});

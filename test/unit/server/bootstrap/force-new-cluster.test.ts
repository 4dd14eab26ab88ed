// Tests the entries that `--force-new-cluster` appends to remove all other members, including those of unapplied
// changes.
import { describe, expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { type ConfChange, ConfChangeType, type Entry, EntryType, type HardState } from '../../../../src/raft/types.ts';
import { planForceNewCluster } from '../../../../src/server/bootstrap/force-new-cluster.ts';
import { ClusterMembership } from '../../../../src/server/membership/cluster.ts';
import {
  decodeMemberContext,
  encodeMemberContext,
  type ClusterMember,
} from '../../../../src/server/membership/member-json.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const T = ConfChangeType;
const memberOf = (id: bigint, more: Partial<ClusterMember> = {}): ClusterMember => ({
  id,
  name: `m${id}`,
  peerUrls: [`http://h${id}:1`],
  clientUrls: [],
  isLearner: false,
  ...more,
});
const change = (type: number, member: ClusterMember, isPromote = false): Partial<ConfChange> => ({
  type,
  nodeId: member.id,
  context: type === T.ConfChangeRemoveNode ? new Uint8Array(0) : encodeMemberContext({ member, isPromote }),
});

/** Returns the plan for a log that has `changes` at indexes 11, 12, …, of which the first `applied` are applied. */
function sole(
  members: readonly ClusterMember[],
  changes: readonly Partial<ConfChange>[] = [],
  applied = 0,
  state: Partial<HardState> = {},
) {
  const store = new ModelBackend();
  const cluster = new ClusterMembership(store, 1n);
  for (const m of members) cluster.add(m);
  const entries = changes.map((c, i): Entry => ({
    Type: EntryType.EntryConfChange,
    Term: 3,
    Index: 11 + i,
    Data: ConfChangeCodec.encode({ id: 0n, type: 0, nodeId: 0n, context: new Uint8Array(0), ...c }),
  }));
  const { added, hardState } = planForceNewCluster({
    config: { initialAdvertisePeerUrls: ['http://new:2', 'http://new:1'], maxLearners: 1 },
    memberId: 1n,
    backend: { consistentIndex: 10 + applied, get: (b, k) => store.get(b, k), entries: (b) => store.entries(b) },
    entries,
    snapshotIndex: 10,
    snapshotTerm: 2,
    hardState: { term: 3, vote: 5n, commit: 10, ...state },
  });
  const decoded = added.map((e) => ({ ...ConfChangeCodec.decode(e.Data), index: e.Index, term: e.Term }));
  return {
    added: decoded,
    hardState,
    steps: decoded.map((c) => `${c.type === T.ConfChangeRemoveNode ? 'remove' : 'add'} ${c.nodeId}`),
  };
}

describe('planForceNewCluster', () => {
  it('appends a committed removal entry for every other member', () => {
    const { added, hardState, steps } = sole([1n, 2n, 3n].map((id) => memberOf(id)));
    expect(steps).toEqual(['remove 2', 'remove 3']);
    expect(added.map((e) => [e.index, e.term])).toEqual([
      [11, 3],
      [12, 3],
    ]);
    expect(hardState).toEqual({ term: 3, vote: 5n, commit: 12 });
  });

  it('appends nothing for a single-member cluster', () => {
    expect(sole([memberOf(1n)])).toMatchObject({ steps: [], hardState: { term: 3, vote: 5n, commit: 10 } });
  });

  it('promotes the local member if it is a learner', () => {
    const { added, steps } = sole([memberOf(1n, { isLearner: true }), memberOf(2n)]);
    expect(steps).toEqual(['add 1', 'remove 2']);
    expect(decodeMemberContext(added[0]?.context ?? new Uint8Array(0))).toMatchObject({
      isPromote: true,
      member: { id: 1n, isLearner: false },
    });
  });

  it('adds the local member with its advertised peer URLs if it is missing', () => {
    const { added, steps } = sole([memberOf(2n)]);
    expect(steps).toEqual(['add 1', 'remove 2']);
    expect(decodeMemberContext(added[0]?.context ?? new Uint8Array(0))).toMatchObject({
      isPromote: false,
      member: { id: 1n, peerUrls: ['http://new:1', 'http://new:2'] },
    });
  });
});

describe('planForceNewCluster with unapplied ConfChanges', () => {
  const three = [1n, 2n, 3n].map((id) => memberOf(id));
  it.each<[string, readonly ClusterMember[], readonly Partial<ConfChange>[], string[]]>([
    ['add a member', [memberOf(1n)], [change(T.ConfChangeAddNode, memberOf(4n))], ['remove 4']],
    ['remove a member', three, [change(T.ConfChangeRemoveNode, memberOf(3n))], ['remove 2']],
    [
      'exceed the learner limit',
      [memberOf(1n), memberOf(2n, { isLearner: true })],
      [change(T.ConfChangeAddLearnerNode, memberOf(4n, { isLearner: true }))],
      ['remove 2'],
    ],
    ['were already rejected', [memberOf(1n)], [{ ...change(T.ConfChangeAddNode, memberOf(4n)), nodeId: 0n }], []],
    [
      'promote this member',
      [memberOf(1n, { isLearner: true }), memberOf(2n)],
      [change(T.ConfChangeAddNode, memberOf(1n), true)],
      ['remove 2'],
    ],
    [
      // The addition is valid only if the planner takes the preceding URL update into account.
      'update a member’s URL and add another at the old URL',
      [memberOf(1n), memberOf(2n)],
      [
        change(T.ConfChangeUpdateNode, memberOf(2n, { peerUrls: ['http://moved:1'] })),
        change(T.ConfChangeAddNode, memberOf(4n, { peerUrls: ['http://h2:1'] })),
      ],
      ['remove 2', 'remove 4'],
    ],
  ])('accounts for changes that %s', (_, members, changes, steps) => {
    expect(sole(members, changes).steps).toEqual(steps);
  });

  it('considers only changes after the applied index', () => {
    const changes = [change(T.ConfChangeAddNode, memberOf(4n)), change(T.ConfChangeAddNode, memberOf(5n))];
    expect(sole([memberOf(1n)], changes, 1).steps).toEqual(['remove 5']);
    expect(sole([memberOf(1n)], changes, 2).steps).toEqual([]);
  });
});

it('planForceNewCluster clears a vote from a term older than the last entry', () => {
  const entry = [change(T.ConfChangeAddNode, memberOf(4n))];
  expect(sole([memberOf(1n)], entry, 0, { term: 2 }).hardState).toEqual({ term: 3, vote: 0n, commit: 12 });
  expect(sole([memberOf(1n)], [], 0, { term: 1 }).hardState).toEqual({ term: 2, vote: 0n, commit: 10 });
});

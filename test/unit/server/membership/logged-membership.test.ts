// Tests how the membership of an old etcd cluster is replayed from its raft snapshot and log.
import { expect, it } from 'vitest';
import { encodeConfChange, encodeConfChangeV2 } from '../../../../src/raft/confchange/codec.ts';
import { ConfChangeType, emptyConfState, type Entry, EntryType, type MemberId } from '../../../../src/raft/types.ts';
import { type MembershipSources, replayMembership } from '../../../../src/server/membership/logged-membership.ts';
import { type ClusterMember, encodeMemberContext } from '../../../../src/server/membership/member-json.ts';

const [one, two] = [1n, 2n] as [MemberId, MemberId];
const member = (id: MemberId): ClusterMember => ({
  id,
  peerUrls: [`http://m${id}:2380`],
  isLearner: false,
  name: '',
  clientUrls: [],
});
/** The entry at index 10, which adds the second member. */
const addition: Entry = {
  Type: EntryType.EntryConfChange,
  Term: 1,
  Index: 10,
  Data: encodeConfChange({
    id: 0n,
    type: ConfChangeType.ConfChangeAddNode,
    nodeId: two,
    context: encodeMemberContext({ member: member(two), isPromote: false }),
  }),
};
const sources: MembershipSources = {
  snapshot: { members: [member(one)], removed: [], confState: { ...emptyConfState(), voters: [one] } },
  entries: [addition],
  published: new Map(),
  stored: { members: [member(one), member(two)], removed: [], index: 10 },
};

it.each([
  [9, [one]],
  [10, [one, two]],
])('replayMembership applies the entries up to and including index %i', (index, voters) => {
  expect(replayMembership(sources, index)).toMatchObject({ members: voters.map(member), confState: { voters } });
});

const onlyFirst = { ...sources.stored, members: [member(one)] };
it.each<[string, Partial<MembershipSources>, MemberId[]]>([
  ['skips an addition that left no trace', { stored: onlyFirst }, [one]],
  ['applies an addition that the database has not reached', { stored: { ...onlyFirst, index: 9 } }, [one, two]],
  ['applies an addition if the database lists no members', { stored: { ...onlyFirst, members: [] } }, [one, two]],
  ['applies the addition of a member that was removed later', { stored: { ...onlyFirst, removed: [two] } }, [one, two]],
  [
    'applies the addition of a member that has published its name',
    { stored: onlyFirst, published: new Map([[two, { name: 'b', clientUrls: [] }]]) },
    [one, two],
  ],
])('replayMembership %s', (_, more, voters) => {
  expect(replayMembership({ ...sources, ...more }, 10)).toMatchObject({ confState: { voters } });
});

it('replayMembership leaves a joint configuration at an empty change, but not at a rejected one', () => {
  const confState = { ...emptyConfState(), voters: [one, two], votersOutgoing: [one] };
  const snapshot = { members: [member(one), member(two)], removed: [], confState };
  const Data = encodeConfChangeV2({ transition: 0, changes: [], context: new Uint8Array(0) });
  const leave = { Type: EntryType.EntryConfChangeV2, Term: 1, Index: 11, Data };
  const joint = { ...sources, snapshot, entries: [addition, leave] };
  expect(replayMembership(joint, 10)).toMatchObject({ confState });
  expect(replayMembership(joint, 11)).toMatchObject({ confState: { voters: [one, two], votersOutgoing: [] } });
});

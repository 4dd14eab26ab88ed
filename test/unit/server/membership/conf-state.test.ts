// Tests deriving raft's ConfState from the stored members. The result must not depend on their order.
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { ConfState } from '../../../../src/raft/types.ts';
import { ClusterMembership } from '../../../../src/server/membership/cluster.ts';
import {
  confStateOfMembers,
  readStoredMembers,
  unknownIdsInConfState,
  confStateWithoutUnknownIds,
} from '../../../../src/server/membership/conf-state.ts';
import { formatIdAsHex } from '../../../../src/server/membership/ids.ts';
import { formatMemberJson, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const member = (id: bigint, isLearner = false): ClusterMember => ({
  id,
  peerUrls: [`http://h${id}:1`],
  isLearner,
  name: '',
  clientUrls: [],
});
const confState = (init: Partial<ConfState>): ConfState => ({
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
  ...init,
});
// This ID would sort differently as a signed number or as a string.
const high = 2n ** 63n + 1n;

describe('stored members', () => {
  it('exclude a removed member even if an older version wrote it back', () => {
    const backend = new ModelBackend();
    const cluster = new ClusterMembership(backend, 1n);
    for (const id of [2n, 3n]) cluster.add(member(id));
    cluster.remove(3n);
    backend.put('members', utf8Bytes(formatIdAsHex(3n)), utf8Bytes(formatMemberJson(member(3n))));
    expect(readStoredMembers(backend).map((m) => m.id)).toEqual([2n]);
  });

  it('map to the voters and learners of a ConfState, sorted by ID', () => {
    const members = [member(high), member(10n), member(9n), member(8n, true), member(7n, true)];
    expect(confStateOfMembers(members)).toEqual(confState({ voters: [9n, 10n, high], learners: [7n, 8n] }));
    expect(confStateOfMembers([...members].reverse())).toEqual(confStateOfMembers(members));
  });
});

describe('unknown member IDs in a ConfState', () => {
  const joint = confState({
    voters: [high, 1n, 10n],
    learners: [2n, 20n],
    votersOutgoing: [1n, 9n],
    learnersNext: [3n, 30n],
    autoLeave: true,
  });

  it('are found in every role, each once, by ascending id', () => {
    expect(unknownIdsInConfState(joint, new Set([1n, 2n, 3n]))).toEqual([9n, 10n, 20n, 30n, high]);
    expect(unknownIdsInConfState(joint, new Set([1n, 2n, 3n, 9n, 10n, 20n, 30n, high]))).toEqual([]);
  });

  it('are removed from every role, ending a joint configuration with no outgoing voters left', () => {
    const known = new Set([1n, 2n, 3n]);
    expect(confStateWithoutUnknownIds(joint, known)).toEqual({
      voters: [1n],
      learners: [2n],
      votersOutgoing: [1n],
      learnersNext: [3n],
      autoLeave: true,
    });
    expect(confStateWithoutUnknownIds({ ...joint, votersOutgoing: [9n] }, known)).toMatchObject({
      votersOutgoing: [],
      autoLeave: false,
    });
    expect(confStateWithoutUnknownIds({ ...joint, autoLeave: false }, known).autoLeave).toBe(false);
  });
});

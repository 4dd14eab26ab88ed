// Tests detecting whether a member has accepted client writes since it was forced into a new cluster.
import { expect, it } from 'vitest';
import { InternalRaftRequest, PutRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { ConfChangeType, type Entry, EntryType } from '../../../../src/raft/types.ts';
import { findRejoinableMembers } from '../../../../src/server/fencing/raft-log.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';
import { encodeMemberContext } from '../../../../src/server/membership/member-json.ts';

const change = (type: ConfChangeType, nodeId: bigint): Entry => ({
  Type: EntryType.EntryConfChange,
  Term: 1,
  Index: 1,
  Data: ConfChangeCodec.encode({ id: 0n, type, nodeId, context: new Uint8Array(0) }),
});

it('findRejoinableMembers returns force-removed members until the log has a client write', () => {
  const { ConfChangeAddNode, ConfChangeRemoveNode } = ConfChangeType;
  const member: ClusterMember = {
    id: 3n,
    name: 'c',
    peerUrls: ['http://c:2380'],
    clientUrls: ['http://c:2379'],
    isLearner: true,
  };
  const ofMember = ConfChangeCodec.encode({
    id: 0n,
    type: ConfChangeRemoveNode,
    nodeId: 3n,
    context: encodeMemberContext({ member, isPromote: false }),
  });
  const normal = (request: Partial<InternalRaftRequest>): Entry => ({
    ...{ Type: EntryType.EntryNormal, Term: 1, Index: 1 },
    Data: InternalRaftRequest.encode({ ...InternalRaftRequest.create(), ...request }),
  });
  const ofLeader = { ...normal({}), Data: new Uint8Array(0) };
  const published = normal({ ID: 1n, clusterVersionSet: { ver: '3.7.0' } });
  const put = normal({ ID: 1n, put: PutRequest.create() });
  // The removal of member 2 has no peer URLs, like the entries that etcd writes.
  const forced = [
    put,
    change(ConfChangeAddNode, 1n),
    change(ConfChangeRemoveNode, 2n),
    { ...change(ConfChangeRemoveNode, 3n), Data: ofMember },
  ];
  const left = [{ id: 2n, name: '', peerUrls: [], clientUrls: [], isLearner: false }, member];
  expect(findRejoinableMembers(forced)).toEqual(left);
  const ofOldEtcd = { ...ofLeader, Data: Uint8Array.of(0x08, 1, 0x12, 0) };
  expect(findRejoinableMembers([...forced, ofLeader, published, ofOldEtcd, ofLeader])).toEqual(left);
  // These entries are not client writes: a leader revokes and compacts by itself, and AuthStatus only reads.
  const expired = normal({ ID: 1n, leaseRevoke: { ID: 5n } });
  const compacted = normal({ ID: 1n, compaction: { revision: 5, physical: false } });
  const looked = normal({ ID: 1n, authStatus: {} });
  expect(findRejoinableMembers([...forced, ofLeader, expired, compacted, looked])).toEqual(left);
  expect(findRejoinableMembers([...forced, ofLeader, put, ofLeader])).toEqual([]);
  const asked = ConfChangeCodec.encode({ id: 5n, type: ConfChangeRemoveNode, nodeId: 2n, context: new Uint8Array(0) });
  expect(findRejoinableMembers([put, { ...ofLeader, Type: EntryType.EntryConfChange, Data: asked }])).toEqual([]);
  expect(findRejoinableMembers([])).toEqual([]);
});

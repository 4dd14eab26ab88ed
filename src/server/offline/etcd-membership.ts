/** Reads the membership of an etcd member's data from where the version that wrote it keeps the authoritative copy. */
import { InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import { ProtoDecodeError } from '../../api/proto-io.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { emptyConfState, type Entry, EntryType, type MemberId } from '../../raft/types.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { decodeV2Request, isV2Request } from '../apply/v2-request.ts';
import type { PersistedRaftState } from '../bootstrap/inspect-data-dir.ts';
import { confStateOfMembers, readRemovedIds, readStoredMembers } from '../membership/conf-state.ts';
import {
  type MemberAttributes,
  type MemberLists,
  type Membership,
  type MembershipSources,
  replayMembership,
} from '../membership/logged-membership.ts';
import { decodeMember } from '../membership/member-json.ts';
import { decodeV2StoreSnapshot, readV2StoreMembers } from '../membership/v2-snapshot.ts';
import { OfflineToolError } from './errors.ts';
import { readStorageVersion } from './snapshot-status.ts';

export interface EtcdMembership {
  /** At the database's consistent index. */
  readonly applied: Membership;
  /** With the changes that the member has yet to apply, if its database is older than 3.6. */
  readonly latest: Membership;
  /** The members that only the database lists. */
  readonly staleIds: readonly MemberId[];
}

/**
 * From 3.6 on, which a storage version shows, the database is authoritative. Before, the raft snapshot and log are.
 * @param isForeign  whether the database belongs to another cluster, so that the log says nothing about it
 * @throws OfflineToolError, BoltFormatError
 */
export function readEtcdMembership(
  store: StoreContent,
  raft: PersistedRaftState,
  index: number,
  isForeign: boolean,
): EtcdMembership {
  const stored = readMemberLists(store);
  if (isForeign || (stored.members.length > 0 && readStorageVersion(store.entries('meta')) !== '')) {
    const applied = { ...stored, confState: confStateOfMembers(stored.members) };
    return { applied, latest: applied, staleIds: [] };
  }
  const { snapshot, wal } = raft;
  const sources: MembershipSources = {
    snapshot: snapshot && {
      ...readV2StoreMembers(decodeV2StoreSnapshot(snapshot.data)),
      confState: snapshot.metadata?.confState ?? emptyConfState(),
    },
    entries: wal.entries,
    published: new Map(wal.entries.flatMap(readPublication)),
    stored: { ...stored, index },
  };
  const replayTo = (last: number): Membership => {
    const membership = replayMembership(sources, last);
    if (typeof membership === 'string') throw new OfflineToolError(membership);
    return membership;
  };
  const applied = replayTo(index);
  const latest = replayTo(wal.lastIndex);
  const current = new Set([...applied.members, ...latest.members].map((m) => m.id));
  return { applied, latest, staleIds: stored.members.map((m) => m.id).filter((id) => !current.has(id)) };
}

/** @throws BoltFormatError  for malformed entries, since the format has no checksums */
function readMemberLists(store: StoreContent): MemberLists {
  try {
    return { members: readStoredMembers(store), removed: readRemovedIds(store) };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new BoltFormatError({ path: store.path, what: `bucket members: ${error.message}` });
  }
}

/** The attributes that a member publishes with this entry, through either API; none for other entries. */
function readPublication({ Type, Data }: Entry): [MemberId, MemberAttributes][] {
  if (Type !== EntryType.EntryNormal) return [];
  try {
    if (!isV2Request(Data)) {
      const { memberID, memberAttributes } = InternalRaftRequest.decode(Data).clusterMemberAttrSet ?? {};
      return memberID === undefined || memberAttributes === undefined ? [] : [[memberID, memberAttributes]];
    }
    const { kind, path, value } = decodeV2Request(Data);
    const id = kind === 'internal' ? /members\/(\w+)/.exec(path)?.[1] : undefined;
    if (id === undefined) return [];
    const { name, clientUrls } = decodeMember(utf8Bytes(value));
    return [[BigInt(`0x${id}`), { name, clientUrls }]];
  } catch (error) {
    if (error instanceof ProtoDecodeError || error instanceof SyntaxError) return [];
    throw error;
  }
}

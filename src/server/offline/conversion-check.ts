/**
 * The check that precedes every conversion of an etcd member's data, by `migrate-from-etcd` or at a start. It refuses
 * data on which the converted member could not run, and names what is left behind. Nothing here writes.
 */
import { Role, User } from '../../api/gen/authpb.ts';
import { AlarmMember, InternalRaftRequest, Metadata } from '../../api/gen/etcdserverpb.ts';
import { ProtoDecodeError } from '../../api/proto-io.ts';
import { utf8Text } from '../../base/bytes.ts';
import { type Entry, EntryType, type MemberId } from '../../raft/types.ts';
import type { BucketName } from '../../store/backend.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { decodeV2Request, isV2Entry } from '../apply/v2-request.ts';
import { isValidPermissionRange } from '../auth/permissions.ts';
import { findWalMismatch, isOfAnotherCluster, termAtIndex } from '../bootstrap/choose-database.ts';
import { type PersistedRaftState, readDatabasePosition, readKnownMemberIds } from '../bootstrap/inspect-data-dir.ts';
import { readClusterVersion } from '../membership/conf-state.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { Membership } from '../membership/logged-membership.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import { checkJoinableClusterVersion } from '../membership/remote-cluster.ts';
import { decodeV2StoreSnapshot } from '../membership/v2-snapshot.ts';
import { OfflineToolError, toOfflineToolError } from './errors.ts';
import { readEtcdMembership } from './etcd-membership.ts';

export interface ConversionSource {
  readonly store: StoreContent;
  readonly raft: PersistedRaftState;
  readonly walDir: string;
  /** Whether the member may start with `--force-new-cluster`, with which a database may belong to another cluster than the WAL. */
  readonly forcesNewCluster: boolean;
  /** `--skip-corrupt`, with which malformed users, roles and alarms do not prevent the recovery of the keys. */
  readonly salvages: boolean;
  /** Whether keys of the v2 API are left behind. Otherwise they prevent the conversion. */
  readonly dropsV2Keys: boolean;
}

export interface ConversionWarning {
  readonly event: string;
  readonly message: string;
}

export interface ConversionPlan {
  readonly position: { readonly index: number; readonly term: number };
  /** The membership at `position`. */
  readonly membership: Membership;
  /** The other members, if the cluster version is below 3.6. They may run an etcd that this member would crash. */
  readonly peersOfOldCluster: readonly ClusterMember[];
  readonly warnings: readonly ConversionWarning[];
}

/** A warning names this many keys, roles or members. */
const namesShownMax = 5;

/** @throws OfflineToolError, BoltFormatError */
export function checkConversion(source: ConversionSource): ConversionPlan {
  const { store, raft, walDir, forcesNewCluster } = source;
  const position = readStorePosition(store, raft, walDir);
  const isForeign = isOfAnotherCluster(readKnownMemberIds(store), readDatabasePosition(store), raft.wal, raft.snapshot);
  if (isForeign && !forcesNewCluster)
    throw new OfflineToolError(`${store.path} belongs to another cluster than the WAL in ${walDir}: check --wal-dir`, {
      reason: 'walOfAnotherMember',
    });
  for (const entry of raft.wal.entries) if (entry.Index > position.index) refuseUnappliableEntry(entry);
  const v2Keys = findV2Keys(raft);
  if (v2Keys.length > 0 && !source.dropsV2Keys)
    throw new OfflineToolError(
      `keys of the v2 API would be lost: ${formatNames(v2Keys)}. Copy them to the v3 API while etcd 3.5 or older runs. If they are copied, expired or not needed, set TSETCD_DROP_V2_KEYS=1`,
      { reason: 'v2KeysLeftBehind' },
    );
  decodeBucket(source, 'authUsers', (_, value) => User.decode(value));
  decodeBucket(source, 'alarm', (key) => AlarmMember.decode(key));
  const roles = decodeBucket(source, 'authRoles', (_, value) => Role.decode(value));

  const { applied, latest, staleIds } = readEtcdMembership(store, raft, position.index, isForeign);
  const { NodeID: memberId } = Metadata.decode(raft.wal.metadata);
  const version = readClusterVersion(store);
  const isOld = version !== undefined && checkJoinableClusterVersion(version) !== undefined;
  return {
    position,
    membership: applied,
    peersOfOldCluster: isOld ? latest.members.filter((m) => m.id !== memberId) : [],
    warnings: [
      ...findWarnings({
        v2Keys,
        roles,
        staleIds,
        isForeign,
        isRemoved: applied.removed.includes(memberId),
      }),
    ],
  };
}

/** Reads the store's consistent index and term, and checks them against the raft log. @throws OfflineToolError */
export function readStorePosition(
  store: StoreContent,
  raft: PersistedRaftState,
  walDir: string,
): ConversionPlan['position'] {
  const position = readDatabasePosition(store);
  const mismatch = findWalMismatch(position, raft, walDir);
  if (mismatch !== undefined) throw toOfflineToolError(mismatch);
  return { index: position.index, term: termAtIndex(raft, position.index) };
}

/** The member would stop at such an entry, at every start. @throws OfflineToolError */
function refuseUnappliableEntry(entry: Entry): void {
  if (entry.Type !== EntryType.EntryNormal) return;
  if (isV2Entry(entry)) {
    const { kind, method, path } = decodeV2Request(entry.Data);
    if (kind !== 'write') return;
    // etcd 3.4 saves its consistent index only with a v3 write.
    throw new OfflineToolError(
      `the raft log ends with a write of the v2 API (${method} ${JSON.stringify(path)}), which tsetcd cannot apply: ` +
        'start etcd again, stop the v2 clients, put any key with the v3 API, stop etcd, and repeat the conversion',
      { reason: 'v2WritePending' },
    );
  }
  try {
    InternalRaftRequest.decode(entry.Data);
  } catch (error) {
    if (!(error instanceof ProtoDecodeError)) throw error;
    throw new OfflineToolError(
      `entry ${entry.Index} of the raft log cannot be decoded (${error.message}): replace this member, or restore a snapshot`,
      { cause: error, reason: 'entryUndecodable' },
    );
  }
}

/** @throws BoltFormatError  for malformed entries, since the format has no checksums */
function decodeBucket<T>(
  { store, salvages }: ConversionSource,
  bucket: BucketName,
  decode: (key: Uint8Array, value: Uint8Array) => T,
): T[] {
  try {
    return store.entries(bucket).map(([key, value]) => decode(key, value));
  } catch (error) {
    if (!(error instanceof ProtoDecodeError)) throw error;
    if (salvages) return [];
    throw new BoltFormatError({ path: store.path, what: `bucket ${bucket}: ${error.message}` });
  }
}

/**
 * The keys of the v2 API, which etcd keeps below `/1`. The log does not show whether a request succeeded or a key
 * expired, so the result is an estimate.
 */
function findV2Keys({ snapshot, wal }: PersistedRaftState): string[] {
  const paths = new Set(snapshot === undefined ? [] : decodeV2StoreSnapshot(snapshot.data).keys());
  for (const entry of wal.entries) {
    if (!isV2Entry(entry)) continue;
    const { kind, method, path, isRecursive } = decodeV2Request(entry.Data);
    if (kind !== 'write') continue;
    paths[method === 'DELETE' ? 'delete' : 'add'](path);
    if (method === 'DELETE' && isRecursive)
      for (const known of paths) if (known.startsWith(`${path}/`)) paths.delete(known);
  }
  return [...paths].filter((path) => path.startsWith('/1/')).map((path) => path.slice('/1'.length));
}

function* findWarnings(found: {
  readonly v2Keys: readonly string[];
  readonly roles: readonly Role[];
  readonly staleIds: readonly MemberId[];
  readonly isForeign: boolean;
  readonly isRemoved: boolean;
}): Generator<ConversionWarning> {
  if (found.v2Keys.length > 0)
    yield {
      event: 'v2KeysLeftBehind',
      message: `keys of the v2 API are not converted: ${formatNames(found.v2Keys)}`,
    };
  const roles = found.roles.filter((role) => !role.keyPermission.every(isValidPermissionRange));
  if (roles.length > 0)
    yield {
      event: 'grantWithoutEffect',
      message: `these roles have a permission with an empty key or range, which grants nothing, as in etcd: ${formatNames(roles.map((role) => utf8Text(role.name)))}`,
    };
  if (found.staleIds.length > 0)
    yield {
      event: 'staleMembersDropped',
      message: `the database lists former members, which are left out: ${formatNames(found.staleIds.map(formatIdAsHex))}`,
    };
  if (found.isForeign)
    yield {
      event: 'foreignDatabaseConverted',
      message:
        'the database belongs to another cluster than the WAL, so the member starts only with --force-new-cluster',
    };
  if (found.isRemoved)
    yield {
      event: 'removedMemberConverted',
      message: 'this member was removed from its cluster, and will not start: convert a current member instead',
    };
}

function formatNames(names: readonly string[]): string {
  const shown = names.slice(0, namesShownMax).map((name) => JSON.stringify(name));
  return shown.join(', ') + (names.length > shown.length ? ` and ${names.length - shown.length} more` : '');
}

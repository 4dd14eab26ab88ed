/** Information about a running cluster, for a member that is about to join it. */
import { compareMinorVersions, majorMinorVersion, etcdServerVersion } from '../../base/version.ts';
import type { MemberId } from '../../raft/types.ts';
import type { ClusterMember } from './member-json.ts';

/**
 * A member of 3.7 publishes its name with an entry that crashes members of 3.4, again at each
 * start, since the entry stays in the log. Members of 3.5 publish their names with an entry that
 * members of 3.7 cannot read.
 */
const oldestToJoin = '3.6.0';
/**
 * A cluster has this version until its leader has seen all members once. So it does not show which
 * version they have.
 */
const initialClusterVersion = '3.0.0';

/** What a member answers at its peer port until it has read its data. */
export const peerStartingMessage = 'the member is starting\n';
/** The same, for a member in whose data nobody has ever served: nothing depends on it. */
export const peerStartingEmptyMessage = 'the member is starting without data\n';

/**
 * Ids are computed from the first URLs of a member: when another cluster gets its address, that
 * cluster's member may have the same id.
 */
export interface MemberIdentity {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
}

/**
 * Asks the members of a running cluster over HTTP. Each function takes peer URLs and the time limit
 * for one answer.
 */
export interface RemoteClusterSource {
  /** @param isExpected  no answer is normal, so log no warning */
  members(urls: readonly string[], timeoutMs: number, isExpected?: boolean): Promise<RemoteClusterView | undefined>;
  version(
    urls: readonly string[],
    timeoutMs: number,
  ): Promise<{ readonly server: string; readonly cluster: string } | undefined>;
  downgradeEnabled(urls: readonly string[], timeoutMs: number): Promise<boolean>;
  /**
   * Whether the cluster of the member at `url` has begun before: it has had a leader, or comes from
   * a backup. True also without an answer.
   */
  hasBegun?(url: string, timeoutMs: number): Promise<boolean>;
  /**
   * The one of `urls` at which this member runs; undefined when it runs at none. etcd members do not
   * report their ids.
   */
  findRunningUrl?(member: MemberIdentity, urls: readonly string[], timeoutMs: number): Promise<string | undefined>;
  /** Whether a member that has data, and has not read it yet, answers at one of `urls`. */
  isStartingAt?(urls: readonly string[], timeoutMs: number): Promise<boolean>;
  /** Whether all `urls` refuse connections: their machines are up, and no member runs there. */
  isStoppedAt?(urls: readonly string[], timeoutMs: number): Promise<boolean>;
  /** The one of `urls` whose member belongs to this cluster and reaches its leader; undefined when none does. */
  serves?(clusterId: bigint, urls: readonly string[], timeoutMs: number): Promise<string | undefined>;
}

export interface RemoteClusterView {
  readonly clusterId: bigint;
  readonly members: readonly ClusterMember[];
}

/**
 * @returns the reason why this release must not join a cluster of that version; undefined if it may
 */
export function checkJoinableClusterVersion(clusterVersion: string): string | undefined {
  if (
    compareMinorVersions(clusterVersion, oldestToJoin) >= 0 ||
    compareMinorVersions(clusterVersion, initialClusterVersion) === 0
  )
    return undefined;
  return (
    `the cluster is at version ${majorMinorVersion(clusterVersion)}, and its members and those of ${majorMinorVersion(etcdServerVersion)} would stop each other: ` +
    `upgrade it to ${majorMinorVersion(oldestToJoin)} first, one minor version at a time`
  );
}

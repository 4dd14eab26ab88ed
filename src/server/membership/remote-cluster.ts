/** Information about a running cluster, for a member that is about to join it. */
import { compareMinorVersions, majorMinorVersion, etcdServerVersion } from '../../base/version.ts';
import type { MemberId } from '../../raft/types.ts';
import type { ClusterMember } from './member-json.ts';

/**
 * The oldest cluster version that this member may join. In a 3.4 cluster, the raft entry with which a 3.7 member
 * publishes its name crashes the other members, and does so again at each restart, since it stays in the log. In a 3.5
 * cluster, members publish their names with an entry that 3.7 members cannot read.
 */
const oldestToJoin = '3.6.0';
/**
 * The cluster version until the leader has learned every member's version. It says nothing about the members' actual
 * versions.
 */
export const initialClusterVersion = '3.0.0';

/** A member's response on its peer port until it has loaded its data. */
export const peerStartingMessage = 'the member is starting\n';
/**
 * Sent instead of `peerStartingMessage` if the member's store shows that no member has ever served clients, so that it
 * holds no acknowledged writes.
 */
export const peerStartingEmptyMessage = 'the member is starting without data\n';

/**
 * Identifies a member by both IDs. The member ID alone is ambiguous: it is computed from the member's initial URLs, so
 * a member of another cluster at the same address may have the same ID.
 */
export interface MemberIdentity {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
}

/**
 * Queries the members of a running cluster over HTTP. Each function takes peer URLs and the timeout for one response.
 */
export interface RemoteClusterSource {
  /** Fetches the cluster's member list. @param isExpected  true if no response is likely; no warning is then logged */
  members(urls: readonly string[], timeoutMs: number, isExpected?: boolean): Promise<RemoteClusterView | undefined>;
  /** Why the latest request to this URL failed; undefined if it did not. */
  findFailure?(url: string): string | undefined;
  version(
    urls: readonly string[],
    timeoutMs: number,
  ): Promise<{ readonly server: string; readonly cluster: string } | undefined>;
  downgradeEnabled(urls: readonly string[], timeoutMs: number): Promise<boolean>;
  /**
   * Whether the cluster of the member at `url` is already bootstrapped: it has had a leader, or was restored from a
   * backup. Also true if the member does not respond.
   */
  hasBegun?(url: string, timeoutMs: number): Promise<boolean>;
  /**
   * The URL among `urls` at which this member is running; undefined if there is none. etcd members do not report their
   * ids.
   */
  findRunningUrl?(member: MemberIdentity, urls: readonly string[], timeoutMs: number): Promise<string | undefined>;
  /** Whether a member that has data, but has not loaded it yet, responds at one of `urls`. */
  isStartingAt?(urls: readonly string[], timeoutMs: number): Promise<boolean>;
  /** Whether all `urls` refuse connections: their machines are up, and no member runs there. */
  isStoppedAt?(urls: readonly string[], timeoutMs: number): Promise<boolean>;
  /** The URL among `urls` whose member belongs to this cluster and can reach its leader; undefined if there is none. */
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
    `the cluster is at version ${majorMinorVersion(clusterVersion)}, whose members cannot run in one cluster with members of ${majorMinorVersion(etcdServerVersion)}: ` +
    `upgrade it to ${majorMinorVersion(oldestToJoin)} first, one minor version at a time`
  );
}

/** Member and cluster ids: the first 8 bytes, big-endian, of a SHA-1, as in etcd. */
import { createHash } from 'node:crypto';
import { sortStringsByUtf8 } from '../../base/bytes.ts';
import type { MemberId } from '../../raft/types.ts';

/**
 * A hash of the member's sorted peer URLs, the cluster token and, for a member that joins a running
 * cluster, the time. So a member that was removed and joins again gets a new id.
 */
export function computeMemberId(of: {
  readonly peerUrls: readonly string[];
  readonly clusterToken: string;
  /** Unix time in seconds; absent for a member of the initial cluster. */
  readonly addedAtSeconds?: number | undefined;
}): MemberId {
  const at = of.addedAtSeconds === undefined ? '' : String(of.addedAtSeconds);
  return firstEight(Buffer.from(sortStringsByUtf8([...of.peerUrls]).join('') + of.clusterToken + at, 'utf8'));
}

/** A hash of the ids of all initial members. */
export function computeClusterId(memberIds: readonly MemberId[]): bigint {
  const bytes = Buffer.alloc(8 * memberIds.length);
  const sorted = [...memberIds].sort((a, b) => (a < b ? -1 : 1));
  sorted.forEach((id, i) => bytes.writeBigUInt64BE(id, 8 * i));
  return firstEight(bytes);
}

/**
 * The text form of an id in paths, logs, buckets and on the command line: lower-case hex without
 * padding.
 */
export function formatIdAsHex(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

function firstEight(bytes: Uint8Array): bigint {
  return createHash('sha1').update(bytes).digest().readBigUInt64BE(0);
}

/** Range reads for the console: falls back to serializable reads without a quorum, and pages through long ranges. */
import { KV } from '../api/gen/methods.ts';
import type { RangeRequest, RangeResponse } from '../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Code, errors, RpcError } from '../api/status.ts';
import { findEtcdErrorName } from '../bulk/txn-splitter.ts';
import { etcdErrorName } from '../client/errors.ts';
import { type PageSource, readPages } from '../client/pages.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from './access.ts';
import { type WireRange } from './bytes.ts';
import { hasAlternativeEndpoints, isClusterLeaderless, useEndpointsWithLeader } from './methods/cluster-health.ts';

/**
 * After a read has failed for lack of a quorum, the session's reads check for a leader first for this long, ms. If
 * there is none, they are sent as serializable reads without trying a linearizable one.
 */
const leaderlessMs = 5_000;
/**
 * The first page of a long read has few keys, since each value may be a megabyte. Later pages grow up to `pageKeysMax`.
 */
const pageKeysMin = 8;
const pageKeysMax = 4_096;
/**
 * Target page size, bytes. Pages grow while they are smaller than this, and shrink above four times this size. A member
 * can search such a page in one turn of its event loop.
 */
const pageBytes = 128 * 1024;

/** For each session, the monotonic time until which its reads check for a leader first (see `leaderlessMs`). */
const leaderlessUntil = new WeakMap<ClusterAccess, number>();

/**
 * Sessions whose last linearizable read succeeded. In all other sessions, a read also checks for a leader, so that it
 * can fail fast: without a leader, members block reads until they time out.
 */
const lastReadHadQuorum = new WeakSet<ClusterAccess>();

/** Reads linearizably or, if the cluster has no leader, from one member's local state. */
export async function readRangeWithStaleFallback(
  access: ClusterAccess,
  request: MessageInit<RangeRequest>,
  signal?: AbortSignal,
): Promise<RangeResponse> {
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const serializable = { ...request, serializable: true };
  // Use a serializable read only while there is still no leader. With a leader, such a read could return older data
  // than the page has already shown.
  if ((leaderlessUntil.get(access) ?? 0) > performance.now() && (await isClusterLeaderless(access, options)))
    return access.client.call(KV.range, serializable, options);
  try {
    const read = access.client.call(KV.range, request, options);
    if (
      !lastReadHadQuorum.has(access) &&
      (await Promise.race([read.then(() => false), isClusterLeaderless(access, options)]))
    )
      throw new RpcError(errors.noLeader);
    const answer = await read;
    lastReadHadQuorum.add(access);
    return answer;
  } catch (error) {
    if (signal?.aborted === true || !isWithoutQuorum(error)) throw error;
    lastReadHadQuorum.delete(access);
  }
  // One member may be partitioned from the majority, and would return stale data.
  if (hasAlternativeEndpoints(access) && (await useEndpointsWithLeader(access, options))) {
    try {
      return await access.client.call(KV.range, request, options);
    } catch (error) {
      if (!isWithoutQuorum(error)) throw error;
      signal?.throwIfAborted();
    }
  }
  const answer = await access.client.call(KV.range, serializable, options);
  leaderlessUntil.set(access, performance.now() + leaderlessMs);
  return answer;
}

/**
 * Returns the cluster's current revision, taken from the header of a read.
 * @param key  a key that the user is permitted to read; empty for the lowest possible key
 */
export async function readCurrentRevision(
  access: ClusterAccess,
  key: Uint8Array,
  signal: AbortSignal,
): Promise<number> {
  const request = { key: key.length === 0 ? new Uint8Array(1) : key, countOnly: true };
  return (await readRangeWithStaleFallback(access, request, signal)).header?.revision ?? 0;
}

/** Whether a read's error suggests that no quorum is reachable: a timeout, Unavailable, or a learner's rejection. */
function isWithoutQuorum(error: unknown): boolean {
  if (!(error instanceof RpcError)) return false;
  return (
    error.code === Code.DeadlineExceeded ||
    error.code === Code.Unavailable ||
    etcdErrorName(error.status) === 'notSupportedForLearner'
  );
}

export interface KeyValuePage {
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the whole range when the read began. */
  readonly total: number;
  /** The revision at which the page was read. */
  readonly revision: number;
}

/**
 * Reads all key-value pairs of a range at one revision. If that revision is compacted meanwhile and the caller did not
 * specify it, the rest is read at a later revision.
 */
export async function* readRangePages(
  access: ClusterAccess,
  range: WireRange,
  options: { readonly keysOnly: boolean; readonly signal: AbortSignal; readonly revision?: number },
): AsyncGenerator<KeyValuePage, void> {
  const { keysOnly, signal } = options;
  let revision = options.revision ?? 0;
  const call: PageSource['call'] = async (method, request) => {
    try {
      const page = await readRangeWithStaleFallback(access, { ...request, revision }, signal);
      revision ||= page.header?.revision ?? 0;
      return page;
    } catch (error) {
      if (revision === 0 || options.revision !== undefined || findEtcdErrorName(error) !== 'compacted') throw error;
      revision = 0;
      return call(method, request);
    }
  };
  const first = { ...range, keysOnly, limit: pageKeysMin };
  let total: number | undefined;
  for await (const { kvs, count } of readPages({ call }, first, { signal }, { pageBytes, pageKeysMax }))
    yield { kvs, total: (total ??= count), revision };
}

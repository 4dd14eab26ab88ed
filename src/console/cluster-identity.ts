/**
 * Detects which cluster the console is connected to. The same endpoints may later lead to a different cluster, for
 * example after a port forward or DNS record changes, or a member is recreated.
 *
 * The cluster ID is not enough: it is derived from the cluster token and the initial members' URLs, so identically
 * configured clusters share it. But their histories differ, and history is immutable until it is compacted. So a "store
 * proof" identifies the cluster by a key range, a revision, and a hash of those keys at that revision.
 */
import { createHash } from 'node:crypto';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { KV } from '../api/gen/methods.ts';
import { RpcError } from '../api/status.ts';
import { emptyBytes, keyAfter } from '../base/bytes.ts';
import { findEtcdErrorName } from '../bulk/txn-splitter.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from './access.ts';
import { BadRequest, idToHex, parseWireRange, toAccessRange, type WireRange } from './bytes.ts';
import { isKnownUnreadable } from './known-permissions.ts';
import type { AccessRange } from './protocol.ts';

/** Timeout of the status call while a page loads, ms. Members answer it immediately, even without a leader. */
const statusMs = 2_000;
/** Number of keys hashed in a store proof, the fingerprint that identifies a cluster's history. */
const provingKeys = 50;
/**
 * A store proof (the hash of some keys that identifies a cluster) includes their values if these total at most this
 * many bytes. Values help because two clusters filled by the same script may differ in nothing else. Larger values
 * would be too expensive, since they are read again before every write.
 */
const valuesBytes = 200 * 1024;
/** Number of values sampled to estimate whether all of them exceed the size limit. */
const sampledKeys = 5;
/** Maximum length of the range end in a store proof, bytes. It is limited because proofs travel in an HTTP header. */
const endBytesMax = 1024;

/** Returns the id of the cluster; empty if it does not answer. */
export async function fetchConnectedClusterId({ client }: ClusterAccess, signal: AbortSignal): Promise<string> {
  const status = await client.status({ timeoutMs: statusMs, signal }).catch(() => undefined);
  return status?.header === undefined ? '' : idToHex(status.header.clusterId);
}

interface Proof {
  readonly range: AccessRange;
  readonly revision: number;
  readonly keysOnly: boolean;
  readonly hash: string;
}

/** A store proof: a fingerprint of some keys at one revision, by which the same cluster can be recognized later. */
export interface StoreIdentityProof {
  /** Identifies the cluster and its history. The page sends it with every write. */
  readonly proof: string;
  readonly revision: number;
}

/**
 * Reads the first keys of a range, and returns a proof with which the same store can be recognized later.
 * @param before  the previous proof, or an empty string
 * @throws RpcError
 */
export async function createStoreIdentityProof(
  access: ClusterAccess,
  range: WireRange,
  before: string,
  signal: AbortSignal,
): Promise<StoreIdentityProof> {
  const earlier = before === '' ? undefined : parseProof(before.split('/')[1] ?? '');
  if (earlier !== undefined && !isKnownUnreadable(access, parseWireRange(earlier.range))) {
    // First try to hash the same key range as in the previous proof. This may fail if its values have grown.
    const same = await prove(access, earlier, signal).catch(() => undefined);
    // Keep the previous proof's key range if it still has at least half as many keys as a proof can hash.
    if (same !== undefined && same.keys >= provingKeys / 2) return same;
  }
  // Sample a few values first. Ignore a failure, since large values may time out on a slow connection.
  const sample = await access.client
    .call(KV.range, { ...range, limit: sampledKeys }, { timeoutMs: clusterCallTimeoutMs, signal })
    .catch(() => undefined);
  const chosen = { range: toAccessRange(range), keysOnly: sample === undefined || exceedsValueBudget(sample.kvs) };
  try {
    return await prove(access, chosen, signal);
  } catch (error) {
    if (chosen.keysOnly) throw error;
    return prove(access, { ...chosen, keysOnly: true }, signal);
  }
}

/** Computes a store proof for a range. Also returns the number of keys in it. */
async function prove(
  { client }: ClusterAccess,
  { range, keysOnly }: Pick<Proof, 'range' | 'keysOnly'>,
  signal: AbortSignal,
): Promise<StoreIdentityProof & { readonly keys: number }> {
  const read = parseWireRange(range);
  const { kvs, header } = await client.call(
    KV.range,
    { ...read, limit: provingKeys, keysOnly },
    { timeoutMs: clusterCallTimeoutMs, signal },
  );
  const revision = header?.revision ?? 0;
  const isLarge = exceedsValueBudget(kvs);
  const last = kvs.at(-1);
  // End the proof's range after the last hashed key. Otherwise etcd would count all remaining keys each time the proof
  // is checked.
  const hasEnd = last !== undefined && kvs.length === provingKeys && last.key.length <= endBytesMax;
  const proof: Proof = {
    range: hasEnd ? toAccessRange({ key: read.key, rangeEnd: keyAfter(last.key) }) : range,
    revision,
    keysOnly: keysOnly || isLarge,
    hash: hashKeyValues(kvs, keysOnly || isLarge),
  };
  const text = Buffer.from(JSON.stringify(proof)).toString('base64url');
  return { proof: `${idToHex(header?.clusterId ?? 0n)}/${text}`, revision, keys: kvs.length };
}

const exceedsValueBudget = (kvs: readonly KeyValue[]): boolean =>
  kvs.reduce((sum, { value }) => sum + value.length, 0) > valuesBytes;

function hashKeyValues(kvs: readonly KeyValue[], keysOnly: boolean): string {
  const hash = createHash('sha256');
  for (const { key, createRevision, modRevision, version, ...rest } of kvs) {
    // Since 3.7, etcd omits leases from keys-only responses.
    const { value, lease } = keysOnly ? { value: emptyBytes, lease: 0n } : rest;
    hash.update(`${createRevision} ${modRevision} ${version} ${lease} ${key.length} ${value.length} `);
    hash.update(key).update(value);
  }
  return hash.digest('base64url');
}

/**
 * Whether the console is now connected to a different cluster than the one that the page shows.
 * @param shown  the cluster that the page shows: its ID or a store proof; empty or undefined if unknown
 * @throws RpcError if no member responds, since the cluster's identity then cannot be confirmed
 */
export async function isConnectedToOtherCluster(
  access: ClusterAccess,
  shown: string | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  if (shown === undefined || shown === '') return false;
  const [id, proof = ''] = shown.split('/');
  try {
    const past = proof === '' ? undefined : await compareHistory(access, parseProof(proof), signal);
    if (past !== undefined) return !past.isSame || (past.id ?? id) !== id;
    const { header } = await access.client.status({ timeoutMs: clusterCallTimeoutMs, signal });
    return header !== undefined && idToHex(header.clusterId) !== id;
  } catch (error) {
    // Mark the error as unsent, since only this check failed and the write itself was never attempted.
    throw error instanceof RpcError ? new RpcError(error.status, { cause: error.cause, unsent: true }) : error;
  }
}

/** Whether the cluster that the page shows was replaced by one with the same cluster ID but different data. */
export async function isStoreReplaced(access: ClusterAccess, shown: string, signal: AbortSignal): Promise<boolean> {
  const [id, proof = ''] = shown.split('/');
  const past = proof === '' ? undefined : await compareHistory(access, parseProof(proof), signal);
  return past !== undefined && !past.isSame && (past.id ?? (await fetchConnectedClusterId(access, signal))) === id;
}

/** @throws BadRequest */
function parseProof(text: string): Proof {
  try {
    const proof = JSON.parse(Buffer.from(text, 'base64url').toString()) as Proof;
    if (Number.isSafeInteger(proof.revision) && proof.revision > 0) return proof;
  } catch {
    // The proof cannot be parsed, so the console did not create it.
  }
  throw new BadRequest('the store proof is not valid');
}

/** The error for a write intended for a different cluster than the connected one. */
export class ClusterMismatchError extends Error {
  override readonly message = 'The console is now connected to a different cluster: nothing was changed there.';
}

interface HistoryComparison {
  /** The ID of the responding cluster, if the response contained it. */
  readonly id: string | undefined;
  readonly isSame: boolean;
}

/**
 * Reads the proof's keys at the proof's revision, and checks whether they still have the same hash. Returns undefined
 * if that revision is compacted, or the user may no longer read these keys.
 */
async function compareHistory(
  access: ClusterAccess,
  proof: Proof,
  signal: AbortSignal,
): Promise<HistoryComparison | undefined> {
  const { revision, keysOnly, hash } = proof;
  const request = { ...parseWireRange(proof.range), revision, keysOnly, limit: provingKeys };
  if (isKnownUnreadable(access, request)) return undefined;
  const read = async (serializable: boolean): Promise<HistoryComparison> => {
    const { kvs, header } = await access.client.call(
      KV.range,
      { ...request, serializable },
      { timeoutMs: clusterCallTimeoutMs, signal },
    );
    // A gRPC proxy may report cluster ID 0, which means unknown.
    const id = header?.clusterId || undefined;
    return { id: id === undefined ? undefined : idToHex(id), isSame: hashKeyValues(kvs, keysOnly) === hash };
  };
  try {
    try {
      return await read(true);
    } catch (error) {
      if (findEtcdErrorName(error) !== 'futureRev') throw error;
      // This member may just be lagging. Retry with a linearizable read, which never returns a revision older than one
      // already seen.
      return await read(false);
    }
  } catch (error) {
    if (findEtcdErrorName(error) === 'futureRev') return { id: undefined, isSame: false };
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

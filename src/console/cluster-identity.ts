/**
 * Finds out which cluster the console reaches. Its endpoints may lead to another one than before: a
 * port is forwarded anew, a name gets another address, a member is set up anew.
 *
 * The id of a cluster is made of its token and its first members' URLs, so that clusters that were
 * set up alike have the same one. What tells them apart is their past: a proof names some keys, a
 * revision, and a hash of what these keys were at that revision. No cluster changes its past, until
 * a compaction removes it.
 */
import { createHash } from 'node:crypto';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { KV } from '../api/gen/methods.ts';
import { errors, RpcError } from '../api/status.ts';
import { emptyBytes, keyAfter } from '../base/bytes.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from './access.ts';
import { BadRequest, idToHex, parseWireRange, toAccessRange, type WireRange } from './bytes.ts';
import type { AccessRange } from './protocol.ts';

/** Members answer this at once, even without a leader. Longest wait of a page that is loading, ms. */
const statusMs = 2_000;
/** Keys of a proof. */
const provingKeys = 50;
/**
 * A proof also contains the values if they take no more bytes than this: two clusters that one script
 * has filled may differ in nothing else. Larger values would cost too much, since each change reads
 * them again.
 */
const valuesBytes = 200 * 1024;
/** So many values are read first, to learn whether all would take too much. */
const sampledKeys = 5;
/** A proof names the end of its keys unless it is longer than this, bytes: it travels in a header. */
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

/** What a proof of the store says about the cluster that the console reaches. */
export interface StoreIdentityProof {
  /** Names the cluster and its past, as the page sends it with each change. */
  readonly proof: string;
  readonly revision: number;
}

/**
 * Reads the first keys of a range, and returns what proves later that the store is the same.
 * @param before  the last proof, or an empty text
 * @throws RpcError
 */
export async function createStoreIdentityProof(
  access: ClusterAccess,
  range: WireRange,
  before: string,
  signal: AbortSignal,
): Promise<StoreIdentityProof> {
  if (before !== '') {
    // The visitor may have lost the right to read these keys, and their values may have grown.
    const same = await prove(access, parseProof(before.split('/')[1] ?? ''), signal).catch(() => undefined);
    // Most of them may be deleted.
    if (same !== undefined && same.keys >= provingKeys / 2) return same;
  }
  // On a slow way, large values do not arrive in time.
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

/** Also returns the number of keys that it found. */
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
  // In a range without its end, etcd counts all keys at each read.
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
    // Without the values, etcd from 3.7 on sends no leases.
    const { value, lease } = keysOnly ? { value: emptyBytes, lease: 0n } : rest;
    hash.update(`${createRevision} ${modRevision} ${version} ${lease} ${key.length} ${value.length} `);
    hash.update(key).update(value);
  }
  return hash.digest('base64url');
}

/**
 * @param shown  the cluster that the page shows: its id, or a proof of its store; empty or undefined
 * if the page does not know it
 * @throws RpcError if no member answers: whoever answers next may belong to another cluster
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
    // Nothing was changed yet.
    throw error instanceof RpcError ? new RpcError(error.status, { cause: error.cause, unsent: true }) : error;
  }
}

/** Whether the cluster has the same id as in this proof, and another past. */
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
    // It was not made here.
  }
  throw new BadRequest('the store proof is not valid');
}

/** The error for a change that was meant for another cluster than the console reaches. */
export class ClusterMismatchError extends Error {
  override readonly message = 'The console reaches another cluster now: nothing was changed there.';
}

interface HistoryComparison {
  /** The id of the cluster that answered, if it named it. */
  readonly id: string | undefined;
  readonly isSame: boolean;
}

/**
 * Returns undefined if nobody can tell: the revision is compacted, or the visitor lost the right to
 * read these keys.
 */
async function compareHistory(
  { client }: ClusterAccess,
  proof: Proof,
  signal: AbortSignal,
): Promise<HistoryComparison | undefined> {
  const { revision, keysOnly, hash } = proof;
  const request = { ...parseWireRange(proof.range), revision, keysOnly, limit: provingKeys };
  const read = async (serializable: boolean): Promise<HistoryComparison> => {
    const { kvs, header } = await client.call(
      KV.range,
      { ...request, serializable },
      { timeoutMs: clusterCallTimeoutMs, signal },
    );
    // A gRPC proxy may send 0.
    const id = header?.clusterId || undefined;
    return { id: id === undefined ? undefined : idToHex(id), isSame: hashKeyValues(kvs, keysOnly) === hash };
  };
  try {
    try {
      return await read(true);
    } catch (error) {
      if (!isFutureRevisionError(error)) throw error;
      // This member may be behind the others. A linearizable read is never older than what was seen.
      return await read(false);
    }
  } catch (error) {
    if (isFutureRevisionError(error)) return { id: undefined, isSame: false };
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

const isFutureRevisionError = (error: unknown): boolean =>
  error instanceof RpcError && error.message === errors.futureRev.message;

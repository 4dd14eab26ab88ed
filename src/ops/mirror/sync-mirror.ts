/**
 * `make-mirror --sync`. A round checks that the destination may be overwritten, writes the differences, and then follows
 * the source. Whenever continuity is in doubt on either side, a new round begins.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { KV, Lease } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { asBuffer, equalBytes, hasPrefix } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { isHistoryLost } from '../../client/errors.ts';
import { isClusterOutageError, pauseBeforeRetry } from '../../client/outage.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { ChangeFeed } from './change-feed.ts';
import { ContinuityLost, type KeyPair, type MirrorSide, pairKeys, rangeOfPrefix, readSide } from './compare.ts';
import { batchBytesMax, type Change, changeBytes, DestinationWriter } from './destination-writer.ts';
import { mirrorKeysPrefix, parseRecord, promotedKey, recordKey } from './record.ts';
import { decideByClusters, decideByKeys, type KeyCounts, refusalError } from './refusal.ts';
import { type MirrorStatus, waitingForOtherMirror } from './status.ts';

/** Interval at which both clusters are checked, ms. */
const pollMs = 1000;
/** Timeout of a call, ms: enough for a page or a batch at 0.3 Mbit/s. */
const callMs = 30_000;
/** A second mirror takes over when the first has been gone for this long. */
const leaseTtlSeconds = 5;

export interface SyncMirrorOptions {
  readonly source: MirrorSide;
  readonly destination: MirrorSide;
  readonly txnOpsMax: number;
  readonly deletesMax: number;
  /** Accepts an empty or different source, until the destination has been made equal to it once. */
  readonly force: boolean;
  readonly clock: Pick<Clock, 'after' | 'mono'>;
  readonly status: MirrorStatus;
  readonly log: (message: string) => void;
}

type RoundCall = CallOptions & { readonly signal: AbortSignal };

/** The mirrors' own keys in a cluster. */
interface MirrorKeys {
  readonly header: ResponseHeader;
  readonly isPromoted: boolean;
  /** The records of the copies that overlap the side's prefix. */
  readonly records: readonly KeyValue[];
}

const overlap = (a: Uint8Array, b: Uint8Array): boolean => hasPrefix(a, b) || hasPrefix(b, a);
const identify = ({ prefix }: MirrorSide, { clusterId }: ResponseHeader): { cluster: string; prefix: string } => ({
  cluster: clusterId.toString(16),
  prefix: asBuffer(prefix).toString('hex'),
});

function isCopyOf(record: KeyValue, side: MirrorSide, header: ResponseHeader): boolean {
  const [recorded, actual] = [parseRecord(record), identify(side, header)];
  return recorded.cluster === actual.cluster && recorded.prefix === actual.prefix;
}

async function readMirrorKeys({ client, prefix }: MirrorSide, call: CallOptions): Promise<MirrorKeys> {
  const { header, kvs } = await client.call(KV.range, rangeOfPrefix(mirrorKeysPrefix), call);
  return {
    header: header as ResponseHeader,
    isPromoted: kvs.some(({ key }) => equalBytes(key, promotedKey)),
    records: kvs.filter(({ key }) => overlap(key, recordKey(prefix))),
  };
}

export class SyncMirror {
  readonly #options: SyncMirrorOptions;
  #isForced: boolean;
  /** The lease of this mirror's latest round; undefined before the first. */
  #lease: bigint | undefined;
  #feed: ChangeFeed | undefined;

  constructor(options: SyncMirrorOptions) {
    this.#options = options;
    this.#isForced = options.force;
  }

  /** Runs until `stop` fires. @throws OperationError after a refusal; EtcdError for an error that is not an outage */
  async run(stop: AbortSignal): Promise<void> {
    const ended = new AbortController();
    void this.#monitor(ended.signal);
    try {
      while (!stop.aborted) await this.#tryRound(stop);
    } finally {
      ended.abort();
    }
  }

  async #tryRound(stop: AbortSignal): Promise<void> {
    const round = new AbortController();
    stop.addEventListener('abort', () => round.abort(), { signal: round.signal });
    try {
      await this.#round({ signal: round.signal, timeoutMs: callMs });
    } catch (error) {
      round.abort();
      if (stop.aborted) return;
      if (!(error instanceof ContinuityLost || isHistoryLost(error) || isClusterOutageError(error))) throw error;
      this.#options.status.interruption = (error as Error).message;
      await pauseBeforeRetry('make-mirror', error, stop);
    }
  }

  async #round(call: RoundCall): Promise<void> {
    const { source, destination, status, txnOpsMax, log } = this.#options;
    const target = await readMirrorKeys(destination, call);
    if (target.isPromoted) throw refusalError('mirrorPromoted');
    const header = await this.#readSourceHeader(call);
    const stored = target.records.find(({ key }) => equalBytes(key, recordKey(destination.prefix)));
    const previous = stored === undefined ? undefined : parseRecord(stored);
    await this.#checkClusters(header, target, stored, call);
    if (previous !== undefined) await this.#yieldToMirror(BigInt(`0x${previous.lease}`), call);

    status.interruption = 'comparing the clusters';
    const readPairs = (): AsyncIterable<KeyPair> =>
      pairKeys(
        readSide(source, header, destination.prefix, call),
        readSide(destination, target.header, destination.prefix, call),
      );
    const revision = previous?.revision ?? 0;
    await this.#checkKeys(readPairs(), header.revision < revision);

    const record = {
      format: 1,
      ...identify(source, header),
      revision,
      lease: await this.#holdLease(call),
      sequence: 0,
    } as const;
    const writer = new DestinationWriter({
      destination,
      txnOpsMax,
      call,
      record,
      stored: stored?.value,
      revision: target.header.revision,
    });
    await writer.write(
      target.records.filter((other) => other !== stored).map(({ key }) => [{ key, value: undefined }]),
    );
    const changed = await writeDifferences(readPairs(), writer, header.revision);
    log(`in sync at revision ${header.revision}; keys changed: ${changed}`);
    this.#isForced = false;
    status.copied(header.revision);
    status.interruption = undefined;
    await this.#follow(header, writer, call.signal);
  }

  async #checkClusters(
    header: ResponseHeader,
    target: MirrorKeys,
    stored: KeyValue | undefined,
    call: CallOptions,
  ): Promise<void> {
    const { source, destination } = this.#options;
    // The source's user needs no permission outside of the prefix.
    const origin = await readMirrorKeys(source, call).catch((error: unknown) => {
      if (findEtcdErrorName(error) !== 'permissionDenied') throw error;
    });
    const facts = {
      isLoop: header.clusterId === target.header.clusterId && overlap(source.prefix, destination.prefix),
      isReversed: origin?.isPromoted === false && origin.records.some((r) => isCopyOf(r, destination, target.header)),
      isOtherSource: target.records.some((r) => r !== stored || !isCopyOf(r, source, header)),
    };
    const refusal = decideByClusters(facts, this.#isForced);
    if (refusal !== undefined) throw refusalError(refusal);
  }

  async #checkKeys(pairs: AsyncIterable<KeyPair>, hasGoneBack: boolean): Promise<void> {
    const { deletesMax } = this.#options;
    const counts: KeyCounts = { added: 0, kept: 0, deleted: 0 };
    for await (const { value, copy } of pairs) {
      counts[copy === undefined ? 'added' : value === undefined ? 'deleted' : 'kept']++;
      const isPlausible = counts.kept > 0 || (counts.added > 0 && !hasGoneBack);
      if (counts.deleted > deletesMax || (isPlausible && deletesMax === Infinity)) break;
    }
    const refusal = decideByKeys(counts, { hasGoneBack, isForced: this.#isForced, deletesMax });
    if (refusal !== undefined) throw refusalError(refusal);
  }

  /** A new mirror tries to take over at once, as after a crash. After that, it waits while another one is running. */
  async #yieldToMirror(lease: bigint, call: CallOptions): Promise<void> {
    if (this.#lease === undefined || this.#lease === lease) return;
    const { TTL } = await this.#options.destination.client.call(Lease.leaseTimeToLive, { ID: lease }, call);
    if (TTL >= 0) throw new ContinuityLost(waitingForOtherMirror);
  }

  async #holdLease(call: RoundCall): Promise<string> {
    const { client } = this.#options.destination;
    const { ID, TTL } = await client.call(Lease.leaseGrant, { TTL: leaseTtlSeconds }, call);
    call.signal.throwIfAborted();
    const renewals = client.keepLease(ID, TTL);
    call.signal.addEventListener('abort', () => renewals.stop());
    this.#lease = ID;
    return ID.toString(16);
  }

  async #follow(from: ResponseHeader, writer: DestinationWriter, signal: AbortSignal): Promise<void> {
    const { source, destination, deletesMax, clock, status } = this.#options;
    const feed = (this.#feed = new ChangeFeed(source, destination.prefix, from, signal));
    for (let verifiedMs = clock.mono(); !signal.aborted;) {
      const { txns, revision } = await feed.take();
      // Some of the deleted keys may not have been mirrored, so let a comparison count them.
      if (txns.some((txn) => txn.filter(({ value }) => value === undefined).length > deletesMax))
        throw new ContinuityLost('a transaction has deleted many keys');
      if (txns.length > 0) await writer.write(txns, revision);
      if (clock.mono() - verifiedMs >= pollMs) {
        verifiedMs = clock.mono();
        await writer.verify();
      }
      status.copied(revision);
    }
  }

  async #readSourceHeader(call: CallOptions): Promise<ResponseHeader> {
    const { source, status } = this.#options;
    const { header } = await source.client.call(
      KV.range,
      { key: rangeOfPrefix(source.prefix).key, countOnly: true },
      call,
    );
    status.sourceSeen(header?.revision ?? 0);
    return header as ResponseHeader;
  }

  /** Samples the source's revision, and logs when the mirror's problem changes. */
  async #monitor(signal: AbortSignal): Promise<void> {
    const { clock, status, log } = this.#options;
    for (let logged = status.problem; !signal.aborted; await sleep(clock, pollMs, signal)) {
      if (status.problem !== logged) log((logged = status.problem) ?? 'following the source');
      // An unreachable source shows as lag.
      await this.#readSourceHeader({ signal, timeoutMs: 5 * pollMs }).catch(() => undefined);
      this.#feed?.poll();
    }
  }
}

/** Returns the number of keys that were written or deleted. */
async function writeDifferences(
  pairs: AsyncIterable<KeyPair>,
  writer: DestinationWriter,
  revision: number,
): Promise<number> {
  const batch: Change[] = [];
  let [bytes, changed] = [0, 0];
  for await (const { key, value, copy } of pairs) {
    if (value !== undefined && copy !== undefined && equalBytes(value, copy)) continue;
    // A view would keep its whole page in memory.
    const change = { key, value: value && Buffer.from(value) };
    if (bytes + changeBytes(change) > batchBytesMax) {
      await writer.write([batch.splice(0)]);
      bytes = 0;
    }
    batch.push(change);
    bytes += changeBytes(change);
    changed++;
  }
  await writer.write([batch], revision);
  return changed;
}

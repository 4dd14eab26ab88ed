/**
 * Writes to a mirror's destination. Each transaction replaces the mirror's record, and takes effect only if the record
 * is the one written last and the cluster is not promoted. That one guard stops a write that arrives late or twice, a
 * second mirror, and writes on top of a restored destination.
 */
import { Compare_CompareTarget as Target, type RequestOp } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { bytesToLatin1, equalBytes, hasPrefix, utf8Bytes } from '../../base/bytes.ts';
import { isTxnTooLarge } from '../../bulk/txn-splitter.ts';
import { retryDuringOutage } from '../../client/outage.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { ContinuityLost, type MirrorSide, rangeOfPrefix } from './compare.ts';
import { mirrorKeysPrefix, type MirrorRecord, promotedKey, recordKey } from './record.ts';

/** Source transactions are combined up to this size, which etcd's default limits admit: at most 2,048 changes. */
export const batchBytesMax = 1024 * 1024;
const bytesPerChange = 512;
/** The number of own revisions that are remembered, to tell them from those of other writers. */
const ownRevisionsMax = 10_000;

/** A put, or without a value a delete. */
export interface Change {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

export const changeBytes = ({ key, value }: Change): number => bytesPerChange + key.length + (value?.length ?? 0);

interface WriterOptions {
  readonly destination: MirrorSide;
  readonly txnOpsMax: number;
  readonly call: CallOptions;
  readonly record: MirrorRecord;
  /** The stored record, if there is one, and the revision at which it was read. */
  readonly stored: Uint8Array | undefined;
  readonly revision: number;
}

export class DestinationWriter {
  readonly #options: WriterOptions;
  readonly #key: Uint8Array;
  readonly #ownRevisions = new Set<number>();
  #record: MirrorRecord;
  #stored: Uint8Array | undefined;
  /** Up to this revision, nobody else has written to the cluster; Infinity once the copy is being watched instead. */
  #soleWriterUpTo: number;
  /** Revisions that changed the copy, and were not known as this writer's when they were seen. */
  #suspectRevisions: number[] = [];

  constructor(options: WriterOptions) {
    this.#options = options;
    this.#key = recordKey(options.destination.prefix);
    this.#record = options.record;
    this.#stored = options.stored;
    this.#soleWriterUpTo = options.revision;
  }

  /**
   * Writes source transactions as one. If that exceeds the destination's limits, splits between them, and within one
   * only if it is too large by itself.
   *
   * @param revision  the source revision that the copy then equals
   * @throws ContinuityLost if the guard fails
   */
  async write(txns: readonly (readonly Change[])[], revision = this.#record.revision): Promise<void> {
    const changes = [...new Map(txns.flat().map((change) => [bytesToLatin1(change.key), change])).values()];
    try {
      await this.#commit(changes, revision);
    } catch (error) {
      if (!isTxnTooLarge(error) || changes.length <= 1) throw error;
      const parts = txns.length > 1 ? txns : changes.map((change) => [change]);
      await this.write(parts.slice(0, parts.length >> 1));
      await this.write(parts.slice(parts.length >> 1), revision);
    }
  }

  /** @throws ContinuityLost if the guard would fail, or somebody else has changed the copy */
  async verify(): Promise<void> {
    if (this.#suspectRevisions.splice(0).some((revision) => !this.#ownRevisions.has(revision)))
      throw new ContinuityLost('another client has changed the copy');
    const { revision } = await this.#guarded([]);
    if (revision > this.#soleWriterUpTo) void this.#watchCopy();
  }

  async #commit(changes: readonly Change[], sourceRevision: number): Promise<void> {
    const record = { ...this.#record, revision: sourceRevision, sequence: this.#record.sequence + 1 };
    const stored = utf8Bytes(JSON.stringify(record));
    const ops = changes.map(({ key, value }) =>
      value === undefined ? { requestDeleteRange: { key } } : { requestPut: { key, value } },
    );
    const { revision } = await this.#guarded(
      [{ requestPut: { key: this.#key, value: stored } }, ...nest(ops, this.#options.txnOpsMax)],
      stored,
    );
    [this.#record, this.#stored] = [record, stored];
    this.#ownRevisions.add(revision);
    if (this.#ownRevisions.size > ownRevisionsMax)
      this.#ownRevisions.delete(this.#ownRevisions.values().next().value as number);
    if (revision === this.#soleWriterUpTo + 1) this.#soleWriterUpTo = revision;
  }

  /** @param next  the record that `success` writes. If it is found, an attempt whose response was lost has succeeded */
  async #guarded(success: MessageInit<RequestOp>[], next?: Uint8Array): Promise<{ readonly revision: number }> {
    const { destination, call } = this.#options;
    const isAbsent = { target: Target.VERSION, version: 0 };
    const isUnchanged = this.#stored === undefined ? isAbsent : { target: Target.VALUE, value: this.#stored };
    const compare = [
      { key: promotedKey, ...isAbsent },
      { key: this.#key, ...isUnchanged },
    ];
    const txn = { compare, success, failure: [{ requestRange: { key: this.#key } }] };
    const { succeeded, header, responses } = await retryDuringOutage(
      'make-mirror',
      () => destination.client.call(KV.txn, txn, call),
      call.signal,
    );
    if (succeeded) return { revision: header?.revision ?? 0 };
    const found = responses[0]?.responseRange?.kvs[0];
    if (next !== undefined && found !== undefined && equalBytes(found.value, next))
      return { revision: found.modRevision };
    throw new ContinuityLost('the destination was restored or promoted, or another mirror has taken over');
  }

  /** A watch sends every change back over the link, so it begins only when the cluster has other writers. */
  async #watchCopy(): Promise<void> {
    const { destination, call } = this.#options;
    const options = { startRevision: this.#soleWriterUpTo + 1, signal: call.signal };
    this.#soleWriterUpTo = Infinity;
    try {
      for await (const { events } of destination.client.watchRange(rangeOfPrefix(destination.prefix), options))
        for (const { kv } of events) {
          const isKnown = this.#ownRevisions.has(kv.modRevision) || this.#suspectRevisions.at(-1) === kv.modRevision;
          if (isKnown || hasPrefix(kv.key, mirrorKeysPrefix)) continue;
          if (this.#suspectRevisions.push(kv.modRevision) > ownRevisionsMax) return;
        }
    } catch {
      // Changes may have been missed. No write has revision 0.
      this.#suspectRevisions.push(0);
    }
  }
}

/** etcd limits the operations along each path of a nested transaction, so two levels admit thousands in all. */
function nest(ops: MessageInit<RequestOp>[], txnOpsMax: number): MessageInit<RequestOp>[] {
  if (ops.length < txnOpsMax) return ops;
  const size = Math.floor(txnOpsMax / 2);
  return Array.from({ length: Math.ceil(ops.length / size) }, (_, i) => ({
    requestTxn: { success: ops.slice(i * size, (i + 1) * size) },
  }));
}

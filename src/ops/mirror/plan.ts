/** Gathers the facts for `decideRefusal`. It writes nothing, so `--dry-run` uses it too. */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { asBuffer, equalBytes, hasPrefix } from '../../base/bytes.ts';
import { quote, quoteIfUnprintable } from '../../base/text/quote.ts';
import { mirrorKeysPrefix } from '../../bulk/mirror-keys.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { isHistoryLost } from '../../client/errors.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { type KeyPair, pairKeys, rangeOfPrefix, readSide } from './compare.ts';
import { hasMarker } from './marker.ts';
import { type MirrorRecord, parseRecord, promotedKey, recordKey } from './record.ts';
import { decideRefusal, type Effect, losesMost, type MirrorFacts, type MirrorRefusal } from './refusal.ts';
import { callSide, type MirrorSide, type SideError } from './side.ts';

const listedKeysMax = 5;

export interface PlanOptions {
  readonly source: MirrorSide;
  readonly destination: MirrorSide;
  readonly deletesMax: number;
  /** Accepts any source, until the destination has been made equal to it once. */
  readonly force: boolean;
}

/** The mirrors' own keys in a cluster. */
export interface MirrorKeys {
  readonly header: ResponseHeader;
  readonly isPromoted: boolean;
  /** The records of the copies that overlap the side's prefix, and the one for exactly that prefix. */
  readonly records: readonly KeyValue[];
  readonly stored: KeyValue | undefined;
}

export interface MirrorPlan {
  /** The source's revision that was compared. */
  readonly header: ResponseHeader;
  readonly refusal: MirrorRefusal | undefined;
  /** Complete after a refusal, or with `countsAll`. `details` has the same as lines of text. */
  readonly effect: Effect;
  readonly details: readonly string[];
  readPairs(): AsyncIterable<KeyPair>;
}

export const overlap = (a: Uint8Array, b: Uint8Array): boolean => hasPrefix(a, b) || hasPrefix(b, a);
export const identify = (
  { prefix }: MirrorSide,
  { clusterId }: ResponseHeader,
): Pick<MirrorRecord, 'cluster' | 'prefix'> => ({
  cluster: clusterId.toString(16),
  prefix: asBuffer(prefix).toString('hex'),
});

function isCopyOf(record: MirrorRecord, side: MirrorSide, header: ResponseHeader): boolean {
  const { cluster, prefix } = identify(side, header);
  return record.cluster === cluster && record.prefix === prefix;
}

export async function readMirrorKeys(side: MirrorSide, call: CallOptions): Promise<MirrorKeys> {
  const action = `read the prefix ${quote(mirrorKeysPrefix)}`;
  const { header, kvs } = await callSide(side, action, KV.range, rangeOfPrefix(mirrorKeysPrefix), call);
  return {
    header: header as ResponseHeader,
    isPromoted: kvs.some(({ key }) => equalBytes(key, promotedKey)),
    records: kvs.filter(({ key }) => overlap(key, recordKey(side.prefix))),
    stored: kvs.find(({ key }) => equalBytes(key, recordKey(side.prefix))),
  };
}

export async function readHeader(side: MirrorSide, call: CallOptions): Promise<ResponseHeader> {
  const request = { key: rangeOfPrefix(side.prefix).key, countOnly: true };
  return (await callSide(side, `read the prefix ${quote(side.prefix)}`, KV.range, request, call))
    .header as ResponseHeader;
}

/** @throws SideError; OperationError for an invalid record */
export async function planMirror(
  options: PlanOptions & { readonly countsAll?: boolean },
  target: MirrorKeys,
  call: CallOptions,
): Promise<MirrorPlan> {
  const { source, destination, deletesMax, countsAll = false } = options;
  const header = await readHeader(source, call);
  const facts = await gatherFacts(options, header, target, call);
  const readCopy = (): AsyncGenerator<KeyValue, undefined> =>
    readSide(destination, target.header, destination.prefix, call);
  const readPairs = (revision = header.revision): AsyncIterable<KeyPair> =>
    pairKeys(readSide(source, { ...header, revision }, destination.prefix, call), readCopy());

  // Counting reads both sides once more, so it stops as soon as further keys cannot lead to a refusal.
  const isSafe =
    ((facts.isContinued || facts.isForced) && deletesMax === Infinity) || (await readCopy().next()).done === true;
  const { effect, keys, newestRevision } = await countEffect(
    readPairs(),
    (partial) => isSafe && !countsAll && decideRefusal(partial, facts) === undefined,
  );
  let refusal = decideRefusal(effect, facts);
  const copiedRevision = target.stored === undefined ? newestRevision : parseRecord(target.stored).revision;
  // Without a marker lease, the source's history can show that it once had the destination's keys.
  if (refusal !== decideRefusal(effect, { ...facts, isContinued: true }))
    try {
      const past = await countEffect(readPairs(copiedRevision), () => false);
      refusal = decideRefusal(effect, { ...facts, isContinued: !losesMost(past.effect) });
    } catch (error) {
      if (!isHistoryLost((error as SideError).cause)) throw error;
    }
  const { created, changed, deleted, unchanged } = effect;
  const details = [
    `source: ${describeSide(source, header, created + changed + unchanged)}`,
    `destination: ${describeSide(destination, target.header, deleted + changed + unchanged)}`,
    `keys to delete: ${deleted}, to overwrite: ${changed}, to create: ${created}${keys.length > 0 ? '; for example:' : ''}`,
    ...keys,
  ];
  return { header, refusal, effect, details, readPairs };
}

const describeSide = ({ client, prefix }: MirrorSide, { revision }: ResponseHeader, keys: number): string =>
  `${client.endpoints.join()}, prefix ${quote(prefix)}, revision ${revision}, keys: ${keys}`;

async function gatherFacts(
  { source, destination, force, deletesMax }: PlanOptions,
  header: ResponseHeader,
  target: MirrorKeys,
  call: CallOptions,
): Promise<MirrorFacts> {
  const { stored, records, isPromoted } = target;
  // The source's user needs no permission outside of the prefix.
  const origin = await readMirrorKeys(source, call).catch((error: SideError) => {
    if (findEtcdErrorName(error.cause) !== 'permissionDenied') throw error;
  });
  const reverse = origin?.records.map(parseRecord).find((record) => isCopyOf(record, destination, target.header));
  const facts = { isPromoted, isReversed: reverse !== undefined && !origin?.isPromoted, isForced: force, deletesMax };
  if (records.some((record) => record !== stored)) return { ...facts, copyOf: 'other', isContinued: false };
  // After a failover, the source has a copy of the destination from after the last write of a mirror there.
  if (reverse !== undefined && origin?.stored !== undefined && reverse.revision >= (stored?.modRevision ?? 1))
    if (reverse.marker === undefined || (await hasMarker(destination, reverse.marker, call)))
      return { ...facts, copyOf: 'source', isContinued: true };
  if (stored === undefined) return { ...facts, copyOf: 'nothing', isContinued: false };
  const record = parseRecord(stored);
  const isContinued = header.revision >= record.revision && (await hasMarker(source, record.marker, call));
  return { ...facts, copyOf: isCopyOf(record, source, header) ? 'source' : 'other', isContinued };
}

/** Also returns some keys that would be lost, and the highest mod revision at the destination. */
async function countEffect(
  pairs: AsyncIterable<KeyPair>,
  isEnough: (partial: Effect) => boolean,
): Promise<{ effect: Effect; keys: string[]; newestRevision: number }> {
  const effect: Effect = { created: 0, changed: 0, deleted: 0, unchanged: 0, advanced: 0, reverted: 0 };
  const keys: string[] = [];
  let newestRevision = 0;
  for await (const { key, original, copy } of pairs) {
    newestRevision = Math.max(newestRevision, copy?.modRevision ?? 0);
    if (copy === undefined) effect.created++;
    else if (original !== undefined && equalBytes(original.value, copy.value)) effect.unchanged++;
    else {
      effect[original === undefined ? 'deleted' : 'changed']++;
      if (original?.createRevision === copy.createRevision && original.version !== copy.version)
        effect[original.version > copy.version ? 'advanced' : 'reverted']++;
      if (keys.length < listedKeysMax) keys.push(`${original === undefined ? '-' : '~'} ${quoteIfUnprintable(key)}`);
    }
    if (isEnough(effect)) break;
  }
  return { effect, keys, newestRevision };
}

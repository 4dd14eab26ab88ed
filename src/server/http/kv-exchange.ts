/**
 * Answers one request for `/kv/KEY` with calls to the KV and Watch services, which check permissions and limits.
 * The ETag of a key is its mod revision; that of a list is the revision at which it was read.
 */
import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  ResponseHeader,
  type RequestOp,
  type ResponseOp,
} from '../../api/gen/etcdserverpb.ts';
import { KeyValue } from '../../api/gen/mvccpb.ts';
import { KV, Watch, type MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Code, noConnectionStatus, RpcError, type Status } from '../../api/status.ts';
import { asBuffer, emptyBytes, keyAfter, prefixEnd } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import { isValidUtf8 } from '../../base/text/quote.ts';
import {
  type InProcessCallOptions,
  type InProcessChannel,
  toCallMetadata,
  withEncodedResponse,
} from '../../wire/in-process.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { countPartBytes, FieldReader, joinParts, type MessageParts } from './field-reader.ts';
import { kvPathPrefix, matchesTags, percentEncode, type KvRequest } from './kv-request.ts';

/** Characters of a value that are escaped at a time, so that a large one does not block the event loop. */
const sliceChars = 64 * 1024;

export type KvResult =
  | { readonly status: 200 | 204 | 304; readonly etag?: number | undefined; readonly value?: Uint8Array }
  | { readonly status: 200; readonly etag: number; readonly heldBytes: number; readonly json: Iterator<string, void> }
  | { readonly status: number; readonly error: Status };

const keyNotFound: KvResult = { status: 404, error: { code: Code.NotFound, message: 'key not found' } };
const conditionFailed: KvResult = {
  status: 412,
  error: { code: Code.FailedPrecondition, message: 'the key does not satisfy If-Match or If-None-Match' },
};

export interface KvExchangeHost {
  readonly clock: Clock;
  readonly auth?: MemberFacade['auth'] | undefined;
}

/** All methods reject with the RpcError of a failed call. */
export class KvExchange {
  readonly #channel: InProcessChannel;
  readonly #host: KvExchangeHost;
  #options: InProcessCallOptions;
  readonly #request: KvRequest;

  constructor(channel: InProcessChannel, host: KvExchangeHost, options: InProcessCallOptions, request: KvRequest) {
    this.#channel = channel;
    this.#host = host;
    this.#options = options;
    this.#request = request;
  }

  async get(): Promise<KvResult> {
    const { key, page, waitMs, ifNoneMatch } = this.#request;
    if (page !== undefined) return this.#list(page);
    if (waitMs > 0) {
      const { kvs, header } = await this.#call(KV.range, { key, keysOnly: true });
      // A client that has seen a 404 sends the tag "0", so that it cannot miss the key's creation.
      const isKnown = ifNoneMatch === '*' ? kvs.length > 0 : (ifNoneMatch?.includes(kvs[0]?.modRevision ?? 0) ?? true);
      if (isKnown) await this.#waitForChange({ key }, header?.revision ?? 0);
    }
    const [kv] = (await this.#call(KV.range, { key })).kvs;
    if (kv === undefined) return keyNotFound;
    return this.#checkRead(kv.modRevision) ?? { status: 200, etag: kv.modRevision, value: kv.value };
  }

  async put(value: Uint8Array): Promise<KvResult> {
    const requestPut = { key: this.#request.key, value };
    const response = this.#isConditional
      ? (await this.#writeIf({ requestPut }))?.responsePut
      : await this.#call(KV.put, requestPut);
    return response === undefined ? conditionFailed : { status: 204, etag: response.header?.revision };
  }

  async delete(): Promise<KvResult> {
    const requestDeleteRange = { key: this.#request.key };
    const response = this.#isConditional
      ? (await this.#writeIf({ requestDeleteRange }))?.responseDeleteRange
      : await this.#call(KV.deleteRange, requestDeleteRange);
    if (response === undefined) return conditionFailed;
    return response.deleted === 0 ? keyNotFound : { status: 204 };
  }

  async #list({ limit, revision, after }: NonNullable<KvRequest['page']>): Promise<KvResult> {
    const { key: prefix, waitMs, ifNoneMatch } = this.#request;
    const range = { key: prefix.length > 0 ? prefix : keyAfter(emptyBytes), rangeEnd: prefixEnd(prefix) };
    if (waitMs > 0) {
      const { header, count } = await this.#call(KV.range, { ...range, countOnly: true });
      const current = header?.revision ?? 0;
      const known = ifNoneMatch === undefined || ifNoneMatch === '*' ? current : (ifNoneMatch[0] ?? 0);
      // A tag from the future means that the cluster was restored.
      const isKnown =
        known === current || (known > 0 && known < current && (await this.#isUnchanged(range, known, count)));
      const mayDiffer = !isKnown || (await this.#waitForChange(range, current));
      if (!mayDiffer && ifNoneMatch !== undefined) return { status: 304, etag: known };
    }
    const key = after === undefined ? range.key : keyAfter(Buffer.concat([prefix, after]));
    const parts = await this.#call(withEncodedResponse(KV.range), { ...range, key, limit, revision });
    const page = splitPage(parts);
    const etag = revision > 0 ? revision : page.revision;
    const last = percentEncode(decodeRow(page.rows.at(-1) ?? []).key.subarray(prefix.length));
    const next = `${kvPathPrefix}${percentEncode(prefix)}?prefix&limit=${limit}&revision=${etag}&after=${last}`;
    return (
      this.#checkRead(etag) ?? {
        status: 200,
        etag,
        heldBytes: countPartBytes(parts),
        json: formatPage(page, etag, next),
      }
    );
  }

  /** Whether a range that now has `count` keys had as many at `revision`, and none of them is newer. */
  async #isUnchanged(
    range: { key: Uint8Array; rangeEnd: Uint8Array },
    revision: number,
    count: number,
  ): Promise<boolean> {
    const compare = [{ ...range, target: CompareTarget.MOD, result: CompareResult.LESS, modRevision: revision + 1 }];
    const success = [{ requestRange: { ...range, revision, countOnly: true } }];
    try {
      return (await this.#call(KV.txn, { compare, success })).responses[0]?.responseRange?.count === count;
    } catch (error) {
      // The revision is compacted.
      if (error instanceof RpcError && error.code === Code.OutOfRange) return false;
      throw error;
    }
  }

  /** Returns the result of a read whose conditions do not hold. */
  #checkRead(etag: number): KvResult | undefined {
    const { ifMatch, ifNoneMatch } = this.#request;
    if (ifMatch !== undefined && !matchesTags(ifMatch, etag)) return conditionFailed;
    return matchesTags(ifNoneMatch, etag) ? { status: 304, etag } : undefined;
  }

  get #isConditional(): boolean {
    return this.#request.ifMatch !== undefined || this.#request.ifNoneMatch !== undefined;
  }

  /** Writes in a transaction. Resolves with undefined if the conditions do not hold. */
  async #writeIf(write: MessageInit<RequestOp>): Promise<ResponseOp | undefined> {
    const { key, ifMatch, ifNoneMatch = [] } = this.#request;
    const conditions: [CompareResult, number][] =
      ifNoneMatch === '*'
        ? [[CompareResult.EQUAL, 0]]
        : ifNoneMatch.filter((tag) => tag > 0).map((tag) => [CompareResult.NOT_EQUAL, tag]);
    if (ifMatch === '*') conditions.push([CompareResult.GREATER, 0]);
    else if (ifMatch !== undefined) {
      // A transaction has no "or", so a read picks the candidate among several tags.
      const tag =
        ifMatch.length === 1 ? ifMatch[0] : (await this.#call(KV.range, { key, keysOnly: true })).kvs[0]?.modRevision;
      // The tag "0" stands for a missing key.
      if (!ifMatch.includes(tag ?? 0)) return undefined;
      conditions.push([CompareResult.EQUAL, tag ?? 0]);
    }
    const compare = conditions.map(([result, modRevision]) => ({
      key,
      target: CompareTarget.MOD,
      result,
      modRevision,
    }));
    return (await this.#call(KV.txn, { compare, success: [write] })).responses[0];
  }

  /** Resolves with true if the range has changed after `revision`, or may have; with false when the wait is over. */
  #waitForChange(range: { key: Uint8Array; rangeEnd?: Uint8Array }, revision: number): Promise<boolean> {
    // A member without a leader would miss changes, so it must end the wait.
    const metadata = { ...this.#options.metadata, hasleader: 'true' };
    // The wait may outlast the token, which a read has just checked. Later calls still check the user's password and
    // permissions.
    const { peer } = this.#options;
    const user = peer && this.#host.auth?.loginOf(toCallMetadata(metadata), peer);
    this.#options = { ...this.#options, peer: peer && { ...peer, user } };
    const stream = this.#channel.stream(Watch.watch, { ...this.#options, metadata });
    return new Promise((resolve, reject) => {
      const finish = (outcome: boolean | Status): void => {
        timer.cancel();
        stream.onEnd = stream.onMessage = undefined;
        stream.cancel();
        if (typeof outcome === 'boolean') resolve(outcome);
        else reject(new RpcError(outcome));
      };
      const timer = this.#host.clock.after(this.#request.waitMs, () => finish(false));
      // A stream that has lost access ends like a lost connection. The next read reports the real cause.
      stream.onEnd = (status) => finish(status.code === Code.OK || status === noConnectionStatus || status);
      stream.onMessage = ({ events, canceled, compactRevision, cancelReason }) => {
        if (events.length > 0 || compactRevision > 0) finish(true);
        else if (canceled) finish({ code: Code.Unavailable, message: cancelReason });
      };
      stream.send({ createRequest: { ...range, startRevision: revision + 1, fragment: true } });
    });
  }

  #call<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>): Promise<Res> {
    return this.#channel.unary(method, request, this.#options);
  }
}

/** A RangeResponse whose rows are still encoded, since together they may take a gigabyte. */
interface Page {
  revision: number;
  more: boolean;
  readonly rows: MessageParts[];
}

const rangeField = { header: 1, kvs: 2, more: 3 } as const;

function splitPage(parts: MessageParts): Page {
  const page: Page = { revision: 0, more: false, rows: [] };
  for (const field = new FieldReader(parts); field.next();) {
    if (field.number === rangeField.header) page.revision = ResponseHeader.decode(joinParts(field.value())).revision;
    else if (field.number === rangeField.kvs) page.rows.push(field.value());
    else if (field.number === rangeField.more) page.more = true;
  }
  return page;
}

const decodeRow = (parts: MessageParts): KeyValue => KeyValue.decode(joinParts(parts));

function* formatPage({ rows, more }: Page, revision: number, next: string): Generator<string, void> {
  yield `{"revision":${revision},"kvs":[`;
  for (const [i, row] of rows.entries()) {
    const { key, value, modRevision } = decodeRow(row);
    yield i === 0 ? '{' : ',{';
    yield* formatBytesField('key', key);
    yield* formatBytesField('value', value);
    yield `"mod_revision":${modRevision}}`;
  }
  yield `],"more":${more}${more ? `,"next":"${next}"` : ''}}\n`;
}

function* formatBytesField(name: string, bytes: Uint8Array): Generator<string, void> {
  const isText = isValidUtf8(bytes);
  const text = asBuffer(bytes).toString(isText ? 'utf8' : 'base64');
  yield `"${name}${isText ? '' : '_base64'}":"`;
  for (let at = 0; at < text.length; at += sliceChars)
    yield JSON.stringify(text.slice(at, at + sliceChars)).slice(1, -1);
  yield '",';
}

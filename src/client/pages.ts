/** Reads a large key range in pages, all at one revision. */
import type { RangeRequest, RangeResponse } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Code, RpcError } from '../api/status.ts';
import { keyAfter } from '../base/bytes.ts';
import type { CallOptions } from '../wire/channel.ts';
import { etcdErrorName } from './errors.ts';
import type { ClientGetResponse } from './responses.ts';

/** Keys per page, as in etcd's client. Parsing a page takes a few milliseconds. */
export const pageKeys = 1000;

/** etcd counts the remaining keys for each page. So default pages grow until a range has this many, within the bounds. */
const defaultPages = { count: 16, keysMax: 32_768, bytesMax: 1024 * 1024 };

/** Each failure halves the size up to which pages grow, within these bounds. */
const reducedPageBytesMax = 1024 * 1024;
const reducedPageBytesMin = 16 * 1024;
/** The keys of a page that failed are read in at least this many pages. */
const failedPageParts = 16;

/** Memory that a decoded and printed pair takes in addition to its key and value, bytes. Measured: 300 to 1,400. */
const keyValueOverheadBytes = 600;

export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface PageSource {
  call(method: typeof KV.range, request: MessageInit<RangeRequest>, options?: CallOptions): Promise<RangeResponse>;
}

export interface PageLimits {
  /** Pages grow while they are smaller than this, and shrink above four times this size. */
  readonly pageBytes?: number;
  /** Default: the request's `limit`, which is the length of the first page. Without that, the range's size decides. */
  readonly pageKeysMax?: number;
  readonly totalKeysMax?: number;
}

/**
 * Yields at least one page. Each header has the revision at which the pages are read. After a page that is too large or
 * times out, it continues with a single key, so a member that hangs costs only one more timeout.
 * @throws EtcdError with the reason `compacted` if that revision is compacted meanwhile
 */
export async function* readPages(
  client: PageSource,
  request: MessageInit<RangeRequest>,
  options?: CallOptions,
  limits: PageLimits = {},
): AsyncGenerator<ClientGetResponse, void, void> {
  let { key, revision = 0, limit = pageKeys } = request;
  let { pageBytes = Infinity, totalKeysMax: keysLeft = Infinity } = limits;
  let { pageKeysMax = limit } = limits;
  const isDefault = request.limit === undefined && limits.pageKeysMax === undefined;
  let total: number | undefined;
  for (let failed = { keysLeft: 0, limit }; ;) {
    limit = Math.min(limit, keysLeft, failed.keysLeft > 0 ? failed.limit : pageKeysMax);
    let page: ClientGetResponse;
    try {
      page = (await client.call(KV.range, { ...request, key, revision, limit }, options)) as ClientGetResponse;
    } catch (error) {
      if (limit === 1 || options?.signal?.aborted === true || !mayBeTooLarge(error)) throw error;
      failed = { keysLeft: limit, limit: Math.ceil(limit / failedPageParts) };
      pageBytes = Math.max(reducedPageBytesMin, Math.min(reducedPageBytesMax, pageBytes / 2));
      limit = 1;
      continue;
    }
    if (revision <= 0) revision = page.header?.revision ?? 0;
    // The caller may change the page.
    const last = page.kvs.at(-1);
    if (last !== undefined) key = keyAfter(last.key);
    const bytes = pageBytes === Infinity ? 0 : totalKeyValueBytes(page.kvs);
    if (isDefault && page.more) pageKeysMax = chooseDefaultPageKeys((total ??= page.count), page.kvs);
    keysLeft -= page.kvs.length;
    failed.keysLeft -= page.kvs.length;
    yield { ...page, header: { ...page.header, revision } };
    if (!page.more || last === undefined || keysLeft <= 0) return;
    if (bytes < pageBytes) limit *= 2;
    for (let next = bytes; next > 4 * pageBytes; next /= 2) limit = Math.ceil(limit / 2);
  }
}

function chooseDefaultPageKeys(total: number, sample: readonly KeyValue[]): number {
  if (!(total > defaultPages.count * pageKeys)) return pageKeys;
  const fitting = (defaultPages.bytesMax * sample.length) / (1 + totalKeyValueBytes(sample));
  return Math.max(pageKeys, Math.ceil(Math.min(total / defaultPages.count, defaultPages.keysMax, fitting)));
}

/**
 * Reads a key from a member, so that the header has the current revision. The filter selects every key, but keeps the
 * leasing layer from using its cache.
 */
export const readCurrentKey = (client: PageSource, key: Uint8Array, options?: CallOptions): Promise<RangeResponse> =>
  client.call(KV.range, { key, revision: 0, minModRevision: 1 }, options);

function mayBeTooLarge(error: unknown): boolean {
  if (!(error instanceof RpcError) || error.unsent) return false;
  if (error.code === Code.ResourceExhausted) return etcdErrorName(error.status) === 'unknown';
  return error.code === Code.DeadlineExceeded;
}

export const totalKeyValueBytes = (kvs: readonly KeyValue[]): number =>
  kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0);

/** The memory of decoded pairs, in bytes. That of small pairs is many times their size. */
export const estimateKeyValueMemory = (kvs: readonly KeyValue[]): number =>
  totalKeyValueBytes(kvs) + kvs.length * keyValueOverheadBytes;

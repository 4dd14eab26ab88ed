/** Reads a large key range in pages, all at one revision. */
import type { RangeRequest } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { keyAfter } from '../base/bytes.ts';
import type { CallOptions } from '../wire/channel.ts';
import type { CallLayer } from './layers/layer.ts';
import type { ClientGetResponse } from './responses.ts';

/** Keys per page, as in etcd's client. Parsing a page takes a few milliseconds. */
export const pageKeys = 1000;

export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/**
 * Yields at least one page. Each header has the revision at which the pages are read.
 * @throws EtcdError with the reason `compacted` if that revision is compacted meanwhile
 */
export async function* readPages(
  client: Pick<CallLayer, 'call'>,
  request: KeyRange & MessageInit<RangeRequest>,
  options?: CallOptions,
): AsyncGenerator<ClientGetResponse, void, void> {
  for (let { key, revision = 0 } = request; ;) {
    const page = (await client.call(
      KV.range,
      { limit: pageKeys, ...request, key, revision },
      options,
    )) as ClientGetResponse;
    if (revision <= 0) revision = page.header.revision;
    const last = page.kvs.at(-1);
    yield { ...page, header: { ...page.header, revision } };
    if (!page.more || last === undefined) return;
    key = keyAfter(last.key);
  }
}

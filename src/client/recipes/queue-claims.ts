/**
 * Where a queue keeps the items that workers have taken. For the queue `app/jobs`, that is `app/__jobs/`, so that a mirror
 * or a grant of `app/` covers them. tsetcd 0.10.0 and earlier wrote them under `__app/jobs/`.
 */
import type { Permission } from '../../api/gen/authpb.ts';
import { coversRange, mergeGrants } from '../../api/granted-ranges.ts';
import { emptyBytes, prefixEnd, utf8Bytes } from '../../base/bytes.ts';
import { quote } from '../../base/text/quote.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { Client } from '../client.ts';
import { EtcdError } from '../errors.ts';
import { isClusterOutageError } from '../failover/outage.ts';
import { fetchGrants } from '../grants.ts';
import { keyWithPrefix } from './keys.ts';

const slash = 0x2f;

export interface ClaimPrefixes {
  /** Contains the other two. */
  readonly prefix: Uint8Array;
  readonly taken: Uint8Array;
  readonly taker: Uint8Array;
}

/** @param queue  the prefix of the items, `NAME/`. `former` is absent if it would equal `current`. */
export function locateClaims(queue: Uint8Array): { readonly current: ClaimPrefixes; readonly former?: ClaimPrefixes } {
  const markAt = (at: number): ClaimPrefixes => {
    const prefix = Buffer.concat([queue.subarray(0, at), utf8Bytes('__'), queue.subarray(at)]);
    return { prefix, taken: keyWithPrefix(prefix, 'taken/'), taker: keyWithPrefix(prefix, 'taker/') };
  };
  // A name may end in a slash itself.
  const parentLength = queue.subarray(0, -2).lastIndexOf(slash) + 1;
  return { current: markAt(parentLength), ...(parentLength > 0 && { former: markAt(0) }) };
}

export const isDenial = (error: unknown): error is EtcdError =>
  error instanceof EtcdError && error.reason === 'permissionDenied';

/** Adds the two prefixes that a call needs to the message of a denial. Its status and reason stay the server's. */
export function rethrowWithPrefixes(error: unknown, queue: Uint8Array, other: Uint8Array): never {
  if (!isDenial(error)) throw error;
  const message = `${error.message}: the queue needs readwrite permission for the prefixes ${quote(queue)} and ${quote(other)}`;
  // `status` is otherwise derived from the message.
  Object.defineProperty(error, 'status', { value: error.status });
  throw Object.assign(error, { stack: error.stack?.replace(error.message, () => message), message });
}

/** A program may create a queue object for each job, so the grants are read once for each client. */
const knownGrants = new WeakMap<Client, readonly Permission[] | undefined>();

/**
 * Whether the client's user may read and write all of `prefixes`, found out without causing a denial. True if the
 * cluster does not tell, or if the grants do not even cover `queue`, as behind a proxy that adds a namespace.
 * @throws EtcdError during an outage
 */
export async function mayAccess(
  client: Client,
  queue: Uint8Array,
  prefixes: readonly Uint8Array[],
  call: CallOptions,
): Promise<boolean> {
  const { user = '', namespace = emptyBytes } = client.connection.identity ?? {};
  if (user === '') return true;
  if (!knownGrants.has(client)) {
    const grants = await fetchGrants({ call: (method, request) => client.call(method, request, call) }, user).catch(
      (error: unknown) => {
        if (!(error instanceof EtcdError) || isClusterOutageError(error) || call.signal?.aborted) throw error;
        return undefined;
      },
    );
    knownGrants.set(client, grants);
  }
  const grants = knownGrants.get(client);
  if (grants === undefined) return true;
  const covers = (prefix: Uint8Array): boolean => {
    const key = Buffer.concat([namespace, prefix]);
    return (['read', 'write'] as const).every((access) =>
      coversRange(mergeGrants(grants, access), { key, rangeEnd: prefixEnd(key) }),
    );
  };
  return !covers(queue) || prefixes.every(covers);
}

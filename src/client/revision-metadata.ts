/** When a key was changed and by which user. tsetcd records this; etcd does not. */
import { History } from '../api/gen/tsetcdpb.ts';
import { Code, RpcError } from '../api/status.ts';
import type { CallLayer } from './layers/layer.ts';

export interface RevisionTimeAndUser {
  /** When the change was made; undefined if only the user is known. */
  readonly time: Date | undefined;
  /**
   * The user who made the change. Empty if authentication is disabled, and for keys whose lease expired or was revoked
   * by root.
   */
  readonly user: string;
}

export type ChangedKey = Uint8Array | ((revision: number) => Uint8Array);

/** Maximum number of revisions in one request; a member returns no more. */
const revisionsMax = 100;

/**
 * Fetches the time and user of each given revision, indexed by revision. Revisions that the member has no record of are
 * left out; with etcd, the result is empty.
 * @param key  a key that was changed at these revisions, or a function that returns one for each
 */
export async function fetchRevisionTimesAndUsers(
  client: Pick<CallLayer, 'call'>,
  key: ChangedKey,
  revisions: readonly number[],
  options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
): Promise<Map<number, RevisionTimeAndUser>> {
  const found = new Map<number, RevisionTimeAndUser>();
  try {
    for (let i = 0; i < revisions.length; i += revisionsMax) {
      const some = revisions.slice(i, i + revisionsMax);
      const keys = typeof key === 'function' ? { key: key(some[0] ?? 0), keys: some.map(key) } : { key };
      const { written } = await client.call(History.written, { ...keys, revisions: some }, options);
      for (const { revision, time, user } of written)
        if (time > 0 || user !== '') found.set(revision, { time: time > 0 ? new Date(time * 1000) : undefined, user });
    }
  } catch (error) {
    if (!(error instanceof RpcError) || error.code !== Code.Unimplemented) throw error;
  }
  return found;
}

/**
 * Whether the member runs tsetcd, detected by calling its History service.
 * @param key  any key that the user may read
 */
export async function isTsetcdMember(
  client: Pick<CallLayer, 'call'>,
  key: Uint8Array,
  options: { readonly timeoutMs: number },
): Promise<boolean> {
  try {
    await client.call(History.written, { key, revisions: [] }, options);
    return true;
  } catch (error) {
    if (error instanceof RpcError && error.code === Code.Unimplemented) return false;
    throw error;
  }
}

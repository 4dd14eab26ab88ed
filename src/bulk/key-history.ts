/** The history of a key: every change that the store still has. */
import { KV } from '../api/gen/methods.ts';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { errors, RpcError } from '../api/status.ts';
import { copyBytes, emptyBytes } from '../base/bytes.ts';
import type { Timer } from '../base/clock.ts';
import type { Client } from '../client/client.ts';
import { EtcdError, WatchCanceledError } from '../client/errors.ts';
import { responseRevision } from '../client/revision.ts';
import { clientClock } from '../client/timers.ts';
import { WatchClient } from '../client/watch.ts';
import type { Watcher } from '../client/watcher.ts';
import { isTsetcdMember } from '../client/revision-metadata.ts';

export interface KeyChange {
  readonly kv: KeyValue;
  readonly deleted: boolean;
  /** The size, in bytes, of a value that was too long to keep; `kv.value` is then empty. */
  readonly omitted?: number | undefined;
}

export type ChangeVisitor = (change: KeyChange) => Promise<void> | void;

export interface KeyHistoryOptions {
  /** Default: the oldest revision that is not compacted. */
  readonly fromRevision?: number | undefined;
  /** Default: the current revision. A future revision counts as the current one. */
  readonly toRevision?: number | undefined;
  /** Returns only this many changes, the newest ones. */
  readonly limit?: number | undefined;
  /**
   * Longest value that is kept, in bytes. Hundreds of versions of a large value would fill the
   * memory. Default: no limit.
   */
  readonly valueBytesMax?: number | undefined;
  /** Longest wait for the next changes, ms. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

export interface KeyHistory {
  /** Sorted, oldest first. */
  readonly changes: readonly KeyChange[];
  /**
   * Changes up to this revision are compacted; the first entry is then the key as of that revision. 0 if nothing is
   * compacted, or if `limit` was reached first.
   */
  readonly compacted: number;
  /** Whether `limit` left out older changes. */
  readonly more: boolean;
}

/** Interval between watch progress requests, ms. */
export const progressPollMs = 100;

/**
 * The most revisions of history that are read from etcd unless the user forces it. For every 1,000 revisions that etcd
 * sends to a watch, it reads all remaining ones, blocking writes meanwhile.
 */
export const etcdHistoryRevisionsMax = 10_000;

/** With a `limit`, at least this many of the newest revisions are read first. */
const windowRevisionsMin = 2000;
/** If the newest revisions have too few changes to fill `limit`, this many times more revisions are read. */
const windowGrowth = 8;

/** A revision that counts as compacted even in a new store, whose compacted revision is -1. */
const alwaysCompacted = -2;

interface RevisionRange extends KeyHistoryOptions {
  readonly from: number;
  readonly to: number;
}

/**
 * Calls `visit` for each change from revision `span.from` to `span.to` inclusive, oldest first.
 * If `visit` returns a promise, the next change waits for it.
 * @returns the compaction revision if `span.from` has been compacted, otherwise undefined
 */
export async function forEachHistoryEvent(
  client: Client,
  range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
  span: Pick<RevisionRange, 'from' | 'to' | 'timeoutMs' | 'signal'>,
  visit: ChangeVisitor,
): Promise<number | undefined> {
  // Use a dedicated stream, so that other watches neither delay nor receive its progress notifications.
  const watches = new WatchClient(client.connection);
  const watcher = watches.watch({ ...range, startRevision: span.from });
  if (span.signal !== undefined) watcher.cancelOn(span.signal);
  let state = 'reading' as 'reading' | 'complete' | 'late';
  const end = (how: typeof state): void => {
    if (state === 'reading') state = how;
    watcher.cancel();
  };
  let timer: Timer | undefined;
  const wait = (): void => {
    timer?.cancel();
    timer = clientClock.after(span.timeoutMs, () => end('late'));
  };
  let probe: Promise<unknown> | undefined;
  // When the key has no recent change, no event marks the end: a progress notification says that
  // everything was delivered.
  const progressTimer = setInterval(() => watches.requestProgress(), progressPollMs);
  wait();
  try {
    for await (const batch of watcher) {
      // The time that `visit` takes, as for a slow reader of its output, does not count against the member.
      if (batch.events.length > 0) timer?.cancel();
      for (const { kv, type } of batch.events) {
        if (kv === undefined || kv.modRevision > span.to) continue;
        const pending = visit({ kv, deleted: type === 1 });
        if (pending instanceof Promise) await pending;
      }
      if (batch.events.length > 0) wait();
      // A batch's header has the store's newest revision even while the watch is still catching up, so use the revision
      // of the last event.
      if ((batch.events.at(-1)?.kv?.modRevision ?? batch.revision) >= span.to) return undefined;
      // The watch client distrusted this progress notification, because older etcd versions send one before the watch
      // has caught up. Check with `hasCaughtUp` instead.
      if (batch.events.length === 0 && batch.revision < responseRevision(batch.raw))
        probe ??= hasCaughtUp(watches, watcher, span.to).then((has) => has && end('complete'));
    }
  } catch (error) {
    if (!(error instanceof WatchCanceledError) || error.compactRevision === 0) throw error;
    return error.compactRevision;
  } finally {
    timer?.cancel();
    clearInterval(progressTimer);
    watches.close();
  }
  if (state === 'complete') return undefined;
  throw new RpcError(state === 'late' ? errors.contextDeadlineExceeded : errors.contextCanceled);
}

/**
 * Waits until a watch has received everything up to revision `to` from an etcd older than 3.4.25 or 3.5.8.
 *
 * etcd serves unsynced watches in rounds. Each round first cancels those that start at a compacted revision, then sends
 * events through the same queue. So a watch that receives nothing between two such cancellations has caught up.
 *
 * @returns false if the watch has ended, or the member does not behave this way
 */
async function hasCaughtUp(watches: WatchClient, watcher: Watcher, to: number): Promise<boolean> {
  const { key, rangeEnd } = watcher.request;
  let before: Position | undefined;
  for (;;) {
    const probe = watches.watch({ key, rangeEnd, startRevision: alwaysCompacted });
    let memberRevision = 0;
    probe.onCreated = (response) => (memberRevision = responseRevision(response));
    const position = await new Promise<Position | undefined>((resolve) => {
      if (probe.ended) resolve(undefined);
      probe.onEnd = () => resolve({ next: watcher.nextRevision, origin: watcher.origin });
    });
    if (position === undefined || (probe.canceledBy?.compactRevision ?? 0) === 0) return false;
    // The watch has caught up if it received nothing since the previous probe. A reconnect changes `origin`, and then
    // the comparison starts over.
    if (position.next === before?.next && position.origin === before.origin) return true;
    before = memberRevision >= to ? position : undefined;
  }
}

interface Position {
  readonly next: number;
  readonly origin: Watcher['origin'];
}

/**
 * Whether the server is etcd, and reading its whole history up to `revision` would block its writes for a long time.
 * @param key  any key that the user may read
 */
export async function isHistoryCostly(
  client: Client,
  key: Uint8Array,
  revision: number,
  timeoutMs: number,
): Promise<boolean> {
  if (revision <= etcdHistoryRevisionsMax || (await isTsetcdMember(client, key, { timeoutMs }))) return false;
  try {
    await client.call(KV.range, { key, revision: revision - etcdHistoryRevisionsMax, countOnly: true }, { timeoutMs });
    return true;
  } catch (error) {
    if (error instanceof EtcdError && error.reason === 'compacted') return false;
    throw error;
  }
}

/**
 * Returns the changes of a key from revision `span.from` to `span.to` inclusive. If `span.from` has been compacted,
 * returns the first revision that is still available instead.
 */
async function readKeyChanges(
  client: Client,
  key: Uint8Array,
  span: RevisionRange,
): Promise<{ changes: KeyChange[]; more: boolean } | number> {
  const { limit = Infinity, valueBytesMax = Infinity } = span;
  const changes: KeyChange[] = [];
  let more = false;
  const cut = (): void => {
    if (changes.length <= limit) return;
    changes.splice(0, changes.length - limit);
    more = true;
  };
  const compacted = await forEachHistoryEvent(client, { key, rangeEnd: new Uint8Array(0) }, span, ({ kv, deleted }) => {
    const { length } = kv.value;
    const isKept = length <= valueBytesMax;
    const own = { ...kv, key, value: isKept ? copyBytes(kv.value) : emptyBytes };
    changes.push(isKept ? { kv: own, deleted } : { kv: own, deleted, omitted: length });
    // Trim only occasionally; the list holds at most twice the limit.
    if (changes.length > 2 * limit) cut();
  });
  cut();
  return compacted ?? { changes, more };
}

/** @throws EtcdError, WatchCanceledError */
export async function readKeyHistory(client: Client, key: Uint8Array, options: KeyHistoryOptions): Promise<KeyHistory> {
  const { timeoutMs, signal } = options;
  const now = await client.call(KV.range, { key }, { timeoutMs, signal });
  const newest = responseRevision(now);
  // Clamp to the current revision, since the watch would otherwise wait for a future one.
  const to = Math.min(options.toRevision || newest, newest);
  // If the key exists, its mod revision is its last change, so the watch can stop at that event. This works even
  // through a proxy that does not answer progress requests.
  const last = Math.min(to, now.kvs[0]?.modRevision ?? to);
  let from = Math.max(1, options.fromRevision ?? 0);
  // Read the newest changes first. They may be enough, and are much cheaper to read from etcd (see
  // `etcdHistoryRevisionsMax`).
  const { limit = Infinity } = options;
  for (let window = Math.max(windowRevisionsMin, 2 * limit); last - window > from; window *= windowGrowth) {
    const found = await readKeyChanges(client, key, { ...options, from: last - window, to: last });
    if (typeof found === 'number') break;
    if (found.more) return { ...found, compacted: 0 };
  }
  let compacted = 0;
  // Another compaction may happen meanwhile: try again.
  for (;;) {
    if (from > to && compacted !== to) return { changes: [], compacted, more: false };
    // Skip the watch if all changes of the key are compacted, since it would never receive an event.
    const isOver = from > to || (compacted > 0 && from > last);
    const found = isOver
      ? { changes: [], more: false }
      : await readKeyChanges(client, key, { ...options, from, to: from > last ? to : last });
    if (typeof found !== 'number') {
      if (compacted === 0) return { ...found, compacted };
      const atCompaction = await client.call(KV.range, { key, revision: compacted }, { timeoutMs, signal });
      const before = found.more
        ? []
        : atCompaction.kvs.filter((kv) => kv.modRevision < from).map((kv) => ({ kv, deleted: false }));
      return { changes: [...before, ...found.changes], compacted, more: found.more };
    }
    compacted = found;
    from = Math.max(from, found + 1);
  }
}

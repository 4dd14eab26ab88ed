/** Remembers when the page first saw each revision, since etcd stores no timestamps. */

interface RevisionTimestamp {
  readonly revision: number;
  /**
   * When the page first saw the revision, in ms since the epoch. Undefined if the change feed was disconnected just
   * before, since the revision may then have been written at any time during the gap.
   */
  readonly at: number | undefined;
}

/** Maximum number of timestamps kept. Above this, every second one is dropped. */
const timestampsMax = 20_000;
/**
 * Longest gap between two messages for which the change feed counts as connected, ms. The server sends one every 15 s.
 */
const pauseMs = 20_000;
let timestamps: RevisionTimestamp[] = [];
let lastMessageAt = -Infinity;

/** Records the time at which the cluster was seen at this revision. Called for each message of the change feed. */
export function recordRevisionTime(revision: number, at = Date.now()): void {
  const isUnbroken = at - lastMessageAt <= pauseMs;
  lastMessageAt = at;
  if (revision <= (timestamps.at(-1)?.revision ?? 0)) return;
  timestamps.push({ revision, at: isUnbroken ? at : undefined });
  if (timestamps.length > timestampsMax)
    timestamps = timestamps.filter((mark, i) => i % 2 === 0 || mark.at === undefined);
}

/** Forgets all revisions, after the store was replaced. */
export function clearRevisionTimes(): void {
  timestamps = [];
  lastMessageAt = -Infinity;
}

/**
 * Returns when a revision was first seen; undefined if it predates the page, or was written while the feed was
 * disconnected.
 */
export function revisionFirstSeenAt(revision: number): Date | undefined {
  const [first] = timestamps;
  if (first === undefined || revision <= first.revision) return undefined;
  const at = timestamps.find((mark) => mark.revision >= revision)?.at;
  return at === undefined ? undefined : new Date(at);
}

/**
 * Formats the time of a revision, with the date unless it is today; empty if unknown. The Swedish locale is used
 * because it formats like ISO 8601.
 * @param time  ms since the epoch, if a member reported it
 */
export function formatRevisionTime(revision: number, time: number | undefined): string {
  const at = time === undefined ? revisionFirstSeenAt(revision) : new Date(time);
  if (at === undefined) return '';
  const clock = at.toTimeString().slice(0, 8);
  return at.toDateString() === new Date().toDateString() ? clock : `${at.toLocaleDateString('sv')} ${clock}`;
}

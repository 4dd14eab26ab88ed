/** Remembers when the page first saw each revision, since etcd stores no timestamps. */

interface RevisionTimestamp {
  readonly revision: number;
  /**
   * Milliseconds since the epoch; undefined if the feed was disconnected just before, so that the revision may be as
   * old as the previous one.
   */
  readonly at: number | undefined;
}

/** Maximum number of timestamps kept. Above this, every second one is dropped. */
const timestampsMax = 20_000;
/** Longest gap between the lines of a connected feed, ms. The server sends one every 15 s. */
const pauseMs = 20_000;
let timestamps: RevisionTimestamp[] = [];
let lastMessageAt = -Infinity;

/** Notes that the store has reached this revision. Called with each line of the feed. */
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

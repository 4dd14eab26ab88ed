/** Remembers when the page first saw each revision, since an etcd stores no times. */

interface RevisionTimestamp {
  readonly revision: number;
  /**
   * Milliseconds since 1970; undefined if the page was cut off before: the revision may be as old as
   * the one before it.
   */
  readonly at: number | undefined;
}

/** Marks that are kept. Above this, every second one is dropped. */
const timestampsMax = 20_000;
/** Longest pause between the lines of an unbroken feed, ms. The server sends one every 15 s. */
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

/** Forgets all revisions: the store is another one. */
export function clearRevisionTimes(): void {
  timestamps = [];
  lastMessageAt = -Infinity;
}

/**
 * Returns when a revision was seen; undefined if it is older than the page, or came while the page
 * was cut off.
 */
export function revisionFirstSeenAt(revision: number): Date | undefined {
  const [first] = timestamps;
  if (first === undefined || revision <= first.revision) return undefined;
  const at = timestamps.find((mark) => mark.revision >= revision)?.at;
  return at === undefined ? undefined : new Date(at);
}

/**
 * The time of a revision, with the date unless it is today; empty if it is unknown. The Swedish format
 * is that of ISO 8601.
 * @param time  ms since 1970, if a member knows it
 */
export function formatRevisionTime(revision: number, time: number | undefined): string {
  const at = time === undefined ? revisionFirstSeenAt(revision) : new Date(time);
  if (at === undefined) return '';
  const clock = at.toTimeString().slice(0, 8);
  return at.toDateString() === new Date().toDateString() ? clock : `${at.toLocaleDateString('sv')} ${clock}`;
}

/**
 * Decides which watches of a stream a progress notification covers.
 *
 * A notification means "every watch has received everything up to this revision", but only for the watches that existed
 * when etcd generated it. etcd queues notifications behind events, but watch confirmations in a separate queue, so the
 * confirmation of a newer watch can overtake a notification:
 *
 *   sent       progress request, create W from revision 3
 *   received   W created, notification 9 (made before W existed), events 3 to 9 of W
 *
 * Notifications do not identify their request, and etcd ignores a request while a watch is catching up. But it responds
 * in order, and at most once per request, which gives a lower bound for the request that a notification answers.
 */
import { compareVersions } from '../base/version.ts';

/**
 * Whether this etcd version sends a progress notification only after all events up to the notification's revision.
 * Before 3.4.25 and 3.5.8, etcd answered each progress request immediately with its newest revision.
 */
export function sendsProgressAfterEvents(version: string): boolean {
  const isBetween = (from: string, to: string): boolean =>
    compareVersions(version, from) >= 0 && compareVersions(version, to) < 0;
  return !isBetween('3.0.0', '3.4.25') && !isBetween('3.5.0', '3.5.8');
}

/**
 * Whether it is safe to request progress unasked.
 * Before 3.5, etcd's gRPC proxy may crash on a request that it does not know.
 */
export const toleratesProgressRequests = (version: string): boolean => compareVersions(version, '3.5.8') >= 0;

/** A watch's position relative to the progress requests of its stream. */
export interface WatchProgressPosition {
  /** The number of progress requests sent on the stream before the watch's create request. */
  readonly requestsBefore: number;
  /** The member's revision when it confirmed the watch. */
  readonly confirmedAt: number;
}

/** The progress requests of one stream. */
export class WatchProgressTracker {
  /** The number of requests sent. */
  sent = 0;
  /**
   * The number of progress requests, counted from the first, that can no longer get a response because the server has
   * already answered or ignored them.
   */
  #settled = 0;

  /**
   * Records that a watch received a response. The server responds in order, so progress requests sent before that watch
   * was created can no longer get a response.
   */
  responded({ requestsBefore }: WatchProgressPosition): void {
    this.#settled = Math.max(this.#settled, requestsBefore);
  }

  /** Records a notification. @param watches  all confirmed watches of the stream */
  notified(revision: number, watches: Iterable<WatchProgressPosition>): void {
    // If the notification's revision is later than the one at which a watch was confirmed, it was generated after that
    // watch was created.
    for (const watch of watches) if (revision > watch.confirmedAt) this.responded(watch);
    this.#settled++;
  }

  /**
   * Whether the last progress notification was certainly generated after this watch was created, and so applies to it.
   */
  covers({ requestsBefore }: WatchProgressPosition): boolean {
    return this.#settled > requestsBefore;
  }
}

/**
 * Remembers the position of watchers whose stream the proxy ended, for lack of a member or of a valid token. A client
 * resumes after its last event, which for quiet keys was compacted long ago. If it returns to this proxy, its parked
 * watch proves that it missed nothing.
 */
import type { EncodedEventBatch } from './event-batch.ts';
import type { ProxyUpstream } from './upstream.ts';
import { broadcastForReceiver, type WatchReceiver } from './watch-group.ts';

/** How long a watch stays parked once the proxy has a member again, ms. */
const parkedMs = 60_000;
/** Maximum number of parked watches. Further clients resume from their last event, as they do at a member. */
const parkedWatchesMax = 250_000;

export interface ParkableWatcher extends WatchReceiver {
  /** Equal for the watchers of one client host that want the same events. */
  readonly parkingKey: string;
  /** The revision at which the client would resume. The watcher has had no event since. */
  readonly resumeRevision: number;
  /** Returns the revision of the first event that the watcher wants. */
  findWanted(batch: EncodedEventBatch, fromRevision: number): number | undefined;
}

/** Follows the shared watch in place of a watcher, up to the first event that its client needs. */
class ParkedWatch implements WatchReceiver {
  nextRevision: number;
  readonly watcher: ParkableWatcher;

  constructor(watcher: ParkableWatcher, nextRevision: number) {
    this.watcher = watcher;
    this.nextRevision = nextRevision;
  }

  events(batch: EncodedEventBatch): void {
    const wanted = this.watcher.findWanted(batch, this.nextRevision);
    if (wanted === undefined) return;
    this.nextRevision = wanted;
    broadcastForReceiver(this)?.remove(this);
  }

  progress(): void {}
  canceled(): void {}
  failed(): void {}
}

export class ParkedWatches {
  readonly #upstream: ProxyUpstream;
  readonly #parked = new Map<string, ParkedWatch>();
  /** A replaced watch keeps its slot until it expires. */
  #freeSlots: number;

  constructor(upstream: ProxyUpstream, capacity = parkedWatchesMax) {
    this.#upstream = upstream;
    this.#freeSlots = capacity;
  }

  park(watcher: ParkableWatcher): void {
    const { parkingKey, resumeRevision } = watcher;
    const broadcast = broadcastForReceiver(watcher);
    const known = this.#parked.get(parkingKey);
    const isCovered = known && broadcastForReceiver(known) && known.watcher.resumeRevision <= resumeRevision;
    if (broadcast === undefined || isCovered || this.#freeSlots === 0) return;
    this.#freeSlots--;
    const parked = new ParkedWatch(watcher, Math.max(watcher.nextRevision, broadcast.nextRevision));
    this.#parked.set(parkingKey, parked);
    const { hub } = broadcast.group;
    hub.enter();
    broadcast.add(parked);
    this.#upstream.whenMemberResponds(() => {
      hub.streams.requestProgressOnce();
      this.#upstream.clock.after(parkedMs, () => {
        if (this.#parked.get(parkingKey) === parked) this.#parked.delete(parkingKey);
        broadcastForReceiver(parked)?.remove(parked);
        hub.leave();
        this.#freeSlots++;
      });
    });
  }

  /** Returns the revision to which a watcher may skip without missing an event; 0 if none is known. */
  findPosition({ parkingKey, nextRevision }: ParkableWatcher): number {
    const parked = this.#parked.get(parkingKey);
    if (parked === undefined || nextRevision < parked.watcher.resumeRevision) return 0;
    return Math.max(parked.nextRevision, broadcastForReceiver(parked)?.nextRevision ?? 0);
  }
}

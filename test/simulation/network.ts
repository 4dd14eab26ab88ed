/** One-way links between machines, with delay, loss, duplication, reordering and partitions. */
import type { SeededRandom } from '../support/seeded-random.ts';
import type { World } from './world.ts';

export interface LinkFaults {
  readonly delayMinMs: number;
  /** The mean of an exponentially distributed delay that is added to `delayMinMs`. */
  readonly delayMeanMs: number;
  readonly loss: number;
  readonly duplicate: number;
  /** Whether the messages on a link arrive in the order in which they were sent. */
  readonly inOrder: boolean;
}

interface Link {
  readonly random: SeededRandom;
  lastArrival: number;
  cut: boolean;
  /** The time at which the link last came up. */
  upSince: number;
  clogUntil: number;
  /** Incremented to drop all messages in flight. */
  epoch: number;
  /** This link's extra latency, which is added to the network's usual delay. */
  extraDelayMs: number;
  bytesPerMs: number;
  /** When the link will have transmitted everything that is queued. */
  busyUntil: number;
}

export class Network {
  faults: LinkFaults;
  readonly counts = { sent: 0, lost: 0, duplicated: 0, cut: 0, reset: 0 };
  readonly #world: World;
  readonly #links = new Map<number, Link>();

  constructor(world: World, faults: LinkFaults) {
    this.#world = world;
    this.faults = faults;
  }

  #link(from: number, to: number): Link {
    const key = from * 64 + to;
    let link = this.#links.get(key);
    if (link === undefined) {
      link = {
        random: this.#world.random(`link ${key}`),
        lastArrival: 0,
        cut: false,
        upSince: 0,
        clogUntil: 0,
        epoch: 0,
        extraDelayMs: 0,
        bytesPerMs: Infinity,
        busyUntil: 0,
      };
      this.#links.set(key, link);
    }
    return link;
  }

  /**
   * Calls `arrive` after the link's delay, unless the message is lost. Packet loss only delays a `reliable` message, as
   * with TCP retransmission, but a cut link drops it too.
   */
  send(from: number, to: number, reliable: boolean, repeatable: boolean, arrive: () => void, plain = false): void {
    const link = this.#link(from, to);
    const { faults } = this;
    this.counts.sent++;
    if (link.cut) {
      this.counts.cut++;
      return;
    }
    if (!reliable && faults.loss > 0 && link.random.float() < faults.loss) {
      this.counts.lost++;
      return;
    }
    this.#deliver(link, reliable, arrive, plain);
    if (repeatable && faults.duplicate > 0 && link.random.float() < faults.duplicate) {
      this.counts.duplicated++;
      this.#deliver(link, false, arrive, plain);
    }
  }

  #deliver(link: Link, ordered: boolean, arrive: () => void, plain: boolean): void {
    const { faults } = this;
    let delay = faults.delayMinMs - Math.log(1 - link.random.float()) * faults.delayMeanMs;
    if (ordered && faults.loss > 0 && link.random.float() < faults.loss) delay += 200;
    let at = Math.max(this.#world.now + delay + link.extraDelayMs, link.clogUntil);
    if (ordered || faults.inOrder) {
      at = Math.max(at, link.lastArrival);
      link.lastArrival = at;
    }
    const { epoch } = link;
    this.#world.at(
      at,
      undefined,
      () => {
        if (link.cut) this.counts.cut++;
        else if (link.epoch !== epoch) this.counts.reset++;
        else arrive();
      },
      plain,
    );
  }

  /** Limits the bandwidth of a link, and adds latency to it. */
  throttle(from: number, to: number, limits: Pick<Link, 'bytesPerMs' | 'extraDelayMs'>): void {
    Object.assign(this.#link(from, to), limits);
  }

  /** Runs `send` once the link has had the time to transmit `bytes`, after those queued earlier. */
  transmit(from: number, to: number, bytes: number, send: () => void): void {
    const link = this.#link(from, to);
    if (link.bytesPerMs === Infinity) return send();
    link.busyUntil = Math.max(link.busyUntil, this.#world.now) + bytes / link.bytesPerMs;
    this.#world.at(link.busyUntil, undefined, send, true);
  }

  cut(from: number, to: number, cut: boolean): void {
    const link = this.#link(from, to);
    if (link.cut && !cut) link.upSince = this.#world.now;
    if (!link.cut && cut) link.epoch++;
    link.cut = cut;
  }

  /** Holds back messages on a link for the next `ms`. */
  clog(from: number, to: number, ms: number): void {
    this.#link(from, to).clogUntil = this.#world.now + ms;
  }

  /** Resets the connections between two machines, dropping all messages in flight. */
  reset(a: number, b: number): void {
    for (const link of [this.#link(a, b), this.#link(b, a)]) {
      link.epoch++;
      link.upSince = this.#world.now;
    }
  }

  isCut(from: number, to: number): boolean {
    return this.#link(from, to).cut;
  }

  /** Returns the time since which the link has been up in both directions, or undefined if either is cut. */
  upSince(a: number, b: number): number | undefined {
    const [x, y] = [this.#link(a, b), this.#link(b, a)];
    return x.cut || y.cut ? undefined : Math.max(x.upSince, y.upSince);
  }

  healAll(): void {
    for (const link of this.#links.values()) {
      if (link.cut) link.upSince = this.#world.now;
      link.cut = false;
      link.clogUntil = 0;
    }
  }
}

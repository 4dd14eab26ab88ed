/**
 * Unique ids for requests and leases: bits 63…48 are the low 16 bits of the member id, 47…8 the low
 * 40 bits of Unix milliseconds, 7…0 a counter that carries over into the time. In etcd the time is
 * that of the member's start. Here it follows the clock.
 *
 * No id may be issued twice, even by a member that restarted: a caller could get the answer to an
 * earlier request. The clock may have been set back since then, and the last saved time may be too
 * old. So after a start, ids begin some seconds ahead of both the clock and the saved time. If the
 * saved time is lost, the highest bit of the time differs from that in ids that follow the clock.
 * Source: peer protocol, "Identity".
 */
import type { MemberId } from '../../raft/types.ts';

const two32 = 4294967296;
/** The milliseconds in an id wrap around after this many: 34 years. */
const msRange = 2 ** 40;
/**
 * How far ids begin ahead of the clock after a start. Longer than the newest time may remain
 * unsaved, and than clocks are usually set back.
 */
const aheadMs = 10_000;
/**
 * When the newest time was lost, earlier ids may be ahead of the clock: it may have been set back
 * by up to this many ms.
 */
const setBackMs = 600_000;

export class RequestIdGenerator {
  /** The upper 16 bits, at their position in the high word. */
  readonly #prefix: number;
  /** The time in the newest id, ms since 1970, and its counter. */
  #idMs: number;
  #count = 0;

  readonly #followsClock: boolean;
  /** The latest time that the clock has shown, ms since 1970. */
  #clockMs: number;

  /**
   * @param savedMs  the last saved value of `newestMs` before the start; 0 for a new member;
   * undefined if it is unknown
   */
  constructor(memberId: MemberId, wallMs: number, savedMs?: number) {
    this.#prefix = (Number(memberId & 0xffffn) << 16) >>> 0;
    this.#followsClock = savedMs !== undefined;
    this.#clockMs = Math.max(wallMs, savedMs ?? 0);
    this.#idMs = Math.floor(firstMs(wallMs, savedMs));
  }

  /** Updates the time for later ids. It never goes back, so that no id is issued twice. */
  advanceTime(wallMs: number): void {
    if (!this.#followsClock) return;
    if (wallMs > this.#clockMs) this.#clockMs = wallMs;
    if (wallMs >= this.#idMs + 1) {
      this.#idMs = Math.floor(wallMs);
      this.#count = 0;
    }
  }

  /**
   * The time that the next start needs, ms since 1970. Save it regularly. That start adds at least
   * `aheadMs`, so its ids begin after the newest one, even if the clock is still behind.
   */
  newestMs(wallMs: number): number {
    return this.#followsClock ? Math.max(this.#clockMs, this.#idMs + 1 - aheadMs) : wallMs + setBackMs;
  }

  /** The lower 48 bits of a new id. They identify a request within this member. */
  nextLow(): number {
    const count = this.#count + 1;
    this.#idMs += count >> 8;
    this.#count = count & 255;
    return (this.#idMs % msRange) * 256 + this.#count;
  }

  /** The high word of the id with these lower 48 bits. */
  high(low: number): number {
    return (this.#prefix + Math.floor(low / two32)) >>> 0;
  }

  id(low: number): bigint {
    return (BigInt(this.high(low)) << 32n) | BigInt(low % two32);
  }

  /** The lower 48 bits of an id of this member; −1 for ids of other members. */
  lowOf(id: bigint): number {
    const high = Number(id >> 32n);
    if ((high & 0xffff0000) >>> 0 !== this.#prefix) return -1;
    return (high & 0xffff) * two32 + Number(id & 0xffffffffn);
  }
}

/**
 * The time in the first id after a start. Two starts with the same saved time differ by the clock.
 */
function firstMs(wallMs: number, savedMs: number | undefined): number {
  if (savedMs === undefined) return wallMs + msRange / 2;
  if (savedMs === 0) return wallMs;
  return wallMs >= savedMs ? wallMs + aheadMs : savedMs + 2 * aheadMs + (wallMs % aheadMs);
}

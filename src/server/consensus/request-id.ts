/**
 * Unique ids for requests and leases: bits 63…48 are the low 16 bits of the member id, 47…8 the low 40 bits of Unix
 * milliseconds, 7…0 a counter that carries over into the timestamp. In etcd the timestamp is the member's start time.
 * Here it follows the clock.
 *
 * No id may be issued twice, even across a restart: a caller could get the response to an earlier request. The clock
 * may have been set back since the last run, and the last saved timestamp may be out of date. So after startup, ids
 * begin a few seconds ahead of both the clock and the saved timestamp. If the saved timestamp is lost, the highest
 * timestamp bit is flipped, so that ids cannot collide with those that follow the clock.
 */
import type { MemberId } from '../../raft/types.ts';

const two32 = 4294967296;
/** The timestamp in an ID wraps around after this many milliseconds (34 years). */
const msRange = 2 ** 40;
/**
 * How far ahead of the clock the timestamps in IDs begin after startup. It exceeds both the interval at which the
 * newest timestamp is saved and a typical backward clock adjustment.
 */
const aheadMs = 10_000;
/**
 * The largest backward clock adjustment to allow for, ms. If the saved timestamp was lost, IDs from earlier runs may be
 * this far ahead of the clock.
 */
const setBackMs = 600_000;

export class RequestIdGenerator {
  /** The upper 16 bits of every ID (from the member ID), shifted to their position in the high 32-bit word. */
  readonly #prefix: number;
  /** The timestamp in the newest id, Unix ms, and its counter. */
  #idMs: number;
  #count = 0;

  readonly #followsClock: boolean;
  /** The highest wall-clock time seen so far, Unix ms. */
  #clockMs: number;

  /**
   * @param savedMs  the last value of `newestMs` saved before startup; 0 for a new member; undefined if it is unknown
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
   * Returns the id timestamp to persist for the next startup, Unix ms. Save it regularly. The next startup adds at
   * least `aheadMs` to it, so new ids come after all earlier ones even if the clock is behind.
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
 * The timestamp of the first id after startup. It always depends on the clock, so that two startups with the same saved
 * timestamp do not issue the same ids.
 */
function firstMs(wallMs: number, savedMs: number | undefined): number {
  if (savedMs === undefined) return wallMs + msRange / 2;
  if (savedMs === 0) return wallMs;
  return wallMs >= savedMs ? wallMs + aheadMs : savedMs + 2 * aheadMs + (wallMs % aheadMs);
}

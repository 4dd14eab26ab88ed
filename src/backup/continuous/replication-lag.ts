/** Until when a line has all changes, and why newer ones do not arrive. */
import type { Clock } from '../../base/clock.ts';
import type { ChainTailChecksums } from './tail-checksums.ts';

/** What changes need to arrive: a cluster that answers, and a watch. */
export type RecorderFaultSource = 'cluster' | 'watch';

/** If a time is this much later than now, the clock was set back since, ms. */
const clockSetBackMs = 60_000;

/** After this time without an answer that shows the line to be complete, it counts as behind, ms. */
const lagThresholdMs = 10_000;

export class ReplicationLag {
  readonly #tail: ChainTailChecksums;
  readonly #clock: Clock;
  #coveredMs: number;
  #beatMs: number;
  /** The process did not run for a while, so changes may have waited in its connection. */
  #hasSlept = false;
  /** The cluster was at this revision at this time, and the line is not there yet. */
  #ahead: { readonly revision: number; readonly atMs: number } | undefined;
  /** When the cluster last answered that it tells its revision to users only. */
  #refusedMs = -Infinity;
  #fault: string | undefined;
  #failedMs = 0;
  /** What has failed since changes last arrived. */
  readonly #failed = new Set<RecorderFaultSource>();

  /** @param coveredMs  the line has all changes until this time */
  constructor(tail: ChainTailChecksums, coveredMs: number, clock: Clock) {
    this.#tail = tail;
    this.#clock = clock;
    this.#beatMs = clock.wall();
    this.#coveredMs = coveredMs;
  }

  /** Records that the cluster was at this revision, or at a later one, at this time. */
  saw(revision: number, atMs: number): void {
    // While changes are made all the time, the line is never at the cluster's revision. So the
    // earlier answer counts until its revision has arrived.
    const { coveredMs } = this;
    if ((coveredMs < atMs || coveredMs > atMs + clockSetBackMs) && this.#ahead === undefined)
      this.#ahead = { revision, atMs };
  }

  /** Until this time, the line has all changes. */
  get coveredMs(): number {
    const ahead = this.#ahead;
    if (ahead !== undefined && ahead.revision <= this.#tail.last) {
      this.#coveredMs = ahead.atMs;
      this.#ahead = undefined;
    }
    return this.#coveredMs;
  }

  /**
   * Up to which revision the changes that arrive now may have waited at a member that hung; 0 if none
   * have. Then their arrival does not tell when they were made.
   *
   * @param last  the last one that arrives
   */
  lastLateRevision(last: number): number {
    this.beat();
    if (this.#hasSlept) return last;
    const nowMs = this.#clock.wall();
    if (nowMs - Math.max(this.coveredMs, this.#refusedMs) <= lagThresholdMs) return 0;
    const ahead = this.#ahead;
    // Later changes were made after the answer.
    return ahead === undefined || nowMs - ahead.atMs > lagThresholdMs ? last : ahead.revision;
  }

  /** Call this every second. */
  beat(): void {
    const nowMs = this.#clock.wall();
    this.#hasSlept ||= nowMs - this.#beatMs > lagThresholdMs;
    this.#beatMs = nowMs;
  }

  /** Call this when the cluster has answered: changes no longer wait in the connection. */
  markResponsive(): void {
    this.#hasSlept = false;
  }

  /** Call this when the cluster requires a user. Its answer shows that it does not hang. */
  refused(): void {
    this.#refusedMs = this.#clock.wall();
  }

  /** What keeps changes from arriving. Undefined if nothing does. */
  get fault(): string | undefined {
    return this.#fault;
  }

  /** Records a failure. @returns whether it is the first one of its kind since changes arrived */
  fails(what: RecorderFaultSource, fault: string): boolean {
    this.#fault = fault;
    this.#failedMs = this.#clock.wall();
    const isFirst = !this.#failed.has(what);
    this.#failed.add(what);
    return isFirst;
  }

  /**
   * Ends a fault, if all changes that it held up have arrived.
   * @param isOpen  whether there is a watch, which quiet clusters do not show otherwise
   * @returns whether there was a fault, and it has ended
   */
  tryClearFault(isOpen: boolean): boolean {
    this.#failedMs = Math.min(this.#failedMs, this.#clock.wall());
    if (this.#fault === undefined || !isOpen || this.coveredMs <= this.#failedMs) return false;
    this.#fault = undefined;
    this.#failed.clear();
    return true;
  }
}

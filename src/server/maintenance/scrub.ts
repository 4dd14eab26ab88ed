/**
 * Reads all segments of the store in the background, so that a disk fault is found while the other members' copies are
 * still good. The store and `CorruptRowHandler` repair what is found. The scrub itself affects no request.
 */
import type { Clock } from '../../base/clock.ts';
import type { Random } from '../../base/random.ts';
import { sleep } from '../../base/sleep.ts';
import type { LogBackend } from '../../store/revlog/log-backend.ts';
import type { SegmentCheck, SegmentCheckResult } from '../../store/revlog/repair/segment-check.ts';

/** Bytes that are read and verified at a time: less than 1 ms on the event loop. */
const chunkBytes = 256 * 1024;
/** The longest pause between two chunks of a segment, ms. A full segment then takes four minutes. */
const chunkPauseMsMax = 1000;
/** The longest time before the first pass, ms. A member that has just started has more urgent work. */
const firstPassMsMax = 60_000;

export interface ScrubOptions {
  readonly clock: Clock;
  readonly random: Pick<Random, 'u32'>;
  /** The time over which one pass is spread, ms. */
  readonly intervalMs: number;
  /** Returns the current store. */
  readonly store: () => Pick<LogBackend, 'segmentChecks'>;
}

export class StoreScrub {
  readonly #options: ScrubOptions;
  readonly #stopped = new AbortController();
  /** When the last complete pass ended, Unix ms; 0 before the first. */
  completedAtMs = 0;

  constructor(options: ScrubOptions) {
    this.#options = options;
  }

  /** Scrubs until `stop`. */
  async run(): Promise<void> {
    const { clock, intervalMs } = this.#options;
    await this.#sleep(Math.min(intervalMs, firstPassMsMax));
    while (!this.#stopped.signal.aborted) {
      const startMs = clock.mono();
      if (await this.#pass(startMs)) this.completedAtMs = clock.wall();
      await this.#sleep(startMs + intervalMs - clock.mono());
    }
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** @returns whether every segment was read */
  async #pass(startMs: number): Promise<boolean> {
    const { clock, random, intervalMs } = this.#options;
    const store = this.#options.store();
    const checks = store.segmentChecks();
    // No progress is stored, so begin anywhere: a member that restarts often still reaches all segments.
    checks.push(...checks.splice(0, random.u32() % checks.length));
    const msPerByte = intervalMs / Math.max(1, sum(checks.map(({ bytes }) => bytes)));
    let dueMs = startMs;
    let isComplete = true;
    for (const [check, bytes] of checks.map((c) => [c, c.bytes] as const)) {
      await this.#sleep(dueMs - clock.mono());
      dueMs += bytes * msPerByte;
      const result = await this.#read(check, Math.min(chunkPauseMsMax, (chunkBytes * msPerByte) / 2));
      if (this.#stopped.signal.aborted || this.#options.store() !== store) return false;
      isComplete &&= result !== 'skipped';
    }
    return isComplete;
  }

  async #read(check: SegmentCheck, pauseMs: number): Promise<SegmentCheckResult> {
    const buffer = Buffer.allocUnsafeSlow(chunkBytes);
    while (!this.#stopped.signal.aborted) {
      const result = await new Promise<SegmentCheckResult>((resolve) => check.next(buffer, resolve));
      if (result !== 'more') return result;
      await this.#sleep(pauseMs);
    }
    return 'skipped';
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#options.clock, Math.max(0, ms), this.#stopped.signal);
  }
}

const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0);

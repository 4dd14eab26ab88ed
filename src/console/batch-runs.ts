/**
 * Schedules running batches (changes of many keys). Batches that touch the same keys run sequentially, in request
 * order: a deletion running concurrently with its undo would leave only some keys deleted.
 *
 * A browser connection can drop silently, leaving a batch running with no page to control it. So all of the user's open
 * pages are notified of the batch and can stop it.
 */
import { once } from 'node:events';
import { compareBytes, isUnboundedRangeEnd } from '../base/bytes.ts';
import type { Clock } from '../base/clock.ts';
import { BadRequest, exclusiveEnd, toAccessRange, type WireRange } from './bytes.ts';
import { type JobSpec, JobStore } from './jobs.ts';
import type { BatchProgressMessage, JsonBytes, RunningBatch } from './protocol.ts';

/** A browser tab that does not read a batch's progress message within this many ms counts as disconnected. */
const pageStallTimeoutMs = 30_000;
/** How long the planning of a new batch waits for running batches on the same keys to finish, ms. */
const planMs = 2_000;

/** Describes one run of a batch. After a lost connection, the page retries with the same `id`. */
export interface BatchRunOptions extends Pick<JobSpec, 'id' | 'user' | 'plan' | 'ranges'> {
  readonly what: RunningBatch['what'];
  /** Aborted when the page has disconnected. */
  readonly page: AbortSignal;
  readonly clock: Clock;
  readonly send: (line: BatchProgressMessage) => Promise<void>;
}

export class BatchRunScheduler {
  readonly jobs = new JobStore();
  readonly #runs = new Set<BatchRun>();
  readonly #listeners = new Set<() => void>();

  /**
   * Schedules a batch. Stops an earlier batch that this one retries or undoes.
   * @param work  starts when all earlier batches on the same keys have finished
   */
  async run(options: BatchRunOptions, work: (run: BatchRun) => Promise<void>): Promise<void> {
    const run = new BatchRun(options);
    const replaced = [...this.#runs].filter((one) => replaces(options, one.options));
    const earlier = [...this.#runs].filter(
      (one) => replaced.includes(one) || rangesOverlap(one.options.ranges, options.ranges),
    );
    for (const one of replaced) one.stop();
    this.#runs.add(run);
    this.notifyListeners();
    try {
      if (earlier.some((one) => !one.signal.aborted)) await run.report({ done: 0, lost: 0, lostKeys: [], waits: true });
      await Promise.race([Promise.all(earlier.map(({ ended }) => ended)), run.stopped]);
      if (run.signal.aborted) throw run.refusal;
      await work(run);
    } finally {
      this.#runs.delete(run);
      run.end();
      this.notifyListeners();
    }
  }

  /**
   * Resolves when no batch is running on these keys. A plan computed during a batch would list only some of the
   * intended keys.
   * @throws BadRequest on timeout
   */
  async rest(ranges: readonly WireRange[], clock: Clock): Promise<void> {
    const running = [...this.#runs].filter(({ options }) => rangesOverlap(options.ranges, ranges));
    if (running.length === 0) return;
    const isOver = await new Promise<boolean>((resolve) => {
      const timer = clock.after(planMs, () => resolve(false));
      void Promise.all(running.map(({ ended }) => ended)).then(() => {
        timer.cancel();
        resolve(true);
      });
    });
    if (!isOver)
      throw new BadRequest(
        'These keys are being changed, perhaps in another tab. Stop that change, or try again when it has finished.',
      );
  }

  /** The running batches started by this user's pages. */
  of(user: string): readonly RunningBatch[] {
    return [...this.#runs]
      .filter(({ options }) => options.user === user)
      .map(({ options: { id, what, ranges }, done }) => ({
        id,
        what,
        key: ranges[0] === undefined ? '' : toAccessRange(ranges[0]).start,
        ranges: ranges.length,
        done,
      }));
  }

  /**
   * The batches that are running or were interrupted. If the console exited now, they could no longer be resumed or
   * undone.
   */
  get unfinished(): readonly { readonly keys: readonly JsonBytes[]; readonly revision: number }[] {
    return this.jobs.all
      .filter(({ isActive, isOffered }) => isActive || isOffered)
      .map(({ spec: { ranges, revision } }) => ({ keys: ranges.map((range) => toAccessRange(range).start), revision }));
  }

  /** Stops a batch, and resolves when it has finished. */
  async stop(user: string, id: string): Promise<void> {
    const run = [...this.#runs].find(({ options }) => options.user === user && options.id === id);
    run?.stop();
    await run?.ended;
  }

  /** Calls `listener` when a batch starts, finishes or is resumed. Returns an unsubscribe function. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  notifyListeners(): void {
    for (const listener of this.#listeners) listener();
  }
}

export class BatchRun {
  readonly options: BatchRunOptions;
  readonly ended: Promise<void>;
  /** Resolves when the batch is asked to stop. */
  readonly stopped: Promise<unknown>;
  /** Aborted when the batch must stop writing. */
  readonly signal: AbortSignal;
  done = 0;
  end: () => void = () => undefined;
  readonly #stop = new AbortController();

  constructor(options: BatchRunOptions) {
    this.options = options;
    this.ended = new Promise((resolve) => (this.end = resolve));
    const signal = (this.signal = AbortSignal.any([options.page, this.#stop.signal]));
    this.stopped = signal.aborted ? Promise.resolve() : once(signal, 'abort');
  }

  readonly stop = (): void => this.#stop.abort();

  /**
   * Sends a progress line to the browser page. Stops the batch if the page does not read the line in time.
   * @returns whether the line was sent
   */
  async report(line: BatchProgressMessage): Promise<boolean> {
    this.done = line.done;
    const { page, clock, send } = this.options;
    if (page.aborted) return false;
    const timer = clock.after(pageStallTimeoutMs, this.stop);
    // The page may disconnect at any moment, which also aborts this batch.
    const sent = send(line).then(() => true);
    return Promise.race([sent.catch(() => false), this.stopped.then(() => false)]).finally(() => timer.cancel());
  }

  /** The error for a batch that was stopped while its page is still connected. */
  get refusal(): Error {
    return new BadRequest('This change was stopped in another tab, or is being undone.');
  }
}

function replaces(next: BatchRunOptions, before: BatchRunOptions): boolean {
  if (next.user !== before.user) return false;
  return next.id === before.id || (next.plan === before.plan && next.what === 'back' && before.what !== 'back');
}

/** Whether two sorted lists of ranges have a key in common. */
export function rangesOverlap(some: readonly WireRange[], others: readonly WireRange[]): boolean {
  const isBefore = (a: WireRange, b: WireRange): boolean =>
    !isUnboundedRangeEnd(exclusiveEnd(a)) && compareBytes(exclusiveEnd(a), b.key) <= 0;
  for (let i = 0, k = 0; ;) {
    const [a, b] = [some[i], others[k]];
    if (a === undefined || b === undefined) return false;
    if (isBefore(a, b)) i++;
    else if (isBefore(b, a)) k++;
    else return true;
  }
}

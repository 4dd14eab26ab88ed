/**
 * The changes of many keys that are under way. Those that touch the same keys run one after the
 * other, in the order in which they were asked for: a deletion and its undo at the same time would
 * leave some keys deleted and others not.
 *
 * A connection can die without a word, and then its page is gone while its change goes on. So every
 * page of the same user hears of the change, and can stop it.
 */
import { once } from 'node:events';
import { compareBytes, isUnboundedRangeEnd } from '../base/bytes.ts';
import type { Clock } from '../base/clock.ts';
import { BadRequest, exclusiveEnd, toAccessRange, type WireRange } from './bytes.ts';
import { type JobSpec, JobStore } from './jobs.ts';
import type { BatchProgressMessage, JsonBytes, RunningBatch } from './protocol.ts';

/** A page that has taken no line for this long, ms, is gone. */
const pageStallTimeoutMs = 30_000;
/** A plan waits this long for changes of its keys to end, ms. */
const planMs = 2_000;

/** A page that has lost a run asks again under the same `id`. */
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
   * Adds a change. It stops an earlier one that its page has lost, or that it undoes.
   * @param work  begins when all earlier changes of the same keys have ended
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
   * Resolves when no change of these keys is under way. A plan that was made in the midst of one would
   * list only some of the keys that its user means.
   * @throws BadRequest if that takes too long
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
        'These keys are being changed, perhaps by another page. Stop that, or try again when it has ended.',
      );
  }

  /** The changes that this user's pages have begun. */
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

  /** The changes that are lost when the console ends: those under way, and interrupted ones. */
  get unfinished(): readonly { readonly keys: readonly JsonBytes[]; readonly revision: number }[] {
    return this.jobs.all
      .filter(({ isActive, isOffered }) => isActive || isOffered)
      .map(({ spec: { ranges, revision } }) => ({ keys: ranges.map((range) => toAccessRange(range).start), revision }));
  }

  /** Stops a change, and resolves when it has ended. */
  async stop(user: string, id: string): Promise<void> {
    const run = [...this.#runs].find(({ options }) => options.user === user && options.id === id);
    run?.stop();
    await run?.ended;
  }

  /** Calls `listener` when a change begins, ends or was taken up again. Returns a function that ends this. */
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
  /** Resolves when the change is to stop. */
  readonly stopped: Promise<unknown>;
  /** Aborted when nothing more may be written. */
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

  /** Sends a line to the page, and stops if the page takes none any more. Resolves to whether it was sent. */
  async report(line: BatchProgressMessage): Promise<boolean> {
    this.done = line.done;
    const { page, clock, send } = this.options;
    if (page.aborted) return false;
    const timer = clock.after(pageStallTimeoutMs, this.stop);
    // The page may go at any moment, which also aborts this change.
    const sent = send(line).then(() => true);
    return Promise.race([sent.catch(() => false), this.stopped.then(() => false)]).finally(() => timer.cancel());
  }

  /** The error of a change that was stopped while its page is there. */
  get refusal(): Error {
    return new BadRequest('This was stopped in another tab, or is being undone.');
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

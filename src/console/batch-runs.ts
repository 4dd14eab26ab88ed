/**
 * The changes of many keys that are under way. Those that touch the same keys run one after the
 * other, in the order in which they were asked for: a deletion and its undo at the same time would
 * leave some keys deleted and others not.
 *
 * A connection can die without a word, and then its page is gone while its change goes on. So every
 * page of the same user hears of the change, and can stop it.
 */
import { compareBytes, isUnboundedRangeEnd, keyAfter } from '../base/bytes.ts';
import type { Clock } from '../base/clock.ts';
import { BadRequest, toAccessRange, type WireRange } from './bytes.ts';
import { InterruptedBatchStore } from './interrupted-batches.ts';
import type { BatchProgressMessage, JsonBytes, RunningBatch } from './protocol.ts';

/** A page that has taken no line for this long, ms, is gone. */
const pageStallTimeoutMs = 30_000;
/** Undos that are remembered, to refuse changes that were planned before them. */
const undosMax = 20;
/** A plan waits this long for changes of its keys to end, ms. */
const planMs = 2_000;

export interface BatchRunOptions {
  /** Chosen by the page. A page that has lost a change asks again under the same id. */
  readonly id: string;
  readonly user: string;
  readonly what: RunningBatch['what'];
  /** The keys that may be written. */
  readonly ranges: readonly WireRange[];
  /** Equal for a change and for its undo. */
  readonly plan: string;
  /** The revision of the plan. */
  readonly revision: number;
  /** Keys that an undo leaves alone. */
  readonly except: readonly JsonBytes[];
  /** Aborted when the page has disconnected. */
  readonly page: AbortSignal;
  readonly clock: Clock;
  readonly send: (line: BatchProgressMessage) => Promise<void>;
}

export const isUndoBatch = ({ what }: Pick<BatchRunOptions, 'what'>): boolean => what === 'restore' || what === 'back';

export class BatchRunScheduler {
  readonly interrupted = new InterruptedBatchStore(() => this.#notifyListeners());
  readonly #runs = new Set<BatchRun>();
  readonly #listeners = new Set<() => void>();
  /** The newest undos that have ended. */
  #undos: readonly BatchRun[] = [];

  /**
   * Adds a change. It stops an earlier one that its page has lost, or that it undoes.
   * @param work  begins when all earlier changes of the same keys have ended
   * @throws BadRequest if an undo has brought back some of the keys since the change was planned:
   * these would stay, and the others would not
   */
  async run(options: BatchRunOptions, work: (run: BatchRun) => Promise<void>): Promise<void> {
    const run = new BatchRun(options);
    const replaced = [...this.#runs].filter((one) => replaces(options, one.options));
    const earlier = [...this.#runs].filter(
      (one) => replaced.includes(one) || overlap(one.options.ranges, options.ranges),
    );
    for (const one of replaced) one.stop();
    this.#runs.add(run);
    this.#notifyListeners();
    try {
      if (earlier.some((one) => !one.signal.aborted)) await run.tell({ done: 0, lost: 0, lostKeys: [], waits: true });
      await Promise.race([Promise.all(earlier.map(({ ended }) => ended)), run.stopped]);
      const isOutdated = this.#undos.some(
        (undo) => undo.written > options.revision && overlap(undo.options.ranges, options.ranges),
      );
      if (isOutdated && !isUndoBatch(options))
        throw new BadRequest(
          'Keys were brought back after you had been asked: nothing was changed. Close this and look again.',
          'outdated',
        );
      await work(run);
    } finally {
      this.#runs.delete(run);
      if (isUndoBatch(options)) this.#undos = [...this.#undos, run].slice(-undosMax);
      run.end();
      this.#notifyListeners();
    }
  }

  /**
   * Resolves when no change of these keys is under way. A plan that was made in the midst of one would
   * list only some of the keys that its user means.
   * @throws BadRequest if that takes too long
   */
  async rest(ranges: readonly WireRange[], clock: Clock): Promise<void> {
    const running = [...this.#runs].filter(({ options }) => overlap(options.ranges, ranges));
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

  /** Notes the revision at which a change is planned. Undos of later revisions were in another store. */
  notePlan(revision: number): void {
    this.#undos = this.#undos.filter(({ written }) => written <= revision);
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
    return [
      ...[...this.#runs].map(({ options: { ranges, revision } }) => ({
        keys: ranges.map((range) => toAccessRange(range).start),
        revision,
      })),
      ...this.interrupted.all
        .filter(({ settled }) => !settled)
        .map(({ batch, revision }) => ({
          keys: 'ranges' in batch ? batch.ranges.map(({ start }) => start) : [batch.from, batch.to],
          revision,
        })),
    ];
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

  #notifyListeners(): void {
    for (const listener of this.#listeners) listener();
  }
}

export class BatchRun {
  readonly options: BatchRunOptions;
  readonly ended: Promise<void>;
  /** Resolves when the change is to stop. */
  readonly stopped: Promise<void>;
  done = 0;
  /** The revision of the last transaction; 0 if there was none. */
  written = 0;
  /** Whether keys may have been changed. */
  begun = false;
  /** The last key that may have been changed. */
  reached: Uint8Array | undefined;
  /** Whether all was done. */
  isOver = false;
  /** Whether its page has got the last line. */
  isHeard = false;
  readonly lostKeys: JsonBytes[] = [];
  readonly #stop = new AbortController();
  #end: () => void = () => undefined;

  constructor(options: BatchRunOptions) {
    this.options = options;
    this.ended = new Promise((resolve) => (this.#end = resolve));
    const { signal } = this.#stop;
    this.stopped = new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    if (options.page.aborted) this.stop();
    else options.page.addEventListener('abort', this.stop, { once: true });
  }

  /** Aborted when nothing more may be written. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  readonly stop = (): void => this.#stop.abort();

  /** Sends a line to the page, and stops if the page takes none any more. */
  async tell(line: BatchProgressMessage): Promise<void> {
    this.done = line.done;
    this.lostKeys.push(...line.lostKeys);
    const { page, clock, send } = this.options;
    if (page.aborted) return;
    const timer = clock.after(pageStallTimeoutMs, this.stop);
    // The page may go at any moment, which also aborts this change.
    const sent = send(line).then(
      () => (this.isHeard = line.end === true),
      () => undefined,
    );
    await Promise.race([sent, this.stopped]).finally(() => timer.cancel());
  }

  end(): void {
    this.options.page.removeEventListener('abort', this.stop);
    this.#end();
  }

  /** The error of a change that was stopped while its page is there. */
  get refusal(): Error {
    return new BadRequest('This was stopped in another tab, or its keys are being brought back.');
  }
}

function replaces(next: BatchRunOptions, before: BatchRunOptions): boolean {
  if (next.user !== before.user) return false;
  return next.id === before.id || (next.plan === before.plan && isUndoBatch(next) && !isUndoBatch(before));
}

const endOf = ({ key, rangeEnd }: WireRange): Uint8Array => (rangeEnd.length === 0 ? keyAfter(key) : rangeEnd);

/** Whether two sorted lists of ranges have a key in common. */
function overlap(some: readonly WireRange[], others: readonly WireRange[]): boolean {
  const isBefore = (a: WireRange, b: WireRange): boolean =>
    !isUnboundedRangeEnd(endOf(a)) && compareBytes(endOf(a), b.key) <= 0;
  for (let i = 0, k = 0; ;) {
    const [a, b] = [some[i], others[k]];
    if (a === undefined || b === undefined) return false;
    if (isBefore(a, b)) i++;
    else if (isBefore(b, a)) k++;
    else return true;
  }
}

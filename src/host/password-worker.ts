/**
 * The event loop's side of the bcrypt worker: a bounded queue and one lazily started thread. Concurrent comparisons of
 * the same password and hash share one result, so that many clients can log in for the cost of one.
 */
import type { Worker } from 'node:worker_threads';
import type { Clock } from '../base/clock.ts';
import { RealClock } from './real-clock.ts';
import { startWorkerThread } from './start-worker.ts';
import { VerifiedPasswords } from './verified-passwords.ts';

/**
 * Maximum number of jobs in the queue and the worker; further ones are refused. With 60 ms for
 * each, the last one waits about four seconds, less than a client's timeout.
 */
export const passwordQueueMax = 64;

export type PasswordJobFailure = 'busy' | 'too-long' | 'stopped';

export type PasswordJob =
  | { readonly id: number; readonly kind: 'hash'; readonly password: string; readonly cost: number }
  | { readonly id: number; readonly kind: 'compare'; readonly password: string; readonly hash: string };

export interface PasswordJobResult {
  readonly id: number;
  readonly failure: PasswordJobFailure | undefined;
  readonly hash: string;
  readonly matches: boolean;
}

type Done = (answer: PasswordJobResult) => void;

/** Implements the auth module's `PasswordHasher` with a bcrypt worker thread. */
export class PasswordWorker {
  readonly #waiting = new Map<number, Done>();
  readonly #comparing = new Map<string, ((failure: PasswordJobFailure | undefined, matches: boolean) => void)[]>();
  readonly #verified: VerifiedPasswords;
  readonly #queueMax: number;
  #worker: Worker | undefined;
  #nextId = 1;
  #closed = false;
  /** Number of answered and refused jobs since the start. Of the answered ones, `remembered` needed no bcrypt. */
  readonly stats = { served: 0, remembered: 0, refused: 0 };

  constructor(options: { readonly queueMax?: number; readonly clock?: Pick<Clock, 'after'> } = {}) {
    this.#verified = new VerifiedPasswords(options.clock ?? new RealClock());
    this.#queueMax = options.queueMax ?? passwordQueueMax;
  }

  hash(password: string, cost: number, done: (failure: PasswordJobFailure | undefined, hash: string) => void): void {
    this.#submit({ id: this.#nextId++, kind: 'hash', password, cost }, (a) => {
      done(a.failure, a.hash);
    });
  }

  compare(
    password: string,
    hash: string,
    done: (failure: PasswordJobFailure | undefined, matches: boolean) => void,
  ): void {
    const pair = `${hash}\n${password}`;
    const same = this.#comparing.get(pair);
    if (same !== undefined) {
      same.push(done);
      return;
    }
    // While jobs are refused, the right password must be refused too. Otherwise each refusal would rule out a guess at
    // no cost. A wrong password always waits for bcrypt.
    if (this.#refusal === undefined && this.#verified.has(password, hash)) {
      this.stats.served++;
      this.stats.remembered++;
      return queueMicrotask(() => done(undefined, true));
    }
    const all = [done];
    this.#comparing.set(pair, all);
    this.#submit({ id: this.#nextId++, kind: 'compare', password, hash }, (a) => {
      this.#comparing.delete(pair);
      if (a.matches) this.#verified.add(password, hash);
      for (const one of all) one(a.failure, a.matches);
    });
  }

  close(): void {
    this.#closed = true;
    this.#verified.clear();
    void this.#worker?.terminate();
    this.#failPendingJobs();
  }

  /** Why a new job would be refused. */
  get #refusal(): PasswordJobFailure | undefined {
    return this.#closed ? 'stopped' : this.#waiting.size >= this.#queueMax ? 'busy' : undefined;
  }

  #submit(job: PasswordJob, done: Done): void {
    const failure = this.#refusal;
    if (failure !== undefined) {
      this.stats.refused++;
      done({ id: job.id, failure, hash: '', matches: false });
      return;
    }
    this.#waiting.set(job.id, done);
    const worker = (this.#worker ??= this.#start());
    // Waiting callers keep the process alive; an idle worker does not.
    worker.ref();
    worker.postMessage(job);
  }

  #start(): Worker {
    const worker = startWorkerThread('bcrypt');
    worker.on('message', (answer: PasswordJobResult) => {
      const done = this.#waiting.get(answer.id);
      this.#waiting.delete(answer.id);
      if (this.#waiting.size === 0) worker.unref();
      this.stats.served++;
      done?.(answer);
    });
    // When the worker dies, its jobs fail. The next job starts a new worker.
    worker.on('error', () => {
      if (this.#worker === worker) this.#failPendingJobs();
    });
    worker.on('exit', () => {
      if (this.#worker === worker) this.#failPendingJobs();
    });
    return worker;
  }

  #failPendingJobs(): void {
    this.#worker = undefined;
    const lost = [...this.#waiting];
    this.#waiting.clear();
    for (const [id, done] of lost) done({ id, failure: 'stopped', hash: '', matches: false });
  }
}

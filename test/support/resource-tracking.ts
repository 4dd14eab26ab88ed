/** A clock and a disk that track their active timers, open files, locks and threads. */
import type { Clock, Timer } from '../../src/base/clock.ts';
import type { DiskFile, DiskLock, DiskThread, FileOpenOptions } from '../../src/base/disk.ts';
import { RealClock } from '../../src/host/real-clock.ts';
import { FaultyDisk } from './faulty-disk.ts';

export class TrackingClock implements Clock {
  readonly #real = new RealClock();
  /** How many milliseconds this clock is ahead of the real one. Timers are not affected. */
  ahead = 0;
  /** While this is set, the clock stands still at this time. */
  stopped: number | undefined;
  /** The active timers. Each value describes a timer, such as `every 5000 ms`, and the code that created it. */
  readonly timers = new Map<object, string>();

  mono(): number {
    return this.stopped ?? this.#real.mono() + this.ahead;
  }

  wall(): number {
    return this.#real.wall() + this.ahead;
  }

  after(ms: number, fn: () => void): Timer {
    return this.#count(`after ${ms} ms`, (fired) => this.#real.after(ms, () => (fired(), fn())));
  }

  every(ms: number, fn: () => void): Timer {
    return this.#count(`every ${ms} ms`, () => this.#real.every(ms, fn));
  }

  defer(fn: () => void): void {
    this.#real.defer(fn);
  }

  #count(when: string, start: (fired: () => void) => Timer): Timer {
    const key = {};
    const over = (): void => void this.timers.delete(key);
    const timer = start(over);
    this.timers.set(key, `${when}${new Error('').stack?.split('\n').slice(3, 5).join('') ?? ''}`);
    return { cancel: () => (over(), timer.cancel()) };
  }
}

export class TrackingDisk extends FaultyDisk {
  /** Set this to an array to stall the WAL's disk. Its jobs then queue here. */
  stalled: (() => void)[] | undefined;
  /** The resources in use. Each value is the path of an open file or lock, or the name of a thread. */
  readonly held = new Map<object, string>();

  override open(path: string, options: FileOpenOptions): DiskFile {
    const file = super.open(path, options);
    return this.#hold(file, path, 'close');
  }

  override lock(path: string): DiskLock | undefined {
    const lock = super.lock(path);
    return lock === undefined ? undefined : this.#hold(lock, path, 'release');
  }

  override thread(name?: string): DiskThread {
    const thread = super.thread();
    const submit = thread.submit.bind(thread);
    thread.submit = (...job) => {
      if (name !== 'wal' || this.stalled === undefined) submit(...job);
      else this.stalled.push(() => submit(...job));
    };
    return this.#hold(thread, `thread ${name}`, 'close');
  }

  /** Ends the stall, and runs the queued jobs. */
  resume(): void {
    const jobs = this.stalled ?? [];
    this.stalled = undefined;
    for (const job of jobs) job();
  }

  #hold<K extends string, T extends { [key in K]: () => void }>(thing: T, name: string, end: K): T {
    this.held.set(thing, name);
    const before = thing[end].bind(thing);
    thing[end] = (() => {
      this.held.delete(thing);
      before();
    }) as T[K];
    return thing;
  }
}

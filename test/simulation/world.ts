/**
 * Simulated time: a heap of events that run sequentially in one thread. Promise callbacks run to completion after each
 * event, so an event corresponds to one turn of a real event loop.
 *
 * Each machine has its own clock (offset, drift, pauses). A process owns its events, which are dropped when it dies.
 */
import type { Clock, Timer } from '../../src/base/clock.ts';
import { SeededRandom } from '../support/seeded-random.ts';

/**
 * The process or disk that an event belongs to. Its events are dropped if it is dead, and delayed while it is paused.
 */
export interface Owner {
  readonly alive: boolean;
  /** The owner's events are delayed until this time. */
  readonly busyUntil: number;
  /** Identifies the owner in the trace. */
  readonly number: number;
  /** The process to which the events are attributed: the owner itself, or for a disk, the process that uses it. */
  readonly process: unknown;
}

interface Entry {
  time: number;
  /** The originally scheduled time. It keeps events in order when a busy owner postpones them. */
  readonly due: number;
  readonly sequence: number;
  readonly owner: Owner | undefined;
  /** Whether the event settles no promise, so that there is no need to wait for promise callbacks after it. */
  readonly plain: boolean;
  run: (() => void) | undefined;
}

// Save the real `setImmediate` before `guardGlobals` replaces it.
const immediate = setImmediate;
const turnEnd = (): Promise<void> => new Promise((resolve) => immediate(resolve));

/** The maximum delay of a deferred callback, which models one turn of a real event loop. */
const turnMsMax = 0.02;

export class World {
  readonly seed: number;
  now = 0;
  events = 0;
  /** The first invariant violation. */
  failure: string | undefined;
  /** Called after each event, with the process or disk that the event belongs to. */
  afterEvent: ((owner: Owner | undefined) => void) | undefined;
  /** Called when an event's callback throws. */
  onThrow: ((owner: Owner | undefined, error: unknown) => void) | undefined;
  /** The process or disk whose event is running. */
  current: Owner | undefined;
  trace: ((line: string) => void) | undefined;
  readonly #heap: Entry[] = [];
  #sequence = 0;
  #hashA = 0x811c9dc5;
  #hashB = 0x9e3779b9;

  constructor(seed: number) {
    this.seed = seed;
  }

  /** Returns a separate random stream for each name, so that an extra draw from one does not affect the others. */
  random(name: string): SeededRandom {
    let h = this.seed ^ 0x5bd1e995;
    for (let i = 0; i < name.length; i++) h = Math.imul(h ^ name.charCodeAt(i), 0x01000193) ^ (h >>> 15);
    return new SeededRandom(h ^ Math.imul(this.seed + 1, 0x9e3779b1));
  }

  fail(what: string): void {
    if (this.failure !== undefined) return;
    this.failure = `${what} (at ${(this.now / 1000).toFixed(3)} s)`;
    this.trace?.(`FAILURE ${what}`);
  }

  /** Adds a value to the hash that checks that two runs of a seed are identical. */
  mix(value: number): void {
    this.#hashA = Math.imul(this.#hashA ^ (value | 0), 0x01000193);
    this.#hashB = (Math.imul(this.#hashB, 31) + (value | 0)) | 0;
  }

  mixText(text: string): void {
    for (let i = 0; i < text.length; i++) this.mix(text.charCodeAt(i));
  }

  get hash(): string {
    const hex = (n: number): string => (n >>> 0).toString(16).padStart(8, '0');
    return hex(this.#hashA) + hex(this.#hashB);
  }

  at(time: number, owner: Owner | undefined, run: () => void, plain = false): Timer {
    const due = Math.max(time, this.now);
    const entry: Entry = { time: due, due, sequence: ++this.#sequence, owner, plain, run };
    this.#push(entry);
    return {
      cancel() {
        entry.run = undefined;
      },
    };
  }

  after(ms: number, run: () => void): Timer {
    return this.at(this.now + ms, undefined, run);
  }

  /**
   * Calls `run` as code of `owner`. The call is scheduled as a new event if `owner` is busy or another owner's event is
   * running, and is otherwise immediate. Nothing happens if `owner` is dead.
   */
  as(owner: Owner, run: () => void): void {
    if (!owner.alive) return;
    if (owner.busyUntil > this.now || this.current !== undefined) {
      this.at(this.now, owner, run);
      return;
    }
    this.current = owner;
    try {
      run();
    } catch (error) {
      this.#thrown(owner, error);
    }
    this.afterEvent?.(owner);
    this.current = undefined;
  }

  /** Runs events up to `time`. Stops early at a violation, or when `done` returns true. */
  async runTo(time: number, done?: () => boolean): Promise<void> {
    while (this.failure === undefined) {
      const next = this.#heap[0];
      if (next === undefined || next.time > time) break;
      this.#pop();
      const { owner } = next;
      if (next.run === undefined || owner?.alive === false) continue;
      if (owner !== undefined && owner.busyUntil > next.time) {
        next.time = owner.busyUntil;
        this.#push(next);
        continue;
      }
      this.now = next.time;
      this.events++;
      this.mix(Math.round(next.time * 1000));
      this.mix(owner?.number ?? -1);
      this.current = owner;
      try {
        next.run();
      } catch (error) {
        this.#thrown(owner, error);
      }
      if (!next.plain) await turnEnd();
      this.afterEvent?.(owner);
      this.current = undefined;
      if (done?.() === true) return;
    }
    if (this.failure === undefined && this.now < time) this.now = time;
  }

  #thrown(owner: Owner | undefined, error: unknown): void {
    if (this.onThrow !== undefined && owner !== undefined) this.onThrow(owner, error);
    else this.fail(`the simulator threw: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
  }

  #push(entry: Entry): void {
    const heap = this.#heap;
    let i = heap.length;
    heap.push(entry);
    while (i > 0) {
      const up = (i - 1) >> 1;
      const parent = heap[up] as Entry;
      if (!isBefore(entry, parent)) break;
      heap[i] = parent;
      i = up;
    }
    heap[i] = entry;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Entry;
    const n = heap.length;
    if (n === 0) return;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child >= n) break;
      if (child + 1 < n && isBefore(heap[child + 1] as Entry, heap[child] as Entry)) child++;
      if (!isBefore(heap[child] as Entry, last)) break;
      heap[i] = heap[child] as Entry;
      i = child;
    }
    heap[i] = last;
  }
}

function isBefore(a: Entry, b: Entry): boolean {
  if (a.time !== b.time) return a.time < b.time;
  return a.due !== b.due ? a.due < b.due : a.sequence < b.sequence;
}

export interface ClockTraits {
  /** The speed of the monotonic clock relative to simulated time; 1 means no drift. */
  readonly rate: number;
  /** The offset of the wall clock from simulated time. Changing it simulates a clock jump. */
  wallOffsetMs: number;
  /** The simulated time that each clock read consumes, to model a slow machine. */
  readonly lookMs: number;
}

/** A simulated clock, whose timers run as events of one process or disk (its `Owner`). */
export class SimClock implements Clock {
  readonly #world: World;
  readonly #owner: Owner;
  readonly #traits: ClockTraits;
  readonly #random: SeededRandom;
  /** Called with the time that an event has consumed. */
  readonly #spend: ((ms: number) => void) | undefined;
  #turn = -1;
  #spent = 0;
  #lastDefer = 0;

  constructor(world: World, owner: Owner, traits: ClockTraits, name: string, spend?: (ms: number) => void) {
    this.#world = world;
    this.#owner = owner;
    this.#traits = traits;
    this.#random = world.random(`clock ${name}`);
    this.#spend = spend;
  }

  mono(): number {
    const { lookMs, rate } = this.#traits;
    if (lookMs === 0) return 1000 + this.#world.now * rate;
    if (this.#turn !== this.#world.events) {
      this.#turn = this.#world.events;
      this.#spent = 0;
    }
    this.#spent += lookMs;
    this.#spend?.(lookMs);
    return 1000 + (this.#world.now + this.#spent) * rate;
  }

  wall(): number {
    return 1_700_000_000_000 + Math.floor(this.#world.now) + this.#traits.wallOffsetMs;
  }

  after(ms: number, fn: () => void): Timer {
    return this.#world.at(this.#world.now + Math.max(0, ms) / this.#traits.rate, this.#owner, fn);
  }

  every(ms: number, fn: () => void): Timer {
    const period = ms / this.#traits.rate;
    let due = this.#world.now + period;
    let timer: Timer;
    let over = false;
    const tick = (): void => {
      // Missed ticks are skipped.
      due = Math.max(due + period, this.#world.now + period / 2);
      timer = this.#world.at(due, this.#owner, tick);
      fn();
      if (over) timer.cancel();
    };
    timer = this.#world.at(due, this.#owner, tick);
    return {
      cancel() {
        over = true;
        timer.cancel();
      },
    };
  }

  defer(fn: () => void): void {
    // Deferred calls of one process stay in order, but may interleave with those of other processes.
    const at = Math.max(this.#lastDefer, this.#world.now + this.#random.float() * turnMsMax);
    this.#lastDefer = at;
    this.#world.at(at, this.#owner, fn);
  }
}

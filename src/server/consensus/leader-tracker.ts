/** Keeps track of the leader, and notifies callers that wait for one. */
import type { Clock, Timer } from '../../base/clock.ts';
import { HandleList } from '../../base/handle-list.ts';
import type { SoftState } from '../../raft/machine.ts';
import { StateType } from '../../raft/machine.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';

/**
 * Streams that require a leader are closed after this many checks that found no leader; there is one check per election
 * timeout.
 */
const leaderlessChecks = 3;
const hourMs = 3_600_000;
/** Number of leader changes whose time is kept. */
const changesKept = 100;

export class LeaderTracker {
  readonly #clock: Clock;
  readonly #electionMs: number;
  readonly #lost = new HandleList<() => void>();
  readonly #changeListeners = new HandleList<() => void>();
  readonly #waiting = new Set<() => void>();
  #lead: MemberId = noMemberId;
  #isLeader = false;
  #electedMs = -Infinity;
  #leaderless = 0;
  #timer: Timer | undefined;
  /** Number of leader changes since startup. */
  changes = 0;
  /** Times of the most recent leader changes, monotonic ms. */
  readonly #changedMs: number[] = [];

  constructor(clock: Clock, electionMs: number) {
    this.#clock = clock;
    this.#electionMs = electionMs;
  }

  get lead(): MemberId {
    return this.#lead;
  }
  get isLeader(): boolean {
    return this.#isLeader;
  }
  /** Time at which this member last became leader, monotonic ms. */
  get electedMs(): number {
    return this.#electedMs;
  }

  start(): void {
    this.#timer = this.#clock.every(this.#electionMs, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
    for (const fn of [...this.#waiting]) fn();
  }

  /** @returns whether the leader is a different one than before */
  update(state: SoftState): boolean {
    const listeners = state.lead === this.#lead ? undefined : this.#changeListeners.items();
    const newLeader = state.lead !== noMemberId && state.lead !== this.#lead;
    this.#lead = state.lead;
    const isLeader = state.state === StateType.Leader;
    if (isLeader && !this.#isLeader) this.#electedMs = this.#clock.mono();
    this.#isLeader = isLeader;
    if (newLeader) {
      this.changes++;
      this.#changedMs.push(this.#clock.mono());
      if (this.#changedMs.length > changesKept) this.#changedMs.shift();
      for (const fn of [...this.#waiting]) fn();
    }
    for (const fn of listeners ?? []) fn();
    return newLeader;
  }

  /** Number of leader changes in the last hour, up to `changesKept`. */
  get changesLastHour(): number {
    const from = this.#clock.mono() - hourMs;
    return this.#changedMs.filter((at) => at >= from).length;
  }

  /** Runs `fn` whenever the leader is replaced or lost. Returns a function that unregisters `fn`. */
  onChange(fn: () => void): () => void {
    const number = this.#changeListeners.add(fn);
    return () => this.#changeListeners.delete(number);
  }

  onLost(fn: () => void): () => void {
    const number = this.#lost.add(fn);
    return () => this.#lost.delete(number);
  }

  /** Runs `done` as soon as a leader is known, or with `noMemberId` after `ms`. */
  wait(ms: number, done: (lead: MemberId) => void): void {
    if (this.#lead !== noMemberId) {
      done(this.#lead);
      return;
    }
    const finish = (): void => {
      timer.cancel();
      this.#waiting.delete(finish);
      done(this.#lead);
    };
    const timer = this.#clock.after(ms, finish);
    this.#waiting.add(finish);
  }

  #check(): void {
    if (this.#lead !== noMemberId) {
      this.#leaderless = 0;
      return;
    }
    this.#leaderless++;
    if (this.#leaderless < leaderlessChecks) return;
    for (const fn of this.#lost.items()) fn();
    this.#lost.clear();
  }
}

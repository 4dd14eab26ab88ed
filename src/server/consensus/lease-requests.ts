/**
 * Routes lease renewals and TimeToLive requests. Only the leader's clock counts: this member responds if it is certain
 * that it is the leader, and otherwise forwards the request to the leader.
 */
import { errors, type Status } from '../../api/status.ts';
import { emptyBytes, keyAfter } from '../../base/bytes.ts';
import { failpointWithCallback } from '../../base/failpoint.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import type { Lessor } from '../lease/lessor.ts';
import { keysPerStep } from '../txn/steps.ts';
import type { LeaseInfo } from './facade.ts';
import type { MemberComponentOptions } from './component-options.ts';
import { completionFromCallback, type ProposalTracker } from './proposals.ts';
import type { ReadIndex } from './read-index.ts';
import type { ReadyLoop } from './ready-loop.ts';

/** Delay before a request forwarded to the leader is retried. */
const forwardRetryMs = 50;
/**
 * If raft has not ticked for this many heartbeat intervals, the leader confirms its leadership with a quorum before it
 * renews a lease, as etcd does.
 */
const trustedTicks = 3;

export interface LeaseRequestRouterOptions extends Omit<MemberComponentOptions, 'cluster' | 'log' | 'wake'> {
  readonly lessor: Lessor;
  readonly proposals: ProposalTracker;
  readonly reads: ReadIndex;
  readonly loop: () => ReadyLoop;
}

export class LeaseRequestRouter {
  readonly #options: LeaseRequestRouterOptions;
  /**
   * True if the process was suspended for an election timeout or longer, and no quorum has confirmed its leadership
   * since (rule F-15).
   */
  #isLeadershipUncertain = false;
  readonly #waitingApplied = new Set<{ readonly index: number; readonly done: () => void }>();
  readonly #turns: CooperativeScheduler;
  #stopped = false;
  /** Number of renewals since startup. */
  renewals = 0;

  constructor(options: LeaseRequestRouterOptions) {
    this.#options = options;
    this.#turns = new CooperativeScheduler(options.clock);
    options.leadership.onChange(() => this.#resumeAll());
  }

  /**
   * Call this when this member may have lost its leadership without noticing: the next request first confirms it with a
   * quorum.
   */
  doubt(): void {
    this.#isLeadershipUncertain = true;
  }

  /** Resumes the requests that were waiting for an entry up to `index` to be applied. */
  appliedTo(index: number): void {
    for (const w of this.#waitingApplied) if (w.index <= index) w.done();
  }

  /** Stops handling lease requests, and wakes those that are waiting for an entry to be applied, so that they end. */
  stop(): void {
    this.#stopped = true;
    this.#resumeAll();
  }

  #resumeAll(): void {
    for (const w of this.#waitingApplied) w.done();
  }

  /** See `MemberFacade.renewLease`. */
  renew(id: bigint, done: (error: Status | undefined, ttl: number) => void): void {
    this.#runOnLeader<number>(
      (answer) => this.#renewLocally(id, answer),
      (lead, answer) => this.#options.transport.renewLease(lead, id, (error, ttl) => answer(error, ttl)),
      (error, ttl) => done(error, ttl ?? 0),
    );
  }

  #renewLocally(id: bigint, answer: (error: Status | undefined, ttl?: number) => void): void {
    this.#whenLeading((error) => {
      if (error !== undefined) {
        answer(error);
        return;
      }
      const { lessor } = this.#options;
      if (lessor.isEnded(id)) {
        // The lease has expired, so wait for its revocation and then retry. Also retry if this member loses its
        // leadership first: the revocation may then be lost, and the next leader decides whether the lease has expired.
        lessor.whenRevokedOrDemoted(id, () => this.renew(id, (failed, ttl) => answer(failed, ttl)));
        return;
      }
      if (lessor.lookup(id) === undefined) answer(errors.leaseNotFound);
      else failpointWithCallback('beforeCheckpointInLeaseRenew', () => this.#renewFound(id, answer));
    }, id);
  }

  /** Renews the lease. Looks it up again, since it may have been revoked while a test failpoint delayed the renewal. */
  #renewFound(id: bigint, answer: (error: Status | undefined, ttl?: number) => void): void {
    const lease = this.#options.lessor.lookup(id);
    if (lease === undefined || (lease.remainingTtl <= 0 && !lease.isCheckpointComing)) {
      this.#renewNow(id, answer);
      return;
    }
    // Before renewing, reset the lease's checkpointed remaining TTL through raft. Otherwise the next leader would use
    // that outdated value, and expire the lease too early.
    this.#options.proposals.propose(
      { leaseCheckpoint: { checkpoints: [{ ID: id, remainingTTL: 0 }] } },
      undefined,
      completionFromCallback((failed, result) => {
        const bad = failed ?? result?.error;
        if (bad !== undefined) answer(bad);
        else this.#renewNow(id, answer);
      }),
      this.#options.raft.term,
    );
  }

  #renewNow(id: bigint, answer: (error: Status | undefined, ttl?: number) => void): void {
    const ttl = this.#options.lessor.renew(id);
    if (ttl === undefined) answer(errors.leaseNotFound);
    else {
      this.renewals++;
      answer(undefined, ttl);
    }
  }

  /** See `MemberFacade.leaseTimeToLive`. */
  timeToLive(
    id: bigint,
    withKeys: boolean,
    done: (error: Status | undefined, info: LeaseInfo | undefined) => void,
  ): void {
    this.#runOnLeader<LeaseInfo>(
      (answer) =>
        this.#whenLeading((error) => {
          if (error !== undefined) answer(error);
          else
            failpointWithCallback('beforeLookupWhenLeaseTimeToLive', () =>
              this.#respondTimeToLive(id, withKeys, answer),
            );
        }),
      (lead, answer) => this.#options.transport.leaseTimeToLive(lead, id, withKeys, answer),
      done,
    );
  }

  #respondTimeToLive(
    id: bigint,
    withKeys: boolean,
    answer: (error: Status | undefined, info?: LeaseInfo) => void,
  ): void {
    const { lessor } = this.#options;
    const lease = lessor.lookup(id);
    if (lease === undefined) return answer(undefined, { ttl: -1, grantedTtl: 0, keys: [] });
    const found = (keys: readonly Uint8Array[]): void =>
      answer(undefined, { ttl: lessor.remaining(id) ?? 0, grantedTtl: lease.ttl, keys });
    if (withKeys) this.#turns.run(this.#keys(id, found, () => answer(errors.stopped)));
    else found([]);
  }

  /** A lease may have hundreds of thousands of keys, so they are listed over several event-loop turns. */
  *#keys(id: bigint, done: (keys: readonly Uint8Array[]) => void, stopped: () => void): CooperativeTask {
    const keys: Uint8Array[] = [];
    for (let from: Uint8Array = emptyBytes; ; yield) {
      // Once the member has stopped, the store is closed and cannot be read.
      if (this.#stopped) return stopped();
      const some = this.#options.backend().leaseKeys(id, keysPerStep, from);
      for (const key of some) keys.push(key);
      const last = some.at(-1);
      if (last === undefined || some.length < keysPerStep) return done(keys);
      from = keyAfter(last);
    }
  }

  /**
   * Runs `done` when this member is the leader and has applied everything that was committed before the call. If its
   * leadership is uncertain, it first confirms it with a quorum.
   * @param renewed  the lease to renew. Only an unknown one waits for the disk, since its grant may not be applied yet
   */
  #whenLeading(done: (error: Status | undefined) => void, renewed?: bigint): void {
    const proceed = (error: Status | undefined): void => {
      if (error !== undefined) return done(error);
      const { config, leadership, lessor } = this.#options;
      if (!leadership.isLeader || !lessor.isPrimary) return done(errors.notLeader);
      if (config.fastLeaseKeepAlive && renewed !== undefined && lessor.lookup(renewed) !== undefined)
        return done(undefined);
      const index = this.#options.raft.commit;
      if (this.#options.loop().applied >= index) return done(undefined);
      const finish = (failed: Status | undefined): void => {
        this.#waitingApplied.delete(waiting);
        timer.cancel();
        done(
          failed ?? (this.#stopped ? errors.stopped : this.#options.leadership.isLeader ? undefined : errors.notLeader),
        );
      };
      const timer = this.#options.clock.after(this.#options.timeoutMs, () => finish(errors.timeoutWaitAppliedIndex));
      const waiting = { index, done: () => finish(undefined) };
      this.#waitingApplied.add(waiting);
    };
    // While raft gets no ticks, this member would not notice that the others have elected a new leader.
    const ticking =
      this.#options.clock.mono() - this.#options.loop().lastTickMs < trustedTicks * this.#options.config.heartbeatMs;
    if (ticking && !this.#isLeadershipUncertain) return proceed(undefined);
    this.#options.reads.read((error) => {
      if (error === undefined) this.#isLeadershipUncertain = false;
      proceed(error);
    });
  }

  /**
   * Handles the request locally if this member is the leader. Otherwise forwards it to the leader, retrying until the
   * request timeout.
   */
  #runOnLeader<T>(
    here: (answer: (error: Status | undefined, value?: T) => void) => void,
    there: (lead: MemberId, answer: (error: Status | undefined, value: T | undefined) => void) => void,
    done: (error: Status | undefined, value: T | undefined) => void,
  ): void {
    const end = this.#options.clock.mono() + this.#options.timeoutMs;
    const attempt = (): void => {
      if (this.#stopped) return done(errors.stopped, undefined);
      const left = end - this.#options.clock.mono();
      if (left <= 0) return done(errors.timeout, undefined);
      if (this.#options.leadership.isLeader) {
        here((error, value) => {
          if (error === errors.notLeader) this.#options.clock.after(forwardRetryMs, attempt);
          else done(error, value);
        });
        return;
      }
      this.#options.leadership.wait(Math.min(left, this.#options.config.electionMs), (lead) => {
        if (lead === noMemberId) return done(this.#stopped ? errors.stopped : errors.noLeader, undefined);
        if (lead === this.#options.memberId) {
          this.#options.clock.defer(attempt);
          return;
        }
        let isSettled = false;
        const settle = (error: Status | undefined, value?: T): void => {
          if (isSettled) return;
          isSettled = true;
          unregister();
          if (error === undefined || error === errors.leaseNotFound) done(error, value);
          else this.#options.clock.after(forwardRetryMs, attempt);
        };
        // A frozen or partitioned leader never responds, so do not wait for it once it is replaced.
        const unregister = this.#options.leadership.onChange(() => settle(errors.leaderChanged));
        there(lead, settle);
      });
    };
    attempt();
  }
}

/**
 * `--auto-free-space`: frees space when the store approaches its quota, before writes are refused. The leader compacts
 * as far as `--auto-compaction-retention` allows; each member then defragments its own store, and clears its NOSPACE
 * alarm once there is enough space.
 */
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { errors } from '../../api/status.ts';
import type { Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { BackendQuota } from '../apply/quota.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { completionFromCallback } from '../consensus/proposals.ts';
import { defragmentWithLogging } from '../../store/logged-defragment.ts';
import type { AutoCompactor } from './auto-compaction.ts';

const checkIntervalMs = 5_000;
/** Interval of checks while a compaction removes rows, ms. */
const compactingMs = 200;
/** Fraction of the quota above which space is freed, and below which the alarm is cleared. */
const fullShare = 0.8;
/** Minimum fraction of free space in the store for which defragmenting is worthwhile. */
const freeShare = 0.1;

export class AutoSpaceReclaimer {
  readonly #member: MemberFacade;
  readonly #log: Log;
  readonly #compaction: AutoCompactor;
  readonly #isCompacting: () => boolean;
  readonly #fullBytes: number;
  readonly #timer: Timer;
  #compacted = 0;
  #busy = false;
  #logged = false;
  /** Whether the last check found nothing to free. */
  #wasFull = false;
  /**
   * Whether the store was compacted since the last defragmentation. If so, it is defragmented before it is compacted
   * again: with steady writes, there would always be more to compact.
   */
  #hasCompacted = false;
  #next: Timer | undefined;

  /** @param isCompacting  whether a compaction still removes rows; defragment only afterwards */
  constructor(member: MemberFacade, log: Log, compaction: AutoCompactor, isCompacting: () => boolean = () => false) {
    this.#isCompacting = isCompacting;
    this.#member = member;
    this.#log = log;
    this.#compaction = compaction;
    this.#fullBytes = fullShare * new BackendQuota(member.config.quotaBackendBytes, member.backend).limitBytes;
    this.#timer = member.clock.every(checkIntervalMs, () => this.#check());
  }

  stop(): void {
    this.#timer.cancel();
    this.#next?.cancel();
  }

  #check(): void {
    const { backend } = this.#member;
    if (this.#busy) return;
    if (backend.sizeBytes < this.#fullBytes) {
      this.#logged = false;
      this.#wasFull = false;
      this.#disarmAlarm();
      return;
    }
    if (!this.#hasCompacted && this.#compact()) return;
    if (this.#isCompacting()) {
      this.#checkSoon();
      return;
    }
    this.#hasCompacted = false;
    if (backend.sizeInUseBytes > (1 - freeShare) * backend.sizeBytes) {
      // A follower may run this check before it has applied the leader's compaction, so it concludes that the store is
      // full only after a second check.
      const isSure = this.#member.isLeader || this.#wasFull;
      this.#wasFull = true;
      if (!isSure) return;
      if (!this.#logged)
        this.#log.warn(
          'the store is nearly full, and nothing can be freed now: raise the quota, delete keys and compact, or set a short --auto-compaction-retention',
          {
            'current-db-size-bytes': backend.sizeBytes,
            'current-db-size-in-use-bytes': backend.sizeInUseBytes,
            'quota-size-bytes': Math.round(this.#fullBytes / fullShare),
          },
        );
      this.#logged = true;
      return;
    }
    this.#defragment();
  }

  #checkSoon(): void {
    this.#next?.cancel();
    this.#next = this.#member.clock.after(compactingMs, () => this.#check());
  }

  /**
   * Proposes a compaction if this member is the leader; followers get it through raft. Returns false if no revision may
   * be compacted.
   */
  #compact(): boolean {
    const revision = this.#compaction.allowedRevision();
    if (!this.#member.isLeader || revision <= this.#compacted) return false;
    this.#log.info('compacting early: the store is nearly full', { revision });
    this.#member.propose(
      { compaction: { revision } },
      undefined,
      completionFromCallback((error, result) => {
        if (error !== undefined || (result?.error !== undefined && result.error !== errors.compacted)) return;
        this.#compacted = revision;
        this.#hasCompacted = true;
        this.#checkSoon();
      }),
    );
    return true;
  }

  #defragment(): void {
    const { backend, clock, config } = this.#member;
    this.#busy = true;
    defragmentWithLogging(backend, { log: this.#log, clock, path: `${config.dataDir}/member/snap/db` })
      .catch((error: unknown) => {
        this.#log.warn('failed to defragment', { error: error instanceof Error ? error.message : String(error) });
      })
      .finally(() => {
        this.#busy = false;
        // Clear the alarm as soon as there is enough space.
        if (backend.sizeBytes < this.#fullBytes) this.#check();
      });
  }

  #disarmAlarm(): void {
    const { alarms, memberId } = this.#member;
    if (!alarms.list(AlarmType.NOSPACE).some((a) => a.memberId === memberId)) return;
    this.#log.info('clearing the NOSPACE alarm: space is available again', {
      'current-db-size-bytes': this.#member.backend.sizeBytes,
    });
    const alarm = { memberID: memberId, action: AlarmAction.DEACTIVATE, alarm: AlarmType.NOSPACE };
    this.#member.propose(
      { alarm },
      undefined,
      completionFromCallback(() => undefined),
    );
  }
}

/**
 * Handles stored rows that have become unreadable, because of a bad sector or a flipped bit.
 *
 * In a cluster, the member repairs the row with a peer's copy (`row-repairer.ts`). It exits only if it needs the row
 * and no peer has it. A single member cannot get the row from elsewhere, and exiting would make all other rows
 * unavailable, too. So it keeps running: reads of the corrupt row fail, all others are served, the CORRUPT alarm is
 * raised, and each corrupt row is logged once, so that its key can be rewritten or deleted.
 */
import { AlarmRequest_AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { completionFromCallback } from '../consensus/proposals.ts';
import { runInTimeSlices, TimeSliceBudget } from '../mvcc/time-slices.ts';
import { type Backend, type StoreCorruptError, corruptRowsMetaKey } from '../../store/backend.ts';
import { PeerRowRepairer, type RepairableStore } from './row-repairer.ts';
import { RowRepairPendingError, type ReportCorruptRow } from '../mvcc/errors.ts';

const markKey = utf8Bytes(corruptRowsMetaKey);

/** Maximum number of corrupt rows that are logged. */
const loggedRowsMax = 1000;
/** Maximum number of attempts to propose the CORRUPT alarm, and the delay between attempts. */
const triesMax = 60;
const retryMs = 1000;
/** Longest time that adding a member waits for the scan of all rows, ms: enough for about 3 million small rows. */
const inspectMsMax = 3000;

export interface CorruptRowHandlerOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the current store. */
  readonly backend: () => Backend;
  /** Returns the same store, with the functions that repair rows. */
  readonly store: () => RepairableStore;
  readonly hasPeers: () => boolean;
}

export class CorruptRowHandler {
  readonly #options: CorruptRowHandlerOptions;
  readonly #repairer: PeerRowRepairer;
  readonly #logged = new Set<string>();
  #member: Pick<MemberFacade, 'memberId' | 'propose'> | undefined;
  /** Whether a corrupt row was found while this was the only member. */
  #hasContinued = false;
  #closed = false;

  constructor(options: CorruptRowHandlerOptions) {
    this.#options = options;
    this.#repairer = new PeerRowRepairer(options);
  }

  /** Sets the member that proposes the alarm, and the connection to the other members. */
  bind(member: Pick<MemberFacade, 'memberId' | 'propose'>, transport: Pick<PeerTransport, 'row'>): void {
    this.#repairer.bind(transport);
    this.#member = member;
    if (this.#hasContinued) this.#raiseAlarm(triesMax);
  }

  /** Must be called before the store is closed; it is not read afterwards. */
  close(): void {
    this.#closed = true;
    this.#repairer.close();
  }

  /**
   * Whether this is the only member, and it keeps serving although it has corrupt rows and has raised the CORRUPT
   * alarm.
   */
  get areServed(): boolean {
    return (
      !this.#options.hasPeers() && (this.#hasContinued || this.#options.backend().get('meta', markKey) !== undefined)
    );
  }

  readonly met: ReportCorruptRow = (error, isNeeded) => {
    if (!this.#options.hasPeers()) {
      this.#continueWithoutRow(error);
      return false;
    }
    const isAwaited = this.#repairer.fetch(error);
    if (isNeeded !== true || isAwaited === undefined) return isAwaited;
    throw isAwaited ? new RowRepairPendingError(error.message, { cause: error }) : error;
  };

  #continueWithoutRow(error: StoreCorruptError): void {
    const { clock, log } = this.#options;
    // Log a corrupt row once without its key and once with it: a single-row read knows only the row's position, and the
    // full scan that follows finds the key.
    const location = `${error.path}:${String(error.offset)}:${String(error.key !== undefined)}`;
    if (!this.#logged.has(location) && this.#logged.size < loggedRowsMax) {
      this.#logged.add(location);
      log.error('a record is corrupt; the member continues without it: write or delete its key, or restore a backup', {
        path: error.path,
        offset: error.offset,
        ...(error.key === undefined ? {} : { key: Buffer.from(error.key).toString() }),
        ...(error.revision === undefined ? {} : { revision: error.revision.main }),
        error: error.message,
      });
    }
    if (this.#hasContinued) return;
    this.#hasContinued = true;
    // Defer raising the alarm, since the corrupt row may have been found while an entry is being applied.
    clock.defer(() => {
      this.#raiseAlarm(triesMax);
      // One corrupt row suggests that there are others, so scan the whole store.
      if (!this.#closed) this.#inspect(() => undefined);
    });
  }

  /** Proposes the CORRUPT alarm. Retries on failure, since a member that has just started has no leader yet. */
  #raiseAlarm(tries: number): void {
    if (this.#closed) return;
    const { clock } = this.#options;
    const backend = this.#options.backend();
    if (backend.get('meta', markKey) === undefined) backend.put('meta', markKey, utf8Bytes('1'));
    const member = this.#member;
    member?.propose(
      { alarm: { memberID: member.memberId, action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.CORRUPT } },
      undefined,
      completionFromCallback((error) => {
        if (error !== undefined && tries > 1) clock.after(retryMs, () => this.#raiseAlarm(tries - 1));
      }),
    );
  }

  /**
   * Scans for corrupt rows before a single member accepts a second one, which copies its data. Calls `done` when all
   * rows were read, or on timeout. A timeout ends the scan, since the new member verifies all rows that it receives.
   */
  inspect(done: () => void): void {
    const { clock } = this.#options;
    this.#inspect(done, clock.mono() + inspectMsMax);
  }

  /**
   * Reads all rows, to log the corrupt ones that no request has touched yet.
   * @param endMs  when to give up, monotonic ms
   */
  #inspect(done: () => void, endMs = Infinity): void {
    const { clock } = this.#options;
    const rows = this.#options
      .backend()
      .scan(0, Infinity, { onCorrupt: (error) => void this.met(error), pauses: true });
    runInTimeSlices(clock, {
      slice: (until) => {
        const budget = new TimeSliceBudget(clock, until);
        try {
          for (;;) {
            const row = rows.next();
            if (row === undefined && rows.isPaused !== true) break;
            if (!budget.spend(row?.value.length)) continue;
            if (clock.mono() < endMs) return false;
            break;
          }
        } catch (error) {
          this.#options.log.warn('the search for corrupt records was aborted', {
            event: 'corruptionSearchAborted',
            error: error instanceof Error ? error.message : String(error),
          });
        }
        rows.close();
        done();
        return true;
      },
    });
  }
}

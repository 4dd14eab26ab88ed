/**
 * Handles stored rows that have become unreadable, because of a bad sector or a flipped bit.
 *
 * In a cluster, the member repairs the row with a peer's copy (`row-repairer.ts`). It exits only if it needs the row
 * and every peer has answered without a copy. A single member cannot get the row from elsewhere, and exiting would make
 * all other rows unavailable, too. So it keeps running: reads of the corrupt row fail, all others are served, the
 * CORRUPT alarm is raised, and each corrupt row is logged once, so that its key can be rewritten or deleted.
 *
 * Rows that no client has needed are repaired or logged, and nothing else: those that the scrub, a rewrite, a hash, a
 * compaction or the check before adding a member has found.
 */
import { AlarmRequest_AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { completionFromCallback } from '../consensus/proposals.ts';
import { type Backend, StoreCorruptError, corruptRowsMetaKey } from '../../store/backend.ts';
import type { LogBackend } from '../../store/revlog/log-backend.ts';
import { parseRevisionKey } from '../../store/bbolt/revision-key.ts';
import { scheduledCompactKey } from '../mvcc/compaction.ts';
import { decideCorruptRow } from './corrupt-row-decision.ts';
import { type CorruptRowScanOptions, scanForCorruptRows } from './corrupt-row-scan.ts';
import { PeerRowRepairer, type RowRepairState } from './row-repairer.ts';
import type { ReportCorruptRow } from '../mvcc/errors.ts';

const markKey = utf8Bytes(corruptRowsMetaKey);

/** Maximum number of corrupt rows that are logged. */
const loggedRowsMax = 1000;
/** Maximum number of attempts to propose the CORRUPT alarm, and the delay between attempts. */
const triesMax = 60;
const retryMs = 1000;
/** Longest time that adding a member waits for the scan of all rows, ms: enough for about 3 million small rows. */
const inspectMsMax = 3000;
/** Interval at which the peers are asked again for rows that no request waits for, ms. */
const sweepIntervalMs = 5000;
/** How long a scan may keep failing after the store has examined the corruption, ms. Its first retry should succeed. */
const examinedRetryMsMax = 2000;
/** Corruption counts as new if no scan has reported it for this long, ms. */
const reportGapMs = 1000;

/** Corrupt bytes that a scan has run into before the store knew their rows. */
interface ScanFailure {
  readonly error: StoreCorruptError;
  reportedMs: number;
  examinedMs?: number;
}

export interface CorruptRowHandlerOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the current store. */
  readonly backend: () => Backend;
  /** Returns the same store, with the functions that repair rows. */
  readonly store: () => Pick<LogBackend, 'repairRow' | 'lostRows' | 'missingRows' | 'isObsoleteRow'>;
  readonly hasPeers: () => boolean;
  /** Tells the operator how to replace this member. */
  readonly adviseReplacement: () => string;
}

export class CorruptRowHandler {
  readonly #options: CorruptRowHandlerOptions;
  readonly #repairer: PeerRowRepairer;
  readonly #logged = new Set<string>();
  readonly #scanFailures = new Map<string, ScanFailure>();
  #sweep: Timer | undefined;
  #member: Pick<MemberFacade, 'memberId' | 'propose'> | undefined;
  /** Whether a corrupt row was found while this was the only member. */
  #hasContinued = false;
  #closed = false;

  constructor(options: CorruptRowHandlerOptions) {
    this.#options = options;
    this.#repairer = new PeerRowRepairer({
      ...options,
      isObsolete: (error) => this.#isObsolete(error),
      onIdle: () => this.repairKnownRows(),
    });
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
    this.#sweep?.cancel();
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

  /** The revision from which on no event was lost without a trace; 0 if none was. */
  get firstIntactRev(): number {
    const lostUpTo = Number(utf8Text(this.#options.backend().get('meta', markKey) ?? utf8Bytes('1')));
    return lostUpTo > 1 ? lostUpTo + 1 : 0;
  }

  /**
   * Handles the corruption with which a single member has opened its store.
   * @param lostUpTo  see `LogBackend.revisionLostAtOpen`
   */
  startedWith(errors: readonly StoreCorruptError[], lostUpTo: number): void {
    if (lostUpTo > 1 && lostUpTo >= this.firstIntactRev)
      this.#options.backend().put('meta', markKey, utf8Bytes(String(lostUpTo)));
    for (const error of errors) this.#continueWithoutRow(error);
  }

  readonly met: ReportCorruptRow = (error, reader = 'read') => {
    const { hasPeers, adviseReplacement } = this.#options;
    const { outcome, action } = decideCorruptRow({ reader, repair: this.#beginRepair(error), hasPeers: hasPeers() });
    if (action === 'log') this.#logRow(error);
    else if (action === 'logUnlessObsolete') this.#logUnlessObsolete(error);
    else if (action === 'raiseAlarm') this.#continueWithoutRow(error);
    if (outcome !== 'fatal') return outcome;
    const what = `${error.what}, and no other member has a copy. ${adviseReplacement()}`;
    return { fatal: new StoreCorruptError({ path: error.path, offset: error.offset, what, reason: 'recordLost' }) };
  };

  /** Has the row examined or fetched, unless that has already begun, and returns how far its repair has come. */
  #beginRepair(error: StoreCorruptError): RowRepairState {
    const { store, hasPeers } = this.#options;
    const { revision } = error;
    if (error.isUnexamined || revision === undefined) return this.#awaitsExamination(error) ? 'fetching' : 'lost';
    // This makes the store examine the segment, and repair its other rows too.
    store().lostRows(error);
    return hasPeers() ? this.#repairer.fetch(error, revision) : 'lost';
  }

  /** Whether a failed scan should be repeated. Once the store has examined the bytes, scans report their rows instead. */
  #awaitsExamination(error: StoreCorruptError): boolean {
    const now = this.#options.clock.mono();
    const failures = this.#scanFailures;
    for (const [id, { reportedMs }] of failures) if (now - reportedMs > reportGapMs) failures.delete(id);
    const location = `${error.path}:${error.offset}`;
    const failure = failures.get(location) ?? { error, reportedMs: now };
    failures.set(location, failure);
    failure.reportedMs = now;
    if (this.#options.store().lostRows(failure.error) !== undefined) failure.examinedMs ??= now;
    return now - (failure.examinedMs ?? now) < examinedRetryMsMax;
  }

  /** Fetches the rows that the store knows to be corrupt, until none is left. A single member only logs them. */
  repairKnownRows(): void {
    const { clock, store, hasPeers } = this.#options;
    this.#sweep?.cancel();
    if (this.#closed) return;
    const rows = store().missingRows();
    for (const row of rows)
      if (hasPeers() && row.revision !== undefined) this.#repairer.fetch(row, row.revision);
      else this.#logUnlessObsolete(row);
    if (rows.length > 0) this.#sweep = clock.after(sweepIntervalMs, () => this.repairKnownRows());
  }

  /** Whether a row needs no repair, for example because the current compaction removes it. */
  #isObsolete(error: StoreCorruptError): boolean {
    const scheduled = this.#options.backend().get('meta', scheduledCompactKey);
    return this.#options.store().isObsoleteRow(error, (scheduled && parseRevisionKey(scheduled)?.main) ?? 0);
  }

  #logUnlessObsolete(error: StoreCorruptError): void {
    if (!this.#isObsolete(error)) this.#logRow(error);
  }

  #logRow(error: StoreCorruptError): void {
    const { path, offset, key, revision } = error;
    // Log a corrupt row once without its key and once with it: a single-row read knows only the row's position, and the
    // examination that follows finds the key.
    const location = `${path}:${offset}:${revision?.main}.${revision?.sub}:${key !== undefined}`;
    if (this.#logged.has(location) || this.#logged.size >= loggedRowsMax) return;
    this.#logged.add(location);
    const message =
      'a record is corrupt; the member continues without it: write or delete its key and then compact, or restore a backup';
    this.#options.log.error(message, {
      path,
      offset,
      ...(key === undefined ? {} : { key: Buffer.from(key).toString() }),
      ...(revision === undefined ? {} : { revision: revision.main }),
      error: error.message,
    });
  }

  #continueWithoutRow(error: StoreCorruptError): void {
    const { clock } = this.#options;
    this.#logRow(error);
    if (this.#hasContinued) return;
    this.#hasContinued = true;
    // Defer raising the alarm, since the corrupt row may have been found while an entry is being applied.
    clock.defer(() => {
      this.#raiseAlarm(triesMax);
      // One corrupt row suggests that there are others, so scan the whole store.
      if (!this.#closed) scanForCorruptRows({ ...this.#scanOptions, found: (row) => void this.met(row) });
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
  inspect(done: (hasLostRows: boolean) => void): void {
    const { clock, store } = this.#options;
    let isFound = false;
    const found = (row: StoreCorruptError): void => {
      isFound = true;
      this.met(row, 'inspection');
    };
    // A scan that has timed out may not have reached the rows that are already known.
    const ended = (): void => done(isFound || (!this.#closed && store().missingRows().length > 0));
    scanForCorruptRows({ ...this.#scanOptions, found, done: ended, endMs: clock.mono() + inspectMsMax });
  }

  get #scanOptions(): Pick<CorruptRowScanOptions, 'clock' | 'log' | 'backend' | 'lostRows'> {
    const { clock, log, backend, store } = this.#options;
    return { clock, log, backend: backend(), lostRows: (error) => (this.#closed ? [] : store().lostRows(error)) };
  }
}

/** Decides when raft's in-memory log is compacted, and how many applied entries it keeps for slow followers. */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { RaftMachine } from '../../raft/machine.ts';
import type { CatchUpLogRetention } from './log-retention.ts';
import type { AppliedPosition } from './applied-position.ts';

/**
 * The in-memory raft log is compacted after this many applied entries, after `logCompactBytes` bytes of them, and with
 * each raft snapshot. Each compaction copies the entries that remain.
 */
const logCompactEntriesDefault = 100;
const logCompactBytes = 4 * 1024 * 1024;
/**
 * Compacting the in-memory log copies all unapplied entries. To limit that cost, compaction is postponed until it can
 * remove at least one entry per `waitingPerCutEntry` entries copied.
 */
const waitingPerCutEntry = 8;
/**
 * Bytes of applied entries that the in-memory log keeps for slow followers; the second number is
 * for a member without peers. A limit on the number of entries alone would let entries of a
 * megabyte each hold gigabytes.
 */
const retainedLogBytesDefault = 64 * 1024 * 1024;
const retainedLogBytesSingle = 4 * 1024 * 1024;
/**
 * Factor by which the in-memory log's byte limit grows while a database snapshot is sent to a member, since that member
 * will need the entries written after the snapshot. Entries beyond the raised limit are read from the WAL, whose old
 * segments are kept meanwhile, using up to half of the free disk space.
 */
const retainedLogFactorWhileSending = 4;

export interface RaftLogCompactorOptions {
  readonly raft: RaftMachine;
  readonly clock: Clock;
  readonly logger: Log;
  readonly snapshotCatchupEntries: number;
  /** Bytes of applied entries kept in memory for slow followers; absent: 64 MiB. */
  readonly retainedLogBytes?: number | undefined;
  /** Number of applied entries between compactions of the in-memory log. Default: 100. */
  readonly logCutEntries?: number | undefined;
}

export class RaftLogCompactor {
  readonly #options: RaftLogCompactorOptions;
  readonly #raft: RaftMachine;
  readonly #applied: AppliedPosition;
  readonly #retention: CatchUpLogRetention;
  /** The applied index and the total of applied bytes at the last compaction. */
  #compactedFrom: number;
  #compactedAtBytes = 0;
  /**
   * Points at which the in-memory log may be compacted, oldest first: an applied index and the total of applied bytes
   * at that index.
   */
  readonly #cuts: { readonly index: number; readonly bytes: number }[] = [];

  constructor(options: RaftLogCompactorOptions, applied: AppliedPosition, retention: CatchUpLogRetention) {
    this.#options = options;
    this.#raft = options.raft;
    this.#applied = applied;
    this.#retention = retention;
    this.#compactedFrom = this.#applied.index;
    this.#cuts.push({ index: this.#applied.index, bytes: 0 });
  }

  /** Called when a received snapshot has replaced the log up to `index`. */
  snapshotInstalled(index: number): void {
    this.#compactedFrom = index;
  }

  /**
   * Compacts the log if enough was applied since the last compaction, or if `isForced`. Retains some entries for slow
   * followers, and more while a database snapshot is being sent.
   */
  compactIfDue(isForced: boolean): void {
    // Each compaction copies the unapplied entries, so a member that is far behind compacts less often.
    const every = Math.max(
      this.#options.logCutEntries ?? logCompactEntriesDefault,
      (this.#raft.lastIndex - this.#applied.index) / waitingPerCutEntry,
    );
    const due =
      isForced ||
      this.#applied.index - this.#compactedFrom >= every ||
      this.#applied.bytes - this.#compactedAtBytes >= logCompactBytes;
    if (!due) return;
    this.#compactedFrom = this.#applied.index;
    this.#compactedAtBytes = this.#applied.bytes;
    const cuts = this.#cuts;
    cuts.push({ index: this.#applied.index, bytes: this.#applied.bytes });
    const neededAfter = this.#retention.neededAfter(this.#options.clock.mono());
    const alone = this.#raft.isLone;
    let upTo = this.#applied.index - this.#options.snapshotCatchupEntries;
    // Entries that every member has are kept only while the log still starts at index 1, so that a new member can catch
    // up from it. After that, it needs a snapshot anyway, and they would only cause full garbage collections.
    const replicated = alone ? this.#applied.index : Math.min(this.#applied.index, this.#raft.replicatedIndex);
    if (this.#raft.firstIndex > 1 && replicated > upTo) upTo = replicated;
    upTo = Math.min(upTo, neededAfter);
    const { retainedLogBytes = retainedLogBytesDefault } = this.#options;
    const kept =
      neededAfter < Infinity
        ? retainedLogFactorWhileSending * retainedLogBytes
        : alone
          ? retainedLogBytesSingle
          : retainedLogBytes;
    let passed = 0;
    while (passed < cuts.length && this.#applied.bytes - (cuts[passed] as { bytes: number }).bytes >= kept) passed++;
    if (passed > 0) upTo = Math.max(upTo, (cuts[passed - 1] as { index: number }).index);
    while (passed < cuts.length && (cuts[passed] as { index: number }).index <= upTo) passed++;
    cuts.splice(0, passed);
    if (upTo < this.#raft.firstIndex) return;
    this.#raft.compactLog(upTo);
    if (this.#options.logger.debugEnabled) this.#options.logger.debug('compacted Raft logs', { 'compact-index': upTo });
  }
}

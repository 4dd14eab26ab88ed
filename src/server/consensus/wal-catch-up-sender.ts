/**
 * Sends a lagging member the entries that it needs from the WAL, when they are no longer in memory and a database
 * snapshot would be much larger.
 *
 * Raft has asked for a snapshot. Until that arrives, raft sends the member nothing else, but still processes its
 * acknowledgements: once they reach the in-memory log, raft resumes normal replication. So the entries are sent as the
 * MsgApps that raft would have sent. They are committed, and thus the same in every leader's log.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { newRaftMessage, entriesPayloadBytes } from '../../raft/message.ts';
import type { RaftMachine } from '../../raft/machine.ts';
import { type Entry, type MemberId, MessageType } from '../../raft/types.ts';
import type { DurableRaftLog, WalEntryReader } from './raft-storage.ts';
import type { PeerTransport } from './peer-transport.ts';
import { sleep } from '../../base/sleep.ts';

/** Maximum number of unacknowledged bytes of entries per member. */
const windowBytes = 4 * 1024 * 1024;
/**
 * The send rate, about as fast as a member applies entries. A faster rate would pile up unapplied entries in its
 * memory.
 */
const bytesPerMs = 32 * 1024;
/** A member that acknowledges nothing for this many election timeouts gets a database snapshot instead. */
const silentTimeouts = 3;

export interface WalCatchUpSenderOptions {
  readonly raft: RaftMachine;
  readonly log: DurableRaftLog;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly clock: Clock;
  readonly logger: Log;
  readonly memberId: MemberId;
  readonly electionMs: number;
}

export class WalCatchUpSender {
  readonly #options: WalCatchUpSenderOptions;
  /** Callbacks that resume the senders waiting for an acknowledgement. */
  readonly #waiting = new Set<() => void>();
  #stopped = false;

  constructor(options: WalCatchUpSenderOptions) {
    this.#options = options;
  }

  /**
   * Sends the entries after index `after` until raft resumes normal replication, or no longer needs the transfer.
   * Resolves with false if the member needs a database snapshot after all.
   */
  async send(to: MemberId, after: number): Promise<boolean> {
    const { log, logger } = this.#options;
    const history = log.history?.(after);
    if (history === undefined) return false;
    const { term } = this.#options.raft;
    const fields = { 'remote-peer-id': to, 'after-index': after };
    logger.info('sending entries from the write-ahead log', fields);
    try {
      // Also count the transfer as done if raft no longer waits for it, so that a deposed leader does not fall back to
      // sending a snapshot.
      const isDone = (await this.#sendAll(to, after, history)) || this.#match(to, term) === undefined;
      logger.info(
        isDone ? 'sent entries from the write-ahead log' : 'the write-ahead log lacks entries that a member needs',
        fields,
      );
      return isDone;
    } catch (error) {
      if (this.#match(to, term) === undefined) return true;
      logger.warn('failed to send entries from the write-ahead log', { ...fields, error: String(error) });
      return false;
    } finally {
      history.close();
    }
  }

  /** Call this after messages from other members were handled: acknowledgements may have freed the send window. */
  check(): void {
    for (const goOn of this.#waiting) goOn();
  }

  stop(): void {
    this.#stopped = true;
    this.check();
  }

  async #sendAll(to: MemberId, after: number, history: WalEntryReader): Promise<boolean> {
    const { raft, clock } = this.#options;
    const { term } = raft;
    const match = (): number | undefined => this.#match(to, term);
    /** The last entry that was sent. Initially, the entry at which the member's log is assumed to end. */
    let [last, ...read] = (await history.next()) ?? [];
    if (last?.Index !== after) return false;
    if ((match() ?? after) < after) {
      // Probe with an empty MsgApp: the response shows how far the member's log matches this one.
      this.#append(to, last, []);
      if (!(await this.#waitForAck(() => (match() ?? after) >= after))) return false;
    }
    const unacknowledged: { readonly last: number; readonly bytes: number }[] = [];
    let unacknowledgedBytes = 0;
    let sentUntilMs = clock.mono();
    for (;;) {
      const acknowledged = match();
      if (acknowledged === undefined) return true;
      while ((unacknowledged[0]?.last ?? Infinity) <= acknowledged)
        unacknowledgedBytes -= unacknowledged.shift()?.bytes ?? 0;
      // The member may already have more entries than expected.
      while (read[0] !== undefined && read[0].Index <= acknowledged) last = read.shift() as Entry;
      if (unacknowledgedBytes >= windowBytes || last.Index >= raft.firstIndex - 1) {
        if (!(await this.#waitForAck(() => match() !== acknowledged))) return false;
      } else if (read.length === 0) {
        const aheadMs = sentUntilMs - clock.mono();
        if (aheadMs > 0) await sleep(clock, aheadMs);
        const next = await history.next();
        if (next === undefined) return false;
        read = [...next];
      } else {
        this.#append(to, last, read);
        last = read.at(-1) as Entry;
        const bytes = entriesPayloadBytes(read);
        read = [];
        unacknowledged.push({ last: last.Index, bytes });
        unacknowledgedBytes += bytes;
        sentUntilMs = Math.max(sentUntilMs, clock.mono()) + bytes / bytesPerMs;
      }
    }
  }

  /** Index of the last acknowledged entry; undefined if raft is no longer waiting for this transfer. */
  #match(to: MemberId, term: number): number | undefined {
    const { raft } = this.#options;
    const member = this.#stopped || raft.term !== term ? undefined : raft.status().progress.get(to);
    return member?.state === 'snapshot' ? member.match : undefined;
  }

  /** Sends the entries that follow `before`. */
  #append(to: MemberId, before: Entry, entries: Entry[]): void {
    const { raft, transport, memberId } = this.#options;
    const m = newRaftMessage(MessageType.MsgApp, to);
    const commit = entries.at(-1)?.Index ?? before.Index;
    transport.send([
      { ...m, from: memberId, term: raft.term, index: before.Index, logTerm: before.Term, entries, commit },
    ]);
  }

  /**
   * Waits for acknowledgements from the member until `isThere` returns true. Resolves with false if that takes longer
   * than `silentTimeouts` election timeouts.
   */
  #waitForAck(isThere: () => boolean): Promise<boolean> {
    const { clock, electionMs } = this.#options;
    return new Promise((resolve) => {
      const end = (result: boolean): void => {
        timer.cancel();
        this.#waiting.delete(goOn);
        resolve(result);
      };
      const goOn = (): void => {
        if (isThere()) end(true);
      };
      const timer = clock.after(silentTimeouts * electionMs, () => end(false));
      this.#waiting.add(goOn);
    });
  }
}

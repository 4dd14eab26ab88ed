/**
 * Tracks which log entries the leader retains for members that are catching up.
 *
 * For each such member, the leader records a claim: an index after which all entries are retained. Sending the member a
 * database snapshot advances its claim to the snapshot's index, and a failed transfer releases the claim. So a member
 * that rejects every snapshot pins only the entries written since the last attempt. A slow member pins no more than the
 * limit given to `neededAfter`.
 */
import type { MemberId } from '../../raft/types.ts';

/**
 * How long the leader keeps retaining entries for a member after a successful snapshot transfer, so that the member can
 * still get the entries that follow the snapshot.
 */
const claimMsAfterTransfer = 30_000;

interface RetentionClaim {
  /** The lagging member needs the entries after this index. */
  after: number;
  /** Total bytes of applied entries at the time when retention began. */
  fromBytes: number;
  /** Whether `after` is the index of a database snapshot that was sent to the member. */
  isStore: boolean;
  /** Number of snapshot or WAL transfers to the member that are in progress. After a new election, there may be two. */
  transfers: number;
  /** When retention for this member ends if no transfer is in progress, monotonic ms. */
  untilMs: number;
}

export class CatchUpLogRetention {
  readonly #claims = new Map<MemberId, RetentionClaim>();

  /**
   * Records the start of a snapshot or WAL transfer to a member whose log ends at `after`. If entries are already
   * retained for that member, their starting point stays the same, so that a member that never catches up eventually
   * hits the retention limit.
   */
  begin(to: MemberId, { after, appliedBytes, nowMs }: { after: number; appliedBytes: number; nowMs: number }): void {
    this.#expire(nowMs);
    const claim = this.#claims.get(to);
    if (claim === undefined)
      this.#claims.set(to, { after, fromBytes: appliedBytes, isStore: false, transfers: 1, untilMs: 0 });
    else claim.transfers++;
  }

  /** Records that the current transfer is a database snapshot at `index`, so the member needs no earlier entries. */
  recordStoreTransfer(to: MemberId, { index, appliedBytes }: { index: number; appliedBytes: number }): void {
    const claim = this.#claims.get(to);
    if (claim !== undefined) Object.assign(claim, { after: index, fromBytes: appliedBytes, isStore: true });
  }

  /**
   * Records the end of a transfer. After a successful one, the member's entries are retained for
   * `claimMsAfterTransfer`; after a failed one, they are released.
   */
  end(to: MemberId, { ok, nowMs }: { ok: boolean; nowMs: number }): void {
    const claim = this.#claims.get(to);
    if (claim === undefined || claim.transfers === 0) return;
    claim.transfers--;
    claim.untilMs = ok ? nowMs + claimMsAfterTransfer : 0;
  }

  /**
   * Whether a member whose log ends at `after` has just received a database snapshot, and lacks only the entries
   * written since.
   */
  hasRecentStore(to: MemberId, after: number): boolean {
    const claim = this.#claims.get(to);
    return claim !== undefined && claim.isStore && after >= claim.after;
  }

  /**
   * Returns the index after which log entries must be retained for lagging members; Infinity if no member needs any.
   *
   * @param sinceBytes  a value of the running total of applied bytes. Members whose retention began before that point
   * are ignored, which limits the size of the retained log
   */
  neededAfter(nowMs: number, sinceBytes = 0): number {
    this.#expire(nowMs);
    let index = Infinity;
    for (const claim of this.#claims.values()) if (claim.fromBytes >= sinceBytes) index = Math.min(index, claim.after);
    return index;
  }

  #expire(nowMs: number): void {
    for (const [id, claim] of this.#claims)
      if (claim.transfers === 0 && nowMs >= claim.untilMs) this.#claims.delete(id);
  }
}

/**
 * Tracks which entries the leader keeps for members that are catching up.
 *
 * Each member has one claim: the entries after an index. A store that is sent replaces the member's
 * claim by a newer one, and a failure ends it. So a member that refuses every store holds only what
 * was written since the last attempt, and a slow one no more than the limit given to `neededAfter`.
 */
import type { MemberId } from '../../raft/types.ts';

/** How long a claim outlasts a successful transfer, so that the member still finds the entries after it. */
const claimMsAfterTransfer = 30_000;

interface RetentionClaim {
  /** The member needs the entries after this index. */
  after: number;
  /** Total bytes of applied entries when the claim was made. */
  fromBytes: number;
  /** Whether `after` is the index of a store that the member was sent. */
  isStore: boolean;
  /** Transfers whose outcome is not known yet. After a new election, there may be two. */
  transfers: number;
  /** When the claim ends if there is no transfer, monotonic ms. */
  untilMs: number;
}

export class CatchUpLogRetention {
  readonly #claims = new Map<MemberId, RetentionClaim>();

  /**
   * Registers a transfer to a member whose log ends at `after`. Entries from the write-ahead log
   * continue a claim, so that a member that never catches up still reaches the limit.
   */
  begin(to: MemberId, { after, appliedBytes, nowMs }: { after: number; appliedBytes: number; nowMs: number }): void {
    this.#expire(nowMs);
    const claim = this.#claims.get(to);
    if (claim === undefined)
      this.#claims.set(to, { after, fromBytes: appliedBytes, isStore: false, transfers: 1, untilMs: 0 });
    else claim.transfers++;
  }

  /** The current transfer carries the store at `index`, so the member needs no earlier entries. */
  recordStoreTransfer(to: MemberId, { index, appliedBytes }: { index: number; appliedBytes: number }): void {
    const claim = this.#claims.get(to);
    if (claim !== undefined) Object.assign(claim, { after: index, fromBytes: appliedBytes, isStore: true });
  }

  /** Registers the outcome of a transfer. */
  end(to: MemberId, { ok, nowMs }: { ok: boolean; nowMs: number }): void {
    const claim = this.#claims.get(to);
    if (claim === undefined || claim.transfers === 0) return;
    claim.transfers--;
    claim.untilMs = ok ? nowMs + claimMsAfterTransfer : 0;
  }

  /** Whether a member whose log ends at `after` has just got the store, and lacks only what was written since. */
  hasRecentStore(to: MemberId, after: number): boolean {
    const claim = this.#claims.get(to);
    return claim !== undefined && claim.isStore && after >= claim.after;
  }

  /**
   * The index after which entries must be kept; Infinity if no member needs any.
   *
   * @param sinceBytes  claims that were made before this total of applied bytes do not count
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

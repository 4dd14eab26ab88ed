/**
 * The marker lease: a lease without keys at the source, whose id is in the mirror's record. A source that has it also has
 * all writes from before it was granted, even after a compaction. It is replaced after changes, so that older backups of
 * the source lack the current one.
 */
import type { Clock } from '../../base/clock.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { ContinuityLost, grantLease, type MirrorSide, readLeaseTtl, revokeLease } from './side.ts';

/** Longer than any outage after which a mirror should continue unattended. */
const ttlSeconds = 90 * 24 * 3600;
/** A mirror also works without a marker, so it does not wait long for one. */
const timeoutMs = 5000;
/** The marker is replaced at most this often, ms: after changes, and without any, which keeps the record's time current. */
const busyRenewalMs = 1000;
const idleRenewalMs = 60_000;

/** Calls `write` with the marker for the record, unless there are neither changes nor a new marker. */
type Recorder = (hasChanges: boolean, write: (marker: string | undefined) => Promise<void>) => Promise<void>;

export const hasMarker = async (source: MirrorSide, id: string | undefined, call: CallOptions): Promise<boolean> =>
  id !== undefined && (await readLeaseTtl(source, BigInt(`0x${id}`), call)) === ttlSeconds;

export class MarkerLeases {
  readonly #source: MirrorSide;
  readonly #clock: Pick<Clock, 'mono'>;
  /** The markers to revoke once the record is known to name another one. */
  readonly #held = new Set<string>();

  constructor(source: MirrorSide, clock: Pick<Clock, 'mono'>) {
    this.#clock = clock;
    this.#source = source;
  }

  /** Undefined if the source grants none, for example because it has no space left. */
  async grant(signal: AbortSignal | undefined): Promise<string | undefined> {
    const id = (await grantLease(this.#source, ttlSeconds, { timeoutMs, signal }).catch(() => undefined))?.toString(16);
    if (id !== undefined) this.#held.add(id);
    return id;
  }

  /** New markers are granted in the background, so that they delay no change. `wake` is called when one is ready. */
  renewWhileFollowing(recorded: string | undefined, call: CallOptions, wake: () => void): Recorder {
    let state: 'idle' | 'granting' | 'lost' = 'idle';
    let [newest, renewedMs, isOutdated] = [recorded, this.#clock.mono() - busyRenewalMs, false];
    const renew = async (): Promise<void> => {
      [state, renewedMs, isOutdated] = ['granting', this.#clock.mono(), false];
      const next = await this.grant(call.signal);
      // A source that was wiped a moment ago grants a lease too, so it must still have the previous one.
      const isLost = next !== undefined && !(await hasMarker(this.#source, recorded, call).catch(() => false));
      [state, newest] = isLost ? ['lost', recorded] : ['idle', next ?? recorded];
      wake();
    };
    return async (hasChanges, write) => {
      if (state === 'lost') throw new ContinuityLost('the source has not confirmed its marker lease');
      const marker = newest;
      if (hasChanges || marker !== recorded) await write(marker);
      if (marker !== recorded) void this.keepOnly((recorded = marker));
      isOutdated ||= hasChanges;
      const isDue = this.#clock.mono() - renewedMs >= (isOutdated ? busyRenewalMs : idleRenewalMs);
      if (isDue && state === 'idle' && newest === recorded) void renew();
    };
  }

  /** Revokes all markers except the one that the destination's record names. */
  async keepOnly(recorded: string | undefined): Promise<void> {
    const unused = [...this.#held].filter((id) => id !== recorded);
    this.#held.clear();
    if (recorded !== undefined) this.#held.add(recorded);
    await Promise.all(unused.map((id) => revokeLease(this.#source, BigInt(`0x${id}`), { timeoutMs })));
  }
}

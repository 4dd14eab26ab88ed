/**
 * Remembers which password matched a bcrypt hash, so that the next login need not wait for bcrypt. It keeps only a keyed
 * digest, in memory. A new password has a new hash, so a change needs no invalidation.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Clock, Timer } from '../base/clock.ts';

/** Time from a bcrypt check to the removal of its digest, ms. Logins in between do not extend it. */
export const verifiedPasswordTtlMs = 10 * 60_000;
/** Maximum number of digests; the oldest is evicted first. */
export const verifiedPasswordsMax = 4096;

interface VerifiedPassword {
  readonly digest: Uint8Array;
  readonly expiry: Timer;
}

export class VerifiedPasswords {
  readonly #clock: Pick<Clock, 'after'>;
  /** By bcrypt hash, oldest first. */
  readonly #entries = new Map<string, VerifiedPassword>();
  #key: Uint8Array | undefined;

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /** False means unknown, and not that the password is wrong. */
  has(password: string, hash: string): boolean {
    const digest = this.#digest(password, hash);
    const known = this.#entries.get(hash);
    return known !== undefined && timingSafeEqual(known.digest, digest);
  }

  add(password: string, hash: string): void {
    this.#delete(hash);
    const expiry = this.#clock.after(verifiedPasswordTtlMs, () => this.#delete(hash));
    this.#entries.set(hash, { digest: this.#digest(password, hash), expiry });
    const [oldest = hash] = this.#entries.keys();
    if (this.#entries.size > verifiedPasswordsMax) this.#delete(oldest);
  }

  clear(): void {
    for (const hash of this.#entries.keys()) this.#delete(hash);
  }

  #delete(hash: string): void {
    const entry = this.#entries.get(hash);
    entry?.expiry.cancel();
    entry?.digest.fill(0);
    this.#entries.delete(hash);
  }

  /** The hash includes a salt, so two users with the same password get different digests. */
  #digest(password: string, hash: string): Uint8Array {
    this.#key ??= randomBytes(32);
    return createHmac('sha256', this.#key).update(hash).update(password).digest();
  }
}

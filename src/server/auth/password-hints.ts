/**
 * Recognizes the password with which a user last logged in from a one-byte hash (the hint), without storing the
 * password.
 */
import { createHmac } from 'node:crypto';
import type { Random } from '../../base/random.ts';
import { setLruEntry } from './login-failures.ts';

/** Maximum number of tracked users; the least recent login is evicted first. */
const usersMax = 4096;

interface Login {
  readonly user: string;
  readonly password: string;
}

export class RecentPasswordHints {
  readonly #hints = new Map<string, number>();
  readonly #key: Uint8Array;

  constructor(random: Pick<Random, 'bytes'>) {
    this.#key = random.bytes(32);
  }

  /**
   * Whether the password matches the stored one-byte hash of the user's last successful login. One in 256 wrong
   * passwords matches too, so use this only to prioritize login attempts, never to accept one.
   */
  has({ user, password }: Login): boolean {
    const mark = this.#hints.get(user);
    return mark !== undefined && mark === this.#hashHint(password);
  }

  /**
   * Stores the password's hint (a one-byte hash). Only another successful login replaces it: if a wrong password with
   * the same hint removed it, an attacker's guesses could take away the correct password's priority.
   */
  add({ user, password }: Login): void {
    setLruEntry(this.#hints, user, this.#hashHint(password), usersMax);
  }

  /**
   * One byte of a keyed hash. It stays in memory after the login, and reveals almost nothing about
   * the password.
   */
  #hashHint(password: string): number {
    return createHmac('sha256', this.#key).update(password).digest()[0] ?? 0;
  }
}

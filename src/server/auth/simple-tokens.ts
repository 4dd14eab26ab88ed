/**
 * Simple tokens: 16 random letters, a dot, and the raft index that precedes the login's entry. Every member keeps the
 * tokens in memory until it restarts. A token expires some time after its last use.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import type { Random } from '../../base/random.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { TokenProvider } from './token-provider.ts';

const letters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
const prefixLetters = 16;
/** Random bytes at or above this value are discarded to avoid modulo bias, since 256 is not a multiple of 52. */
const unbiasedByteLimit = 208;
const sweepMs = 1000;

interface StoredToken {
  readonly username: string;
  expiresAt: number;
}

export class SimpleTokenProvider implements TokenProvider {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #ttlMs: number;
  /**
   * The valid tokens, ordered by last use, oldest first. All tokens have the same lifetime, so this is also the order
   * in which they expire.
   */
  readonly #held = new Map<string, StoredToken>();
  #sweep: Timer | undefined;

  constructor(options: { readonly clock: Clock; readonly random: Random; readonly ttlMs: number }) {
    this.#clock = options.clock;
    this.#random = options.random;
    this.#ttlMs = options.ttlMs;
  }

  get size(): number {
    return this.#held.size;
  }

  prefix(): string {
    let out = '';
    while (out.length < prefixLetters) {
      for (const byte of this.#random.bytes(2 * prefixLetters)) {
        if (byte < unbiasedByteLimit && out.length < prefixLetters) out += letters.charAt(byte % letters.length);
      }
    }
    return out;
  }

  assign(of: { readonly username: string; readonly index: number; readonly prefix: string }): {
    error: undefined;
    token: () => string;
  } {
    const token = `${of.prefix}.${of.index}`;
    this.#held.set(token, { username: of.username, expiresAt: this.#clock.mono() + this.#ttlMs });
    return { error: undefined, token: () => token };
  }

  info(token: string, revision: number): AuthInfo | undefined {
    const held = this.#held.get(token);
    if (held === undefined) return undefined;
    const now = this.#clock.mono();
    this.#held.delete(token);
    if (held.expiresAt <= now) return undefined;
    held.expiresAt = now + this.#ttlMs;
    this.#held.set(token, held);
    return { username: held.username, revision };
  }

  indexOf(token: string): number {
    const match = /^[A-Za-z]{16}\.(\d{1,15})$/.exec(token);
    return match === null ? 0 : Number(match[1]) + 1;
  }

  invalidateUser(username: string): void {
    for (const [token, held] of this.#held) if (held.username === username) this.#held.delete(token);
  }

  enable(): void {
    this.#sweep ??= this.#clock.every(sweepMs, () => {
      const now = this.#clock.mono();
      for (const [token, held] of this.#held) {
        if (held.expiresAt > now) break;
        this.#held.delete(token);
      }
    });
  }

  disable(): void {
    this.#sweep?.cancel();
    this.#sweep = undefined;
    this.#held.clear();
  }
}

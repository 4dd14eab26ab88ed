/**
 * Random numbers from the system's generator, suitable for ids, salts and tokens. They are read in
 * blocks.
 */
import { randomFillSync } from 'node:crypto';
import type { Random } from '../base/random.ts';

/**
 * The size of the random pool. Fetching random bytes takes about a microsecond regardless of size, and one refill
 * provides 512 numbers.
 */
const poolBytes = 4096;

export class RealRandom implements Random {
  readonly #pool = Buffer.allocUnsafeSlow(poolBytes);
  #used = poolBytes;

  u32(): number {
    return this.#pool.readUInt32LE(this.#take(4));
  }

  u64(): bigint {
    return this.#pool.readBigUInt64LE(this.#take(8));
  }

  float(): number {
    return this.u32() / 4294967296;
  }

  bytes(n: number): Uint8Array {
    return randomFillSync(new Uint8Array(n));
  }

  #take(n: number): number {
    if (this.#used + n > poolBytes) {
      randomFillSync(this.#pool);
      this.#used = 0;
    }
    const at = this.#used;
    this.#used += n;
    return at;
  }
}

/**
 * The interface for random numbers. The program uses the system's generator, the simulator a seeded
 * one.
 */
export interface Random {
  /** A whole number in [0, 2^32). */
  u32(): number;
  u64(): bigint;
  /** A number in [0, 1). */
  float(): number;
  /** Random bytes; the caller owns them. */
  bytes(n: number): Uint8Array;
}

/** Verifies a snapshot while it is received. */
import { emptyBytes } from '../base/bytes.ts';
import { OperationError } from '../base/operation-error.ts';

/** A snapshot ends with a SHA-256 checksum, which the `remainingBytes` of its messages does not count. */
export const snapshotChecksumBytes = 32;
/** The size of the data before the checksum is a multiple of this. */
const sectorBytes = 512;

export class SnapshotVerifier {
  /** The number of bytes received. */
  bytes = 0;
  // Loaded only here, since it would slow down the start of every command.
  readonly #hash = process.getBuiltinModule('node:crypto').createHash('sha256');
  /** The last bytes received, which may be the checksum. */
  #held: Uint8Array = emptyBytes;

  /** The caller must not change the chunk afterwards. */
  add(chunk: Uint8Array): void {
    this.bytes += chunk.length;
    // Hash one chunk behind, since the last 32 bytes are the checksum.
    const held = this.#held;
    const isShort = chunk.length < snapshotChecksumBytes;
    this.#hash.update(isShort ? held.subarray(0, -snapshotChecksumBytes) : held);
    this.#held = isShort ? Buffer.concat([held.subarray(-snapshotChecksumBytes), chunk]) : chunk;
  }

  /** Call it once, after the last chunk. @throws OperationError if the snapshot is incomplete or corrupt */
  verify(): void {
    if (this.bytes % sectorBytes !== snapshotChecksumBytes)
      throw new OperationError('interrupted', `sha256 checksum not found [bytes: ${this.bytes}]`);
    const expected = this.#held.subarray(-snapshotChecksumBytes);
    const computed = this.#hash.update(this.#held.subarray(0, -snapshotChecksumBytes)).digest();
    if (!computed.equals(expected))
      throw new OperationError(
        'interrupted',
        `expected sha256 [${[...expected].join(' ')}], got [${[...computed].join(' ')}]`,
      );
  }
}

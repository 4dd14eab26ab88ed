/** Splits a gRPC body into its length-prefixed messages, however it is chunked. */

import { readUint32 } from './h2/frames.ts';

const emptyBody = new Uint8Array(0);

/**
 * Initial buffer size for a message that arrives in several chunks. The buffer doubles as data arrives, so that a large
 * announced length alone costs no memory.
 */
const assemblyBytesMinDefault = 4_096;
/**
 * Chunks smaller than `smallChunkBytesMax` are coalesced into buffers of `tailBytes` while they wait for the rest of
 * their message.
 */
const smallChunkBytesMax = 1_024;
const tailBytes = 8_192;
/** Up to this many chunks wait uncopied for the rest of their message: 2 MiB in frames of the usual size. */
const waitingChunksMax = 128;

/**
 * Splits a body into messages: flag (1 byte), length (4 bytes, big endian), content. The chunks of a message are
 * coalesced, so that a million fragments take no more memory than their bytes.
 */
export class GrpcMessageReader {
  flag = 0;
  length = 0;
  /** The message found by `next`: a view of a received chunk, or a separate buffer. */
  body: Uint8Array = emptyBody;
  tooLarge = false;
  /** Received chunks that are not fully consumed; `#pos` is the position in the first one. */
  readonly #chunks: Uint8Array[] = [];
  #tail: Buffer | undefined = undefined;
  #tailUsed = 0;
  #pos = 0;
  #available = 0;
  /** The incomplete current message. */
  #assembly: Buffer | undefined = undefined;
  #gathered = 0;
  #prefixDone = false;

  readonly #assemblyBytesMin: number;

  /** @param assemblyBytesMin  a message up to this size is assembled without growing its buffer */
  constructor(assemblyBytesMin = assemblyBytesMinDefault) {
    this.#assemblyBytesMin = assemblyBytesMin;
  }

  /** Buffered bytes: the incomplete message and unconsumed chunks. */
  get heldBytes(): number {
    return this.#available + this.#gathered + (this.#prefixDone ? 5 : 0);
  }

  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#available += chunk.length;
    // Coalesce small chunks while they wait, since each would need its own view.
    if (this.#chunks.length === 0 || chunk.length >= smallChunkBytesMax) {
      this.#chunks.push(chunk);
      this.#tail = undefined;
      return;
    }
    if (this.#tail === undefined || this.#tailUsed + chunk.length > this.#tail.length) {
      this.#tail = Buffer.allocUnsafeSlow(tailBytes);
      this.#tailUsed = 0;
      this.#chunks.push(emptyBody);
    }
    this.#tail.set(chunk, this.#tailUsed);
    this.#tailUsed += chunk.length;
    this.#chunks[this.#chunks.length - 1] = this.#tail.subarray(0, this.#tailUsed);
  }

  /**
   * Advances to the next message. Returns false if that message has not fully arrived. If its announced length exceeds
   * `limit`, returns true at once and sets `tooLarge`.
   */
  next(limit: number): boolean {
    if (!this.#prefixDone) {
      if (this.#available < 5) {
        this.#compactPrefix();
        return false;
      }
      const first = this.#chunks[0] as Uint8Array;
      const at = this.#pos;
      if (first.length - at >= 5) {
        this.flag = first[at] as number;
        this.length = readUint32(first, at + 1);
        this.#skip(5);
      } else {
        this.flag = this.#byte();
        this.length = this.#byte() * 16_777_216 + this.#byte() * 65_536 + this.#byte() * 256 + this.#byte();
      }
      if (this.length > limit) {
        this.tooLarge = true;
        return true;
      }
      this.#prefixDone = true;
      this.#gathered = 0;
    }
    const missing = this.length - this.#gathered;
    const head = this.#chunks[0];
    if (this.#gathered === 0 && head !== undefined && head.length - this.#pos >= missing) {
      this.body = head.subarray(this.#pos, this.#pos + missing);
      this.#skip(missing);
    } else if (missing === 0)
      this.body = this.#gathered === 0 ? emptyBody : (this.#assembly as Buffer).subarray(0, this.length);
    else {
      if (this.#available < missing && this.#canChunksWait()) return false;
      this.#gather();
      if (this.#gathered < this.length) return false;
      this.body = (this.#assembly as Buffer).subarray(0, this.length);
    }
    this.#assembly = undefined;
    this.#gathered = 0;
    this.#prefixDone = false;
    return true;
  }

  /**
   * Whether each chunk fills at least half of the buffer that it keeps alive. They then take no more memory than a
   * growing buffer would, and the message is copied only once.
   */
  #canChunksWait(): boolean {
    const isDense = (chunk: Uint8Array, i: number): boolean =>
      2 * (chunk.length - (i === 0 ? this.#pos : 0)) >= chunk.buffer.byteLength;
    return this.#chunks.length <= waitingChunksMax && this.#chunks.every(isDense);
  }

  #gather(): void {
    const needed = Math.min(this.length, this.#gathered + this.#available);
    while (this.#available > 0 && this.#gathered < this.length) {
      const chunk = this.#chunks[0] as Uint8Array;
      const n = Math.min(chunk.length - this.#pos, this.length - this.#gathered);
      if (this.#assembly === undefined || this.#assembly.length < needed) {
        const size = Math.min(this.length, Math.max(this.#assemblyBytesMin, needed, (this.#assembly?.length ?? 0) * 2));
        const grown = Buffer.allocUnsafeSlow(size);
        this.#assembly?.copy(grown, 0, 0, this.#gathered);
        this.#assembly = grown;
      }
      this.#assembly.set(chunk.subarray(this.#pos, this.#pos + n), this.#gathered);
      this.#gathered += n;
      this.#skip(n);
    }
  }

  /** Copies the few bytes of an incomplete length prefix, so that the larger chunks that contain them can be freed. */
  #compactPrefix(): void {
    if (this.#chunks.length === 0 || (this.#chunks.length === 1 && this.#pos === 0)) return;
    const bytes = Buffer.allocUnsafeSlow(this.#available);
    const total = this.#available;
    for (let i = 0; i < total; i++) bytes[i] = this.#byte();
    this.push(bytes);
  }

  #byte(): number {
    const byte = (this.#chunks[0] as Uint8Array)[this.#pos] as number;
    this.#skip(1);
    return byte;
  }

  #skip(n: number): void {
    this.#pos += n;
    this.#available -= n;
    if (this.#pos === (this.#chunks[0] as Uint8Array | undefined)?.length) {
      this.#chunks.shift();
      this.#pos = 0;
      if (this.#chunks.length === 0) this.#tail = undefined;
    }
  }
}

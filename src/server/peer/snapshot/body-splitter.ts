/** Splits an HTTP body, which arrives in chunks of any length, into the parts that its reader requests. */
export class HttpBodySplitter {
  /** Bytes that the current part still needs. */
  #missing = 0;
  #each: (chunk: Uint8Array) => void = () => undefined;
  /**
   * Called when the requested part is complete. Undefined if no part is requested, in which case incoming bytes are
   * dropped.
   */
  #then: (() => void) | undefined;

  /** Requests the next `bytes` bytes of the body, and passes them to `take` in one newly allocated buffer. */
  whole(bytes: number, take: (part: Buffer) => void): void {
    const chunks: Uint8Array[] = [];
    this.stream(
      bytes,
      (chunk) => chunks.push(chunk),
      () => take(Buffer.concat(chunks)),
    );
  }

  /** Requests the next `bytes` bytes of the body. Passes them to `each` as they arrive, and finally calls `then`. */
  stream(bytes: number, each: (chunk: Uint8Array) => void, then: () => void): void {
    this.#missing = bytes;
    this.#each = each;
    this.#then = then;
  }

  /** Drops everything that arrives from now on. */
  stop(): void {
    this.#then = undefined;
  }

  push(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length && this.#then !== undefined;) {
      const part = chunk.subarray(at, at + this.#missing);
      at += part.length;
      this.#missing -= part.length;
      this.#each(part);
      this.#endPart();
    }
  }

  /**
   * Runs the callback of a completed part. Loops, because the callback may request an empty part, which is complete at
   * once.
   */
  #endPart(): void {
    while (this.#missing === 0 && this.#then !== undefined) {
      const then = this.#then;
      this.#then = undefined;
      then();
    }
  }
}

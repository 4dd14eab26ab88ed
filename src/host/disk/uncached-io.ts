/**
 * Reads and writes past the system's page cache (Linux's O_DIRECT). A copy of a large store would
 * otherwise push out the pages that clients' reads need, and take twice the CPU time.
 *
 * This only saves work. Whatever fails here is done again the usual way, which reports real errors.
 */
import * as fs from 'node:fs';

/** The system wants positions, lengths and addresses that are multiples of the disk's sector. */
const blockBytes = 4096;
/** Longest read or write. */
const bytesMax = 1024 * 1024;

/** The constructor with its second argument, which the types of ES2023 lack. */
type ResizableBuffer = new (bytes: number, options: { readonly maxByteLength: number }) => ArrayBuffer;

/** A second descriptor of an open file. Undefined where the system or the file system has no such mode. */
export function openUncached(fd: number, write: boolean): number | undefined {
  if (process.platform !== 'linux') return undefined;
  try {
    // The file may have been renamed or removed.
    return fs.openSync(
      `/proc/self/fd/${fd}`,
      (write ? fs.constants.O_RDWR : fs.constants.O_RDONLY) | fs.constants.O_DIRECT,
    );
  } catch {
    return undefined;
  }
}

/** Does one operation at a time. Each calls `done` with the number of leading bytes that it has moved. */
export class UncachedIo {
  /** Null: the system had none to give. */
  #memory: Uint8Array | null | undefined;

  read(fd: number | undefined, into: Uint8Array, position: number, done: (bytes: number) => void): void {
    const blocks = this.#blocksFor(into, position);
    if (fd === undefined || blocks === undefined) return done(0);
    fs.read(fd, blocks, 0, blocks.length, position, (error, bytes) => {
      if (error === null) into.set(blocks.subarray(0, bytes));
      done(error === null ? bytes : 0);
    });
  }

  write(fd: number | undefined, bytes: Uint8Array, position: number, done: (bytes: number) => void): void {
    const blocks = this.#blocksFor(bytes, position);
    if (fd === undefined || blocks === undefined) return done(0);
    blocks.set(bytes.subarray(0, blocks.length));
    fs.write(fd, blocks, 0, blocks.length, position, (error, written) => done(error === null ? written : 0));
  }

  /** Memory for the whole blocks at the beginning of these bytes. */
  #blocksFor({ length }: Uint8Array, position: number): Uint8Array | undefined {
    if (length < blockBytes || position % blockBytes !== 0) return undefined;
    if (this.#memory === undefined) this.#memory = alignedMemory();
    return this.#memory?.subarray(0, Math.min(bytesMax, length - (length % blockBytes)));
  }
}

/** Reads a file in large pieces, and hands out small ones. */
export class UncachedReadAhead {
  readonly #memory = alignedMemory();
  /** The part of the file that is in the memory. */
  #from = 0;
  #to = 0;

  /** @returns the number of leading bytes that it has read */
  read(fd: number | undefined, into: Uint8Array, position: number): number {
    const memory = this.#memory;
    if (fd === undefined || memory === null) return 0;
    let at = position;
    for (const end = position + into.length; at < end;) {
      if (at < this.#from || at >= this.#to) this.#fill(fd, memory, at - (at % blockBytes));
      const to = Math.min(end, this.#to);
      if (to <= at) break;
      into.set(memory.subarray(at - this.#from, to - this.#from), at - position);
      at = to;
    }
    return at - position;
  }

  #fill(fd: number, memory: Uint8Array, from: number): void {
    this.#from = this.#to = from;
    try {
      this.#to += fs.readSync(fd, memory, 0, memory.length, from);
    } catch {
      // The caller reads the usual way.
    }
  }
}

/**
 * A resizable buffer gets whole pages from the system, so it begins at one. The memory of WebAssembly
 * does too, but V8 reserves 10 GB of addresses for it, which the member would lack under `ulimit -v`.
 */
function alignedMemory(): Uint8Array | null {
  try {
    return new Uint8Array(new (ArrayBuffer as ResizableBuffer)(bytesMax, { maxByteLength: bytesMax }), 0, bytesMax);
  } catch {
    return null;
  }
}

/**
 * Checks and copies consecutive rows with WebAssembly (row-copy.wat). That takes a third of the
 * time that JavaScript needs, since it creates no object per row, and tables and data are in the
 * same memory.
 */
import { type Crc32cExports, crc32cFreeMemoryAt, instantiateCrc32cModule } from '../../base/wasm/crc32c-module.ts';
import type { RangeRowCollector } from '../range-row-collector.ts';
import { rowCopyWasm } from './row-copy-wasm.ts';

/** Number of bytes of a file that are read into the input at a time. */
export const rowCopierInputBytes = 64 * 1024;
const inputAt = crc32cFreeMemoryAt;
const outputAt = inputAt + rowCopierInputBytes;
/** As in crc32c.wat. */
const memoryBytes = 256 * 1024;
/** The output is flushed when it reaches this offset, which leaves space for the largest row. */
const outputMark = memoryBytes - outputAt - rowCopierInputBytes - 16;

interface RowCopyExports extends Crc32cExports {
  copyRow(at: number, size: number, mainHigh: number, mainLow: number, sub: number, to: number): number;
}

const two32 = 4294967296;

export class WasmRowCopier {
  /** The caller fills this with bytes of a file, and then copies rows from it. */
  readonly input: Buffer<ArrayBuffer>;
  readonly inputView: DataView;
  readonly #memory: Buffer<ArrayBuffer>;
  readonly #copyRow: RowCopyExports['copyRow'];
  readonly #crc: RowCopyExports['crc'];
  #to = outputAt;
  #lastAt = outputAt;
  #rows = 0;

  /** Creates a copier. Returns undefined if WebAssembly is unavailable; see `instantiateCrc32cModule`. */
  static make(): WasmRowCopier | undefined {
    const wasm = instantiateCrc32cModule<RowCopyExports>(rowCopyWasm);
    return wasm && new WasmRowCopier(wasm);
  }

  private constructor({ memory, copyRow, crc }: RowCopyExports) {
    this.#copyRow = copyRow;
    this.#crc = crc;
    this.#memory = Buffer.from(memory.buffer);
    this.input = this.#memory.subarray(inputAt, outputAt);
    this.inputView = new DataView(memory.buffer, inputAt, rowCopierInputBytes);
  }

  /**
   * Copies the row whose record has `size` bytes at offset `at` of the input. Returns false if the record is corrupt or
   * has a different revision.
   */
  copy(at: number, size: number, main: number, sub: number, into: RangeRowCollector): boolean {
    if (this.#to - outputAt > outputMark) this.flush(into);
    const end = this.#copyRow(inputAt + at, size, Math.floor(main / two32), main | 0, sub | 0, this.#to);
    if (end < 0) return false;
    this.#lastAt = this.#to;
    this.#to = end;
    this.#rows++;
    return true;
  }

  /** Like `crc32c` in `src/base`, for bytes of the input buffer, which it need not copy. */
  inputCrc(from: number, to: number, seed = 0): number {
    return this.#crc(inputAt + from, inputAt + to, seed) >>> 0;
  }

  /** Number of output bytes not yet flushed. */
  get pending(): number {
    return this.#to - outputAt;
  }

  /** Moves the output into the collector. */
  flush(into: RangeRowCollector): void {
    if (this.#rows === 0) return;
    into.addFramed(this.#memory.subarray(outputAt, this.#to), this.#rows, this.#to - this.#lastAt);
    this.#to = outputAt;
    this.#rows = 0;
  }
}

let shared: { readonly copier: WasmRowCopier | undefined } | undefined;

/**
 * A copier shared by all callers that only compute checksums and keep nothing in its input buffer. Undefined in the
 * same cases as `WasmRowCopier.make`.
 */
export function sharedChecksumCopier(): WasmRowCopier | undefined {
  return (shared ??= { copier: WasmRowCopier.make() }).copier;
}

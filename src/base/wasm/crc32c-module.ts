/** Instantiates `crc32c.wat`, or a module that includes it. That file describes the memory. */
import { makeCrc32cTables } from '../crc32c-math.ts';
import { type WebAssemblyApi, webAssemblyIfEnabled } from './web-assembly.ts';

const tableCount = 16;
/** From this address on, the memory belongs to the caller. */
export const crc32cFreeMemoryAt = 36 * 1024;

export interface Crc32cExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  /** Continues `seed` (0 at the start) over the addresses [from, end). Returns a signed 32-bit value. */
  readonly crc: (from: number, end: number, seed: number) => number;
}

/** The compiled modules, by their code, and the tables. All instances of a thread share them. */
const modules = new Map<string, object>();
let tables: Int32Array | undefined;

/**
 * Returns undefined without WebAssembly or its vector instructions, or if V8 cannot reserve the 10 GiB of address space
 * that it needs for a WebAssembly memory (as under `ulimit -v`).
 * @param code  the module, in base64
 */
export function instantiateCrc32cModule<Exports extends Crc32cExports>(code: string): Exports | undefined {
  const assembly = webAssemblyIfEnabled() as WebAssemblyApi | undefined;
  if (assembly === undefined) return undefined;
  try {
    const module = modules.get(code) ?? new assembly.Module(Buffer.from(code, 'base64'));
    modules.set(code, module);
    const exports = new assembly.Instance(module).exports as Exports;
    new Int32Array(exports.memory.buffer).set((tables ??= makeCrc32cTables(tableCount)));
    return exports;
  } catch {
    return undefined;
  }
}

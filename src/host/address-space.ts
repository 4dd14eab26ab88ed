/**
 * Keeps the process within an address space limit (`ulimit -v`, systemd's `LimitAS`). V8 reserves far more address
 * space than it uses, and aborts the process if none is left for a heap or a thread.
 */
import { disableWebAssembly } from '../base/wasm/web-assembly.ts';
import { processMetricReaders } from './process-metrics.ts';

/**
 * An address space limit that is high enough for everything that a member reserves, in bytes. The WebAssembly memory of
 * each `WasmRowCopier` in the store reserves 10 GiB, and there can be about seven of them.
 */
const sufficientAddressBytes = 128 * 1024 ** 3;

/** Whether the address space limit is so low that V8's reservations could exhaust it. */
export function isAddressSpaceLimited(): boolean {
  // 0 means that the system does not report a limit.
  const limit = processMetricReaders.virtualBytesMax();
  return limit > 0 && limit < sufficientAddressBytes;
}

/**
 * Disables WebAssembly on this thread if the address space limit is low. Each thread calls this before it opens a
 * store.
 */
export function conserveAddressSpace(): void {
  if (isAddressSpaceLimited()) disableWebAssembly();
}

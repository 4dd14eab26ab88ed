/**
 * Keeps the process within an address space limit (`ulimit -v`, systemd's `LimitAS`). V8 reserves far more address
 * space than it uses, and aborts the process if none is left for a heap or a thread.
 */
import { disableWebAssembly } from '../base/web-assembly.ts';
import { processMetricReaders } from './process-metrics.ts';

/** Enough for all that a member reserves. Each `WasmRowCopier` takes 10 GiB, and there can be about seven. */
const sufficientAddressBytes = 128 * 1024 ** 3;

/** Whether the limit is so low that reservations could use it up. */
export function isAddressSpaceLimited(): boolean {
  // 0 means that the system does not report a limit.
  const limit = processMetricReaders.virtualBytesMax();
  return limit > 0 && limit < sufficientAddressBytes;
}

/** Each thread calls this before it opens a store. Under a low limit, it then works without WebAssembly. */
export function conserveAddressSpace(): void {
  if (isAddressSpaceLimited()) disableWebAssembly();
}

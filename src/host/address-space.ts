/**
 * Keeps the process within a limit on its addresses (`ulimit -v`, systemd's `LimitAS`). V8 reserves
 * far more addresses than it uses, and aborts the process when it then lacks some for a heap or a thread.
 */
import { forgoWebAssembly } from '../base/web-assembly.ts';
import { processFigures } from './process-figures.ts';

/** Enough for all that a member reserves. Each `RowCopier` takes 10 GiB, and there can be about seven. */
const ampleBytes = 128 * 1024 ** 3;

/** Whether the limit is so low that reservations could use it up. */
export function hasFewAddresses(): boolean {
  // 0 means that the system does not tell its limit.
  const limit = processFigures.virtualBytesMax();
  return limit > 0 && limit < ampleBytes;
}

/** Each thread calls this before it opens a store. Under a low limit, it then works without WebAssembly. */
export function spareAddresses(): void {
  if (hasFewAddresses()) forgoWebAssembly();
}

import { expect, it } from 'vitest';
import { inFlightBytesMin, InFlightLimit } from '../../../../../src/server/services/sharing/in-flight-limit.ts';

/**
 * Simulates as many concurrent 100 kB writes as `limit` allows, on a 30 MB/s network without latency. Returns the
 * resulting limit in bytes.
 */
function saturate(limit: InFlightLimit): number {
  for (let i = 0; i < 500; i++) {
    const committedBytes = i === 0 ? 100_000 : limit.bytes;
    const sample = { bytes: 100_000, latencyMs: committedBytes / 30_000, waitMs: 0, syncMs: 1 };
    limit.recordLargeWrite({ ...sample, committedBytes, appliedBytes: committedBytes });
  }
  return limit.bytes;
}

it('lets a bulk load on a fast network form batches', () => {
  expect(saturate(new InFlightLimit())).toBeGreaterThan(3 * inFlightBytesMin);
});

it('stays near the lowest limit on a fast network while there are small writes', () => {
  const limit = new InFlightLimit();
  limit.recordSmallWrite(2);
  expect(saturate(limit)).toBeLessThan(1.25 * inFlightBytesMin);
});

// Tests an hours-long compaction on the real store. It reopens its scan periodically, which must not change the result.
import { expect, test } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import type { HashResult } from '../../../../src/server/mvcc/types.ts';
import type { RevisionRow } from '../../../../src/store/backend.ts';
import { open } from '../../store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const hourMs = 60 * 60 * 1000;

/**
 * Fills a store and compacts it in batches of ten rows, `sleepMs` apart. Returns the duration, hash and remaining rows.
 */
async function compacted(sleepMs: number): Promise<{ tookMs: number; hash: HashResult | undefined; rows: string[] }> {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { verify: false });
  const store = new WatchableStore({
    backend,
    clock,
    log: silentLog,
    compactionBatchRows: 10,
    compactionSleepMs: sleepMs,
  });
  let index = 0;
  const write = (keys: readonly string[], value: string): void => {
    const txn = store.write();
    for (const key of keys) txn.put(utf8Bytes(key), utf8Bytes(value), 0n);
    txn.end();
    backend.setConsistentIndex(++index, 1);
  };
  for (let i = 0; i < 500; i++) write([`k${String(i % 200)}`], String(i));
  // This revision spans several batches, so the scan is reopened in the middle of it.
  write(
    Array.from({ length: 35 }, (_, i) => `k${String(i)}`),
    'together',
  );
  for (let i = 0; i < 300; i++) write([`k${String(i % 150)}`], String(i));
  const rev = store.currentRev;
  const began = clock.mono();
  let done = false;
  let hash: HashResult | undefined;
  store.compact(rev, (result) => {
    done = true;
    hash = result;
  });
  backend.setConsistentIndex(++index, 1);
  while (!done) {
    expect(clock.step()).toBe(true);
    await Promise.resolve();
  }
  const rows: string[] = [];
  const scan = backend.scan(0, rev + 1);
  for (let row: RevisionRow | undefined = scan.next(); row !== undefined; row = scan.next())
    rows.push(`${String(row.main)}/${String(row.sub)}`);
  scan.close();
  store.close();
  return { tookMs: clock.mono() - began, hash, rows };
}

test('a compaction that takes hours leaves the same rows and hash as a fast one', async () => {
  const quick = await compacted(1);
  const slow = await compacted(2 * 60 * 1000);
  expect(slow.tookMs).toBeGreaterThan(2 * hourMs);
  expect(slow.rows).toHaveLength(200);
  expect(slow.rows).toEqual(quick.rows);
  expect(slow.hash).toEqual(quick.hash);
});

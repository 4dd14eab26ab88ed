import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { type FilePurgeOptions, startWalAndSnapshotPurge } from '../../../../src/server/maintenance/purge.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('old WAL segments and snapshots are purged every 30 seconds, each to its own limit', () => {
  const clock = new FakeClock();
  const purged: string[] = [];
  const { stop } = startWalAndSnapshotPurge({
    config: { maxWals: 3, maxSnapshots: 5 },
    clock,
    log: silentLog,
    wal: { purge: (keep: number) => purged.push(`${clock.now} wal ${keep}`) },
    snapshotter: { purge: (keep: number) => purged.push(`${clock.now} snap ${keep}`) },
    walDir: 'wal',
    snapDir: 'snap',
  } as unknown as FilePurgeOptions);
  clock.step();
  clock.step();
  expect(purged).toEqual(['30000 snap 5', '30000 wal 3', '60000 snap 5', '60000 wal 3']);
  stop();
  expect(clock.step()).toBe(false);
});

it('the file purge warns about a disk error and retries at the next interval', () => {
  const clock = new FakeClock();
  const warnings: unknown[] = [];
  let listed = 0;
  const list = (): void => {
    if (++listed <= 2) throw new DiskError({ code: 'EMFILE', op: 'list', path: 'wal' });
  };
  startWalAndSnapshotPurge({
    config: { maxWals: 3, maxSnapshots: 5 },
    clock,
    log: { ...silentLog, warn: (text: string) => void warnings.push(text) },
    wal: { purge: list },
    snapshotter: { purge: list },
  } as unknown as FilePurgeOptions);
  clock.step();
  expect([listed, warnings.length]).toEqual([2, 2]);
  clock.step();
  expect([listed, warnings.length]).toEqual([4, 2]);
});

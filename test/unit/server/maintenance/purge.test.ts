import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { type FilePurgeOptions, startWalAndSnapshotPurge } from '../../../../src/server/maintenance/purge.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

function startPurge(purgeWal = (): void => {}) {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  for (const dir of ['wal', 'snap']) {
    disk.mkdir(dir, 0o700);
    disk.open(`${dir}/0.${dir}`, { write: true, create: true }).close();
  }
  const [purged, warnings] = [[], []];
  const record = (keep: number, names: string[]) => purged.push(`${clock.now} ${names} ${keep}`);
  const { stop } = startWalAndSnapshotPurge({
    config: { maxWals: 3, maxSnapshots: 5 },
    clock,
    disk,
    log: { ...silentLog, warn: (text: string) => void warnings.push(text) },
    wal: { purge: (keep: number, names: string[]) => (purgeWal(), record(keep, names)) },
    snapshotter: { purge: record },
    walDir: 'wal',
    snapDir: 'snap',
  } as unknown as FilePurgeOptions);
  const next = (): void => {
    clock.step();
    clock.drain();
  };
  return { clock, disk, purged, warnings, stop, next };
}

it('old WAL segments and snapshots are purged every 30 seconds, each to its own limit', () => {
  const { clock, purged, stop, next } = startPurge();
  next();
  next();
  expect(purged).toEqual(['30000 0.snap 5', '30000 0.wal 3', '60000 0.snap 5', '60000 0.wal 3']);
  stop();
  expect(clock.step()).toBe(false);
});

it('the file purge warns about a disk error and retries at the next interval', () => {
  let failures = 1;
  const { disk, purged, warnings, next } = startPurge(() => {
    if (failures-- > 0) throw new DiskError({ code: 'EMFILE', op: 'open', path: 'wal' });
  });
  disk.removeTree('snap');
  next();
  expect([purged, warnings.length]).toEqual([[], 2]);
  disk.mkdir('snap', 0o700);
  next();
  expect([purged.length, warnings.length]).toEqual([2, 2]);
});

it('one listing waits at most, and nothing is purged after a stop', () => {
  const { clock, disk, purged, stop } = startPurge();
  let listings = 0;
  disk.list = () => (listings++, []);
  for (let i = 0; i < 3; i++) clock.fire();
  stop();
  clock.drain();
  expect([listings, purged]).toEqual([2, []]);
});

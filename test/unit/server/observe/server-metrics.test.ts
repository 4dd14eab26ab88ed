// Tests server metrics whose values are computed at scrape time.
import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { startFreeSpaceSampler } from '../../../../src/server/observe/free-space.ts';
import { ServerMetrics } from '../../../../src/server/observe/server-metrics.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('tsetcd_disk_free_bytes reports the fuller disk, or NaN if a directory is missing', () => {
  const free: Record<string, number> = { '/store': 9000, '/log': 7000 };
  const freeBytes = (path: string): number => {
    const bytes = free[path];
    if (bytes === undefined) throw new DiskError({ code: 'ENOENT', op: 'statfs', path });
    return bytes;
  };
  const shown = (...dirs: string[]): string | undefined => {
    const metrics = new ServerMetrics('basic', new RealClock());
    const clock = new FakeClock();
    metrics.bindDisk(startFreeSpaceSampler(Object.assign(new MemoryDisk(clock), { freeBytes }), clock, dirs).read);
    clock.drain();
    return /^tsetcd_disk_free_bytes (.*)$/m.exec(metrics.registry.text())?.[1];
  };
  expect([shown('/store', '/log'), shown('/store', '/removed')]).toEqual(['7000', 'NaN']);
});

import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { silentLog as log } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RunningMarker } from '../../../../src/server/start/running-marker.ts';

function createDisk(): MemoryDisk {
  const disk = new MemoryDisk({ defer: queueMicrotask });
  disk.mkdir('snap', 0o700);
  return disk;
}

it('the running marker shows an unclean stop from its creation until its removal', () => {
  const marker = new RunningMarker({ disk: createDisk(), log }, 'snap');
  marker.remove();
  expect(marker.reportUncleanStop()).toBe(false);
  marker.create();
  expect(marker.reportUncleanStop()).toBe(true);
  marker.remove();
  expect(marker.reportUncleanStop()).toBe(false);
});

it.each([
  ['open', 'ENOSPC'],
  ['unlink', 'EROFS'],
  ['syncDir', 'EIO'],
  ['stat', 'EIO'],
] as const)('the running marker throws nothing if %s fails with %s', (op, code) => {
  const disk = createDisk();
  disk[op] = (path: string): never => {
    throw new DiskError({ code, op, path });
  };
  const marker = new RunningMarker({ disk, log }, 'snap');
  expect(() => [marker.create(), marker.reportUncleanStop(), marker.remove()]).not.toThrow();
});

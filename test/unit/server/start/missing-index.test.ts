// Tests when a missing index is built before the store is opened, and how the slow start is reported.
import { expect, it } from 'vitest';
import type { Timer } from '../../../../src/base/clock.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { buildMissingIndex, threadedIndexLogBytesMin } from '../../../../src/server/start/missing-index.ts';
import { checkpointFileName } from '../../../../src/store/revlog/checkpoint/checkpoint.ts';

/** Creates a disk with a log of `logBytes` bytes and, optionally, a checkpoint file with the given start. */
function diskWith(logBytes: number, checkpoint?: string): MemoryDisk {
  const disk = new MemoryDisk({ defer: () => undefined });
  disk.mkdir('/db', 0o700);
  const file = disk.open('/db/000000001-000000001-0000.seg', { write: true, create: true });
  file.write(Buffer.alloc(1), logBytes - 1);
  file.close();
  if (checkpoint !== undefined) {
    const written = disk.open(`/db/${checkpointFileName}`, { write: true, create: true });
    written.write(Buffer.from(checkpoint), 0);
    written.close();
  }
  return disk;
}

it.each([
  ['builds the index of a large log that has none', diskWith(threadedIndexLogBytesMin + 1), true],
  [
    'rebuilds the index of a large log when its layout is unsupported',
    diskWith(threadedIndexLogBytesMin + 1, 'TSINDEX1 and more'),
    true,
  ],
  ['skips a large log that has an index', diskWith(threadedIndexLogBytesMin + 1, 'TSINDEX4 and more'), false],
  ['skips a small log without an index', diskWith(threadedIndexLogBytesMin), false],
  ['does nothing when there is no store', new MemoryDisk({ defer: () => undefined }), false],
])('buildMissingIndex %s', async (_, disk, isBuilt) => {
  const built: string[] = [];
  let told = 0;
  let running = 0;
  const clock = {
    after(): Timer {
      running++;
      return { cancel: () => running-- };
    },
  };
  await buildMissingIndex({
    disk,
    clock: clock as never,
    log: silentLog,
    dir: '/db',
    buildIndex: (dir) => {
      built.push(dir);
      return Promise.reject(new Error('no thread left'));
    },
    onLongStart: () => told++,
  });
  expect(built).toEqual(isBuilt ? ['/db'] : []);
  expect([told, running]).toEqual([isBuilt ? 1 : 0, 0]);
});

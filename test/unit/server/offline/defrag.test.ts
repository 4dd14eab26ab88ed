// Tests which database an offline defragmentation trusts after a graceful shutdown: the store, or its bbolt export.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { defragDataDir } from '../../../../src/server/offline/defrag.ts';
import { clock, startOn } from '../bootstrap/harness.ts';
import { toolContext } from './harness.ts';

const snapDir = 'data/member/snap';

/** Changes the stored value in one file of a stopped member, defragments it, and returns what it then serves. */
async function valueAfterChange(
  path: string | ((disk: MemoryDisk) => string),
  change?: (disk: MemoryDisk) => void,
): Promise<string | undefined> {
  const disk = new MemoryDisk(clock);
  const first = await startOn(disk);
  await first.client.put('price', '1000-euro');
  await first.stop();
  const file = disk.open(typeof path === 'string' ? path : path(disk), { write: true });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  file.write(Buffer.from('1100'), bytes.indexOf('1000-euro'));
  file.close();
  change?.(disk);
  await defragDataDir(toolContext(disk), 'data');
  const again = await startOn(disk);
  return again.client.getText('price').finally(() => again.stop());
}

it('defragDataDir keeps the store when a bit of its export is flipped', async () => {
  expect(await valueAfterChange(`${snapDir}/db`)).toBe('1000-euro');
});

it('defragDataDir keeps a bbolt file that another program has changed', async () => {
  expect(await valueAfterChange(`${snapDir}/db`, (disk) => disk.unlink(`${snapDir}/db.exported`))).toBe('1100-euro');
});

it('defragDataDir keeps the export when a bit of the store is flipped', async () => {
  const findSegment = (disk) =>
    `${snapDir}/db.store/${disk.list(`${snapDir}/db.store`).find((n) => n.endsWith('.seg'))}`;
  expect(await valueAfterChange(findSegment)).toBe('1000-euro');
});

// Tests to which commit a store can go back when a record that a start replays is corrupt.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../../src/base/memory-disk.ts';
import { findIntactPrefix } from '../../../../../src/store/revlog/recovery/intact-prefix.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, settle } from '../harness.ts';

const dir = '/data/snap/db';

it('findIntactPrefix goes back to a commit after a rewrite, also without an index checkpoint', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  const key = Buffer.from('key');
  const put = async (main: number): Promise<void> => {
    const kv = kvBytes(key, main, Buffer.from(`value ${main};`), 0n);
    backend.append({ main, sub: 0, tombstone: false, key, kv, lease: 0n });
    if (main === 4) backend.kill(key, { main: 2, sub: 0 });
    backend.setConsistentIndex(main, 1);
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  };
  for (const main of [2, 3, 4]) await put(main);
  await settle(clock, backend.defragment());
  for (const main of [5, 6, 7, 8, 9]) await put(main);
  backend.abandon();
  disk.unlink(`${dir}/index.ckpt`);

  const path = `${dir}/${disk.list(dir).findLast((name) => name.endsWith('.seg'))}`;
  const file = disk.open(path, { write: true });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  file.write(Buffer.from('X'), bytes.indexOf('value 7;'));
  file.close();
  expect(findIntactPrefix(disk, dir)).toMatchObject({
    path,
    fault: 'corrupt',
    cut: { commit: { consistentIndex: 6 } },
  });
});

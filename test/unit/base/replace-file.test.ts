// @module-tag windows-disk
import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { replaceFile } from '../../../src/base/replace-file.ts';
import { readFileHeadText } from '../../../src/store/files.ts';
import { SimCrash, SimDisk } from '../../simulation/sim-disk.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

it('replaceFile is atomic under a crash at any step, and durable once it returns', () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 100; seed++) {
    const disk = new SimDisk({ clock: new FakeClock(), random: new SeededRandom(seed) });
    disk.mkdir('/d', 0o700);
    replaceFile(disk, '/d/f', utf8Bytes('the old content'));
    disk.settle();
    disk.crashAt = disk.operations + 1 + (seed % 6);
    let hasReturned = false;
    try {
      replaceFile(disk, '/d/f', utf8Bytes('new'));
      hasReturned = true;
      disk.crash();
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    seen.add(`${hasReturned ? 'returned' : 'crashed'}: ${readFileHeadText(disk, '/d/f', 100)}`);
  }
  expect([...seen].sort()).toEqual(['crashed: new', 'crashed: the old content', 'returned: new']);
});

// Tests moving a directory by copying when it cannot be renamed. After a crash at any step, one copy must be complete,
// and a partial copy must never be mistaken for it.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { isPartlyRemovedDir, moveDirectory } from '../../../../src/server/bootstrap/move-directory.ts';
import { SimCrash } from '../../../simulation/sim-disk.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { ImageDisk } from './sim-member.ts';

const files = ['a', 'removable', 'z', 'below/b'];

function filled(seed: number): ImageDisk {
  const disk = new ImageDisk({ clock: new FakeClock(), random: new SeededRandom(seed) });
  disk.mkdir('data/from/below', 0o700);
  for (const name of files) {
    const file = disk.open(`data/from/${name}`, { write: true, create: true });
    file.write(Buffer.from(name), 0);
    file.close();
  }
  disk.settle();
  disk.freeze('data/from');
  return disk;
}

function isWhole(disk: ImageDisk, dir: string): boolean {
  return files.every((name) => {
    if (disk.stat(`${dir}/${name}`) === undefined) return false;
    const file = disk.open(`${dir}/${name}`, { write: false });
    const b = Buffer.alloc(20);
    const n = file.read(b, 0);
    file.close();
    return b.subarray(0, n).toString() === name;
  });
}

it('moveDirectory leaves a complete source or target after a crash at any step', () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    let crashes = 0;
    for (let k = 1; k < 200; k++) {
      const disk = filled(seed * 1000 + k);
      const { epoch } = disk;
      disk.crashAt = disk.operations + k;
      try {
        moveDirectory(disk, 'data/from', 'data/to');
      } catch (error) {
        if (!(error instanceof SimCrash)) throw error;
      }
      const there = ['data/from', 'data/to'].filter((dir) => disk.stat(dir)?.isDirectory === true);
      const counting = there.filter((dir) => !isPartlyRemovedDir(disk, dir));
      const where = `seed ${seed}, step ${k}`;
      expect(counting.length, where).toBeGreaterThan(0);
      for (const dir of counting) expect(isWhole(disk, dir), `${where}: ${dir}`).toBe(true);
      if (disk.epoch === epoch) {
        expect(there).toEqual(['data/to']);
        break;
      }
      crashes++;
    }
    expect(crashes).toBeGreaterThan(10);
  }
});

it('moveDirectory discards an earlier partial copy and cleans up after a failed copy', () => {
  const disk = new FaultyDisk({ defer: (fn) => fn() });
  const rename = disk.rename.bind(disk);
  disk.rename = (from, to) => {
    if (from === 'data/from') throw new DiskError({ code: 'EXDEV', op: 'rename', path: from });
    rename(from, to);
  };
  disk.mkdir('data/from', 0o700);
  const file = disk.open('data/from/a', { write: true, create: true });
  file.write(Buffer.of(1), 0);
  file.close();
  const leave = (): void => {
    disk.mkdir('data/to.copy', 0o700);
    disk.open('data/to.copy/stale', { write: true, create: true }).close();
  };
  leave();
  disk.fault = (op, path) => (op === 'write' && path === 'data/to.copy/a' ? 'ENOSPC' : undefined);
  expect(() => moveDirectory(disk, 'data/from', 'data/to')).toThrow('ENOSPC');
  expect(disk.list('data')).toEqual(['from']);
  disk.fault = () => undefined;
  leave();
  moveDirectory(disk, 'data/from', 'data/to');
  expect([disk.list('data'), disk.list('data/to')]).toEqual([['to'], ['a']]);
});

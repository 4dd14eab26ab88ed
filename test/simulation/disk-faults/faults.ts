/** Injects one fault into one file of a simulated disk. */
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { SimDisk } from '../sim-disk.ts';
import { storeDir } from './rig.ts';

export const faultKinds = ['flip', 'zero', 'foreign', 'unreadable', 'truncate', 'missing'] as const;
export type FaultKind = (typeof faultKinds)[number];

export const blockBytes = 4096;

export interface FaultPlace {
  readonly path: string;
  readonly offset: number;
}

export function readFile(disk: SimDisk, path: string): Buffer {
  const file = disk.open(path, { write: false });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  file.close();
  return bytes;
}

function listFiles(disk: SimDisk, dir: string): string[] {
  return disk.list(dir).flatMap((name) => {
    const { isDirectory = false, bytes = 0 } = disk.stat(`${dir}/${name}`) ?? {};
    return isDirectory
      ? listFiles(disk, `${dir}/${name}`)
      : bytes > 0 && !name.endsWith('.tmp')
        ? `${dir}/${name}`
        : [];
  });
}

/** Chooses a byte of a file. Three times out of four, the file is a segment of the store. */
export function choosePlace(disk: SimDisk, random: SeededRandom): FaultPlace {
  const isSegment = random.u32() % 4 > 0;
  const paths = listFiles(disk, 'data').filter((path) => path.endsWith('.seg') === isSegment);
  const path = paths[random.u32() % paths.length] as string;
  // The unused end of a WAL segment is zeros.
  const used = readFile(disk, path).findLastIndex((byte) => byte !== 0) + 1;
  return { path, offset: random.u32() % Math.max(1, used) };
}

/** Finds the last occurrence of a text in the store's segments. */
export function findInSegments(disk: SimDisk, text: string): FaultPlace {
  for (const path of listFiles(disk, storeDir).reverse()) {
    const offset = path.endsWith('.seg') ? readFile(disk, path).lastIndexOf(text) : -1;
    if (offset >= 0) return { path, offset };
  }
  throw new Error(`${text} is in no segment`);
}

export function listSegments(disk: SimDisk): string[] {
  return listFiles(disk, storeDir).filter((path) => path.endsWith('.seg'));
}

/** Writes bytes over a part of a file, without extending it. */
export function overwrite(disk: SimDisk, { path, offset }: FaultPlace, bytes: Buffer): void {
  const file = disk.open(path, { write: true });
  file.write(bytes.subarray(0, file.size() - offset), offset);
  file.sync();
  file.close();
}

export function injectFault(disk: SimDisk, kind: FaultKind, { path, offset }: FaultPlace, dice = 0): void {
  const block = offset - (offset % blockBytes);
  if (kind === 'flip') return disk.flipBit(path, offset, dice % 8);
  if (kind === 'unreadable') return disk.breakSector(path, block);
  if (kind === 'missing') return disk.unlink(path);
  const file = disk.open(path, { write: true });
  const bytes = Buffer.alloc(Math.min(blockBytes, file.size() - block));
  if (kind === 'foreign') {
    const others = listFiles(disk, storeDir).filter((other) => other !== path && other.endsWith('.seg'));
    const donor = readFile(disk, others[dice % others.length] as string);
    donor.copy(bytes, 0, ((dice >>> 8) % Math.ceil(donor.length / blockBytes)) * blockBytes);
  }
  if (kind === 'truncate') file.truncate(block);
  else file.write(bytes, block);
  file.sync();
  file.close();
}

// Tests the pool of file descriptors for sealed segments: frequently read files stay open, and running out of
// descriptors is not an error.
import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { SegmentReaderPool } from '../../../../src/store/revlog/segment-readers.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';

/** Creates files 0 to 9, each containing its number, on a disk that tracks which files are open. */
function makeDisk(): { disk: FaultyDisk; open: string[]; opened: string[] } {
  const disk = new FaultyDisk({ defer: (fn) => fn() });
  for (let i = 0; i < 10; i++) disk.open(`/${i}`, { write: true, create: true }).write(Buffer.of(i), 0);
  const [open, opened] = [[] as string[], [] as string[]];
  const openFile = disk.open.bind(disk);
  disk.open = (path, options) => {
    const file = openFile(path, options);
    open.push(path);
    opened.push(path);
    return { ...file, close: () => (open.splice(open.indexOf(path), 1), file.close()) };
  };
  return { disk, open, opened };
}

it('SegmentReaderPool limits open files and keeps frequently read ones open', () => {
  const { disk, open, opened } = makeDisk();
  const readers = new SegmentReaderPool(disk, 3);
  const files = Array.from({ length: 10 }, (_, i) => readers.reader(`/${i}`));
  expect(open).toEqual([]);
  const read = (i: number): number => {
    const b = Buffer.alloc(1);
    files[i]?.read(b, 0);
    return b[0] as number;
  };
  for (let round = 0; round < 3; round++)
    for (let i = 0; i < 10; i++) {
      expect(read(i)).toBe(i);
      expect(files[i]?.size()).toBe(1);
      expect(open.length).toBeLessThanOrEqual(3);
    }
  opened.length = 0;
  for (let i = 1; i < 10; i++) {
    read(0);
    read(i);
  }
  // File 0 is read between all the others, so the pool rarely evicts and reopens it.
  expect(opened.filter((path) => path === '/0').length).toBeLessThanOrEqual(3);
  for (const f of files) f.close();
  expect(open).toEqual([]);
  expect(() => read(5)).toThrow('read /5: EBADF');
});

it('SegmentReaderPool closes another file on EMFILE or ENFILE, and rethrows other errors', () => {
  const { disk, open } = makeDisk();
  const readers = new SegmentReaderPool(disk);
  const files = Array.from({ length: 6 }, (_, i) => readers.reader(`/${i}`));
  for (const code of ['EMFILE', 'ENFILE']) {
    disk.fault = (op) => (op === 'open' && open.length >= 2 ? code : undefined);
    for (const f of files) expect(f.size()).toBe(1);
    expect(open).toHaveLength(2);
  }
  disk.fault = (op) => (op === 'open' ? 'EMFILE' : undefined);
  for (const f of files) f.close();
  expect(open).toEqual([]);
  expect(() => readers.reader('/7').size()).toThrow('EMFILE');
  disk.fault = (op) => (op === 'open' ? 'EACCES' : undefined);
  expect(() => readers.reader('/7').size()).toThrow(new DiskError({ code: 'EACCES', op: 'open', path: '/7' }));
});

it('SegmentReaderPool readers reject writes with EBADF', () => {
  const { disk } = makeDisk();
  const file = new SegmentReaderPool(disk).reader('/3');
  const refused = [
    () => file.write(Buffer.of(1), 0),
    () => file.truncate(0),
    () => file.allocate(9),
    () => file.sync(),
    () => file.lock(),
  ];
  for (const act of refused) expect(act).toThrow('/3: EBADF');
  expect(file.size()).toBe(1);
});

// Tests preallocating the next WAL segment: its growth, its handover, and cleanup.
import { describe, expect, it } from 'vitest';
import { type DiskFile } from '../../../../src/base/disk.ts';
import type { Log } from '../../../../src/base/log.ts';
import { WalSegmentPreallocator } from '../../../../src/server/wal/segment-preallocator.ts';
import { dir, createMachine, type Machine } from './harness.ts';

const megabyte = 1 << 20;
const segmentBytes = 8 * megabyte;

function make(): { m: Machine; spares: WalSegmentPreallocator; open: Set<DiskFile> } {
  const m = createMachine();
  m.disk.mkdir(dir, 0o700);
  // Track the open files, so that tests can check that all are closed.
  const open = new Set<DiskFile>();
  const openFile = m.disk.open.bind(m.disk);
  m.disk.open = (path, options) => {
    const file = openFile(path, options);
    const close = file.close.bind(file);
    file.close = () => (open.delete(file), close());
    open.add(file);
    return file;
  };
  return {
    m,
    spares: new WalSegmentPreallocator({ disk: m.disk, dir, log: m.options.log, segmentBytes, freeBytes: () => 0 }),
    open,
  };
}
const bytesOf = (m: Machine, name = '0.tmp'): number | undefined => m.disk.stat(`${dir}/${name}`)?.bytes;

async function closed(m: Machine, spares: WalSegmentPreallocator): Promise<void> {
  let done = false;
  spares.close(() => (done = true));
  await m.clock.run(() => done);
  expect(done).toBe(true);
}

describe('WalSegmentPreallocator', () => {
  it('grows the next segment at twice the write rate once the current one is half full', async () => {
    const { m, spares } = make();
    const half = segmentBytes / 2;
    const sizes: (number | undefined)[] = [];
    for (const position of [
      0,
      half - 1,
      half,
      half,
      half + 1,
      half + megabyte / 2,
      half + megabyte / 2 + 1,
      segmentBytes,
      segmentBytes,
    ]) {
      spares.advance(position);
      await m.clock.run();
      const bytes = bytesOf(m);
      sizes.push(bytes === undefined ? undefined : bytes / megabyte);
    }
    expect(sizes).toEqual([undefined, undefined, 1, 1, 2, 2, 3, 4, 5]);
    for (let i = 0; i < 5; i++) {
      spares.advance(2 * segmentBytes);
      await m.clock.run();
    }
    expect(bytesOf(m)).toBe(segmentBytes);
    await closed(m, spares);
    expect(m.disk.list(dir)).toEqual([]);
  });

  it('hands over a locked file and then preallocates a new one', async () => {
    const { m, spares, open } = make();
    spares.advance(segmentBytes);
    await m.clock.run();
    const first = spares.take();
    expect([first.path, first.file.size()]).toEqual([`${dir}/0.tmp`, megabyte]);
    const other = m.disk.open(first.path, { write: true });
    expect(other.lock()).toBe(false);
    other.close();
    // No spare segment is ready, so an empty one is created under the next free name.
    const second = spares.take();
    expect([second.path, second.file.size()]).toEqual([`${dir}/1.tmp`, 0]);
    spares.advance(segmentBytes / 2);
    await m.clock.run();
    expect(bytesOf(m, '2.tmp')).toBe(megabyte);
    await closed(m, spares);
    // Closing the preallocator does not touch the files that it has handed over.
    expect(m.disk.list(dir)).toEqual(['0.tmp', '1.tmp']);
    expect([...open]).toEqual([first.file, second.file]);
  });

  it('discards a file that is still being zero-filled when a segment is needed', async () => {
    const { m, spares, open } = make();
    spares.advance(segmentBytes);
    const taken = spares.take();
    expect(taken.path).toBe(`${dir}/1.tmp`);
    await m.clock.run();
    expect(m.disk.list(dir)).toEqual(['1.tmp']);
    expect([...open]).toEqual([taken.file]);
    spares.advance(segmentBytes);
    await closed(m, spares);
    await m.clock.run();
    expect(m.disk.list(dir)).toEqual(['1.tmp']);
    expect([...open]).toEqual([taken.file]);
    spares.advance(segmentBytes);
    await m.clock.run();
    expect(m.disk.list(dir)).toEqual(['1.tmp']);
  });

  it('retries after ENOSPC only in the next segment', async () => {
    const { m, spares, open } = make();
    m.disk.faults.freeBytes = 100;
    for (let i = 0; i < 3; i++) {
      spares.advance(segmentBytes);
      await m.clock.run();
    }
    expect(m.warnings).toEqual(['failed to preallocate space when creating a new WAL']);
    expect([m.disk.list(dir), open.size]).toEqual([[], 0]);
    m.disk.faults.freeBytes = 1 << 30;
    spares.take();
    spares.advance(segmentBytes);
    await m.clock.run();
    expect(bytesOf(m, '1.tmp')).toBe(megabyte);
    await closed(m, spares);
  });

  it('blames the free space only if its directory exists', () => {
    const { disk, options } = createMachine();
    const causes: string[] = [];
    const log: Log = { ...options.log, warn: (_, fields) => void causes.push(String(fields?.['error'])) };
    const advance = (): void =>
      new WalSegmentPreallocator({ disk, dir, log, segmentBytes, freeBytes: () => 0, reservedBytes: 0 }).advance(
        segmentBytes,
      );
    advance();
    disk.mkdir(dir, 0o700);
    advance();
    expect(causes).toEqual([`${dir} is missing`, `too little free space in ${dir}`]);
  });

  it('closes synchronously when it has preallocated nothing', () => {
    const { m, spares } = make();
    let done = false;
    spares.close(() => (done = true));
    expect([done, m.disk.list(dir)]).toEqual([true, []]);
  });
});

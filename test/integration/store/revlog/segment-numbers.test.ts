// Tests reading from segment files with very large numbers, since segment numbers grow for the life of a store.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { encodeSegmentHeader, formatSegmentName } from '../../../../src/store/revlog/format.ts';
import { LogSegmentFile, RowDirectory } from '../../../../src/store/revlog/log-file.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { VersionList } from '../../../../src/store/version-list.ts';
import { kvBytes, open, settle } from '../../../unit/store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const dir = '/data/snap/db';
const key = (i: number): Buffer => Buffer.from(`key${String(i).padStart(4, '0')}`);
const row = (i: number): Uint8Array => kvBytes(key(i), i, Buffer.alloc(30 + (i % 7), i), 0n);
const rows = 600;

/** Creates a store whose active segment is number `first`. One empty, rewritten segment stands for all earlier ones. */
function storeThatBeginsAt(first: number, clock: FakeClock): MemoryDisk {
  const disk = new MemoryDisk(clock);
  disk.mkdir(dir, 0o700);
  const none = { segment: 0, offset: 0 };
  const old = {
    first: 1,
    last: first - 1,
    generation: 1,
    before: none,
    commitsBefore: 0,
    deadAsOf: { segment: first, offset: 0 },
  };
  const file = LogSegmentFile.create(disk, dir, old);
  const head = encodeSegmentHeader(old);
  file.file.write(head, 0);
  file.end = head.length;
  file.setDirectory(new RowDirectory());
  file.file.write(file.finish([]), file.end);
  file.file.close();
  const tail = {
    ...old,
    first,
    last: first,
    generation: 0,
    before: { segment: first - 1, offset: head.length },
    deadAsOf: none,
  };
  const t = disk.open(`${dir}/${formatSegmentName(first, first, 0)}`, { write: true, create: true });
  t.write(encodeSegmentHeader(tail), 0);
  t.close();
  return disk;
}

function check(backend: LogBackend): void {
  for (let i = 2; i < rows; i++) {
    const version = backend.latest(key(i));
    expect(version?.main).toBe(i);
    if (version !== undefined) expect(Buffer.from(backend.read(version))).toEqual(Buffer.from(row(i)));
  }
  const list = new VersionList();
  const cursor = backend.cursor({ key: key(0), end: Buffer.alloc(0) }, Infinity);
  let seen = 0;
  do {
    cursor.fill(list, 50);
    seen += list.count;
    expect(backend.measure(list, 0)).toBeGreaterThanOrEqual(list.count * 40);
  } while (list.count === 50);
  expect(seen).toBe(rows - 2);
}

it.each([2, 2 ** 21 - 3, 2 ** 21 + 5, 2 ** 31 - 2, 2 ** 32 - 40])(
  'LogBackend reads every row correctly when segment numbers start at %d',
  async (first) => {
    const clock = new FakeClock();
    const disk = storeThatBeginsAt(first, clock);
    // Use 4 KiB segments, so that the records span several segments.
    const sizes = { segmentBytes: 4096 };
    let backend = open(disk, clock, sizes);
    for (let i = 2; i < rows; i++) {
      backend.append({ main: i, sub: 0, tombstone: false, key: key(i), kv: row(i), lease: 0n });
      backend.setConsistentIndex(i, 1);
      while (clock.step(0));
    }
    check(backend);
    await settle(clock, backend.close());
    clock.clear();
    expect(disk.list(dir).filter((n) => n.endsWith('.seg')).length).toBeGreaterThan(4);
    backend = open(disk, clock, sizes);
    check(backend);
    await settle(clock, backend.close());
    clock.clear();
    disk.unlink(`${dir}/index.ckpt`);
    backend = open(disk, clock, sizes);
    check(backend);
    backend.abandon();
  },
);

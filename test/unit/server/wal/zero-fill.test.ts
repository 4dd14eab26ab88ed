// Tests that the WAL zero-fills a sparse segment ahead of small writes, without affecting what is read back.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { WAL } from '../../../../src/server/wal/wal.ts';
import {
  closeAndWait,
  entries,
  createMachine,
  type Machine,
  metadata,
  noSnapshot,
  saveAndWait,
  state,
} from './harness.ts';
import { listLockedSegments } from '../../../support/store/wal-segments.ts';

const kibibyte = 1024;

/**
 * Creates a machine with sparse files. `longEnds` collects the end offsets of writes that are longer than any record.
 */
function sparse(freeBytes = 2 ** 30, segmentBytes = 400 * kibibyte): { m: Machine; longEnds: number[] } {
  const m = createMachine({ segmentBytes });
  const longEnds: number[] = [];
  const open = m.disk.open.bind(m.disk);
  m.disk.open = (path, options) => Object.assign(open(path, options), { hasHoles: () => true });
  m.disk.freeBytes = () => freeBytes;
  const thread = m.disk.thread.bind(m.disk);
  m.disk.thread = (name) => {
    const made = thread(name);
    const submit = made.submit.bind(made);
    made.submit = (ops, done) => {
      for (const op of ops)
        if (op.kind === 'write' && op.bytes.length > 10 * kibibyte) longEnds.push(op.position + op.bytes.length);
      submit(ops, done);
    };
    return made;
  };
  return { m, longEnds };
}

async function write(m: Machine, wal: WAL, count: number, dataBytes: number): Promise<void> {
  for (let i = wal.lastIndex + 1, last = wal.lastIndex + count; i <= last; i++)
    await saveAndWait(m, wal, entries(i, i, 1, dataBytes), state(1, i - 1));
}

it('WAL zero-fills 256 KiB ahead of small writes, but not past the segment end', async () => {
  const { m, longEnds } = sparse();
  const wal = WAL.create(m.options, metadata);
  await write(m, wal, 20, 1000);
  expect(longEnds).toEqual([]);
  await write(m, wal, 480, 1000);
  expect(listLockedSegments(m.disk, m.options.dir)).toHaveLength(2);
  expect(longEnds.map((end) => Math.floor(end / (8 * kibibyte)) * 8)).toEqual([288, 400]);
  await closeAndWait(m, wal);
});

it('a zero-filled WAL keeps every entry across repeated crashes', async () => {
  const { m, longEnds } = sparse();
  let wal = WAL.create(m.options, metadata);
  for (let last = 70; last <= 700; last += 70) {
    await write(m, wal, 70, 1000);
    m.disk.crash();
    const opened = WAL.open(m.options, noSnapshot);
    const wanted = Buffer.concat(entries(1, last, 1, 1000).map((e) => e.Data));
    expect(Buffer.concat(opened.entries.map((e) => e.Data)).equals(wanted)).toBe(true);
    expect(opened.repair).toBeUndefined();
    wal = opened.wal;
  }
  expect(longEnds.length).toBeGreaterThan(5);
});

it.each([
  ['long writes', 2 ** 30, 5000],
  ['writes to a nearly full disk', 2 ** 20, 1000],
])('WAL does not zero-fill ahead of %s', async (_name, freeBytes, dataBytes) => {
  const { m, longEnds } = sparse(freeBytes);
  await write(m, WAL.create(m.options, metadata), 70, dataBytes);
  expect(longEnds).toEqual([]);
});

it.each([
  ['large writes do not preallocate the next segment', 200_000, 2 ** 30, false],
  ['large writes preallocate the next segment if the disk is nearly full', 200_000, 2 ** 30 - 1, true],
  ['smaller writes preallocate the next segment', 100_000, 2 ** 30, true],
])('%s', async (_title, entryBytes, freeBytes, isPreallocated) => {
  const { m, longEnds } = sparse(freeBytes, 2048 * kibibyte);
  const wal = WAL.create(m.options, metadata);
  let [index, hadSpare] = [0, false];
  while (listLockedSegments(m.disk, m.options.dir).length === 1) {
    hadSpare ||= m.disk.list(m.options.dir).includes('0.tmp');
    await saveAndWait(m, wal, entries(++index, index, 1, entryBytes), state(1, 0));
    await m.clock.run();
  }
  expect(hadSpare).toBe(isPreallocated);
  // If small writes follow, they are padded with zeros instead.
  longEnds.length = 0;
  for (let i = 0; i < 40; i++) await saveAndWait(m, wal, entries(++index, index, 1, 1000), state(1, 0));
  expect(longEnds).toHaveLength(isPreallocated ? 0 : 1);
  await closeAndWait(m, wal);
  const opened = WAL.open(m.options, noSnapshot);
  expect(opened.entries).toHaveLength(index);
  await closeAndWait(m, opened.wal);
});

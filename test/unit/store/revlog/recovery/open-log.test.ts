// Tests that opening a store never changes its rows, and changes nothing at all if the store has a newer format.
import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { StoreCorruptError } from '../../../../../src/store/backend.ts';
import { buildBackend } from '../../../../../src/store/revlog/build-backend.ts';
import { BackendFormatError, NewerFormatError } from '../../../../../src/store/revlog/format-error.ts';
import {
  revlogFormatVersion,
  headerRecordBytes,
  recordHeaderBytes,
  revlogRecordType,
  writeRecordHeader,
} from '../../../../../src/store/revlog/format.ts';
import { defaultBackendOptions } from '../../../../../src/store/revlog/log-backend.ts';
import { silentLog } from '../../../../../src/base/log.ts';
import { SimDisk } from '../../../../simulation/sim-disk.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, settle, runTurns } from '../harness.ts';
import { mentioning } from '../../../../support/error-reason.ts';

const dir = '/data/snap/db';
type Files = Map<string, Buffer>;

function filesOf(disk: MemoryDisk): Files {
  return new Map(
    disk.list(dir).map((name) => {
      const file = disk.open(`${dir}/${name}`, { write: false });
      const b = Buffer.alloc(file.size());
      file.read(b, 0);
      file.close();
      return [name, b];
    }),
  );
}

/** Returns the name, size and checksum of each file, ignoring an unfinished index. */
function contentOf(disk: MemoryDisk): string[] {
  return [...filesOf(disk)]
    .map(([name, b]) => `${name} ${b.length} ${crc32(b)}`)
    .filter((line) => !/pages 0 /.test(line));
}

function put(disk: MemoryDisk, name: string, b: Buffer): void {
  const file = disk.open(`${dir}/${name}`, { write: true, create: true, truncate: true });
  file.write(b, 0);
  file.close();
}

const append = (backend: ReturnType<typeof open>, main: number): void => {
  const key = Buffer.from(`key${main}`);
  backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(100), 0n), lease: 0n });
  backend.setConsistentIndex(main, 1);
};

async function written(rows: number): Promise<{ clock: FakeClock; disk: MemoryDisk }> {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { segmentBytes: 8192 });
  for (let main = 2; main < 2 + rows; main++) {
    append(backend, main);
    if (main % 20 === 0) await runTurns(clock, 10);
  }
  await settle(clock, backend.close());
  return { clock, disk };
}

async function built(clock: FakeClock): Promise<MemoryDisk> {
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const builder = buildBackend({ disk, dir, clock, log: silentLog, ...defaultBackendOptions });
  for (let main = 2; main < 500; main++) {
    const key = Buffer.from(`k${main}`);
    builder.addRow({ main, sub: 0, tombstone: false, value: kvBytes(key, main, Buffer.alloc(50), 0n) });
  }
  await builder.finish();
  return disk;
}

describe('opening a store in a newer format', () => {
  /** Rewrites a segment header with the next format version, as a future release might. */
  function later(b: Buffer, how: 'our checksum' | 'another checksum'): void {
    b.writeUInt32LE(revlogFormatVersion + 1, recordHeaderBytes + 8);
    writeRecordHeader(b, 0, headerRecordBytes, revlogRecordType.header);
    if (how === 'another checksum') b.writeUInt32LE(0x12345678, 0);
    for (let at = b.indexOf('TSCOMMIT'); at >= 0; at = b.indexOf('TSCOMMIT', at + 1)) {
      b.write('TSCOMMI2', at);
      const start = at - recordHeaderBytes;
      writeRecordHeader(b, start, b.readUInt32LE(start + 4), revlogRecordType.commit);
    }
  }

  it.each(['our checksum', 'another checksum'] as const)(
    'fails with NewerFormatError and changes no files (%s)',
    async (how) => {
      for (const which of ['all segments', 'the last one']) {
        const { clock, disk } = await written(300);
        const segments = disk.list(dir).filter((name) => name.endsWith('.seg'));
        expect(segments.length).toBeGreaterThan(2);
        for (const name of which === 'all segments' ? segments : segments.slice(-1)) {
          const b = filesOf(disk).get(name) as Buffer;
          later(b, how);
          put(disk, name, b);
        }
        put(disk, 'a-leftover.tmp', Buffer.from('of the later version'));
        const before = contentOf(disk);
        let refused: unknown;
        try {
          open(disk, clock);
        } catch (error) {
          refused = error;
        }
        expect(refused).toBeInstanceOf(NewerFormatError);
        expect(refused).toBeInstanceOf(BackendFormatError);
        expect(refused).toMatchObject({ version: 2, message: mentioning('format 2') });
        expect(contentOf(disk)).toEqual(before);
      }
    },
  );

  it('is distinguished from a corrupt version number', async () => {
    const { clock, disk } = await written(300);
    const name = disk.list(dir).find((n) => n.endsWith('.seg')) as string;
    const b = filesOf(disk).get(name) as Buffer;
    b[recordHeaderBytes + 8] = 3;
    put(disk, name, b);
    expect(() => open(disk, clock)).toThrow(StoreCorruptError);
  });
});

describe('opening a newly built store', () => {
  it('fails on a flipped bit in the header or a row and changes no files', async () => {
    const clock = new FakeClock();
    const disk = await built(clock);
    const whole = filesOf(disk);
    const name = [...whole.keys()].find((n) => n.endsWith('.seg')) as string;
    const intact = whole.get(name) as Buffer;
    expect(open(disk, clock).rowCount).toBe(498);
    const random = new SeededRandom(1);
    for (const index of [true, false])
      for (let n = 0; n < 200; n++) {
        const at = n < headerRecordBytes ? n : random.u32() % (intact.length - 400);
        // With an index, opening reads no rows, so it would not detect a corrupt one.
        if (index && at >= headerRecordBytes) continue;
        const again = new MemoryDisk(clock);
        again.mkdir(dir, 0o700);
        for (const [file, b] of whole) if (index || !file.startsWith('index')) put(again, file, b);
        const b = Buffer.from(intact);
        b[at] = (b[at] as number) ^ (1 << (n & 7));
        put(again, name, b);
        const before = contentOf(again);
        expect(() => open(again, clock), `byte ${at}`).toThrow(StoreCorruptError);
        expect(contentOf(again), `byte ${at}`).toEqual(before);
      }
  });
});

it('open renames a last segment without a header to .broken, keeping earlier such files', async () => {
  const clock = new FakeClock();
  const disk = new SimDisk({ clock, random: new SeededRandom(1) });
  disk.mkdir('/data/snap', 0o700);
  for (const aside of [1, 2]) {
    const backend = open(disk, clock, { segmentBytes: 4096 });
    const first = backend.lastMain + 1;
    for (let main = first; main < first + 60; main++) append(backend, main);
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    backend.abandon();
    disk.settle();
    const tail = disk
      .list(dir)
      .filter((n) => n.endsWith('.seg'))
      .at(-1) as string;
    // Simulate a crash in which a new segment's rows reached the disk, but its header did not.
    const next = `${(parseInt(tail.slice(0, 9), 16) + 1).toString(16).padStart(9, '0')}`;
    const path = `${dir}/${next}-${next}-0000.seg`;
    const file = disk.open(path, { write: true, create: true, truncate: true });
    file.write(Buffer.from('rows, as it were'), headerRecordBytes + 100);
    file.close();
    const again = open(disk, clock, { segmentBytes: 4096 });
    expect(again.lastMain).toBe(first + 59);
    again.abandon();
    expect(disk.list(dir).filter((n) => n.includes('.broken'))).toHaveLength(aside);
  }
});

it('open succeeds when leftover files cannot be deleted, and deletes them later', async () => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  let backend = open(disk, clock);
  for (let main = 2; main < 50; main++) append(backend, main);
  await settle(clock, backend.close());
  const before = disk.list(dir).filter((name) => name.endsWith('.seg'));
  const leftover = '000000001-000000001-0001.seg.tmp';
  put(disk, leftover, Buffer.alloc(100));
  // On a full copy-on-write file system, even deleting a file fails with ENOSPC.
  disk.fault = (op) => (op === 'unlink' ? 'ENOSPC' : undefined);
  backend = open(disk, clock);
  await runTurns(clock, 10);
  expect(disk.list(dir)).toContain(leftover);
  append(backend, 50);
  disk.fault = () => undefined;
  clock.now += 60_000;
  await runTurns(clock, 10);
  expect(disk.list(dir)).not.toContain(leftover);
  await settle(clock, backend.close());
  expect(disk.list(dir).filter((name) => name.endsWith('.seg'))).toEqual(before);
});

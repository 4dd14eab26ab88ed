// Exhaustively tests torn writes and bit rot in the WAL. It must open intact, drop a torn tail, or fail, but never
// return wrong data.
import { beforeAll, describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { WalError } from '../../../../src/server/wal/errors.ts';
import { WAL, type OpenedWal } from '../../../../src/server/wal/wal.ts';
import { WalSegmentReader } from '../../../../src/server/wal/segment-reader.ts';
import {
  closeAndWait,
  confState,
  contentOf,
  dir,
  entries,
  entry,
  createMachine,
  metadata,
  noSnapshot,
  putFile,
  readFile,
  saveAndWait,
  state,
  type Machine,
} from '../../../unit/server/wal/harness.ts';

const firstName = '0000000000000000-0000000000000000.wal';
const first = `${dir}/${firstName}`;

/** Creates a simulated machine whose disk has only these WAL segments. */
function withSegments(files: Readonly<Record<string, Uint8Array>>, segmentBytes = 16_384): Machine {
  const m = createMachine({ segmentBytes });
  m.disk.mkdir(dir, 0o700);
  for (const [name, bytes] of Object.entries(files)) putFile(m, `${dir}/${name}`, bytes);
  return m;
}

function open(m: Machine): OpenedWal | WalError {
  try {
    return WAL.open(m.options, noSnapshot);
  } catch (error) {
    if (error instanceof WalError) return error;
    throw error;
  }
}

/** Returns the offset of each record in an intact segment, followed by the offset at which the last record ends. */
function offsetsOf(bytes: Uint8Array): number[] {
  const m = withSegments({ [firstName]: bytes });
  const reader = new WalSegmentReader(m.disk.open(first, { write: false }), { crc: 0, isLast: true });
  const offsets = [0];
  while (reader.next() === 'record') offsets.push(reader.offset);
  return offsets;
}

/** Creates a WAL, fills it with `write`, and returns its files by name. */
async function build(
  write: (m: Machine, wal: WAL) => Promise<void>,
  segmentBytes = 16_384,
): Promise<Record<string, Uint8Array>> {
  const m = createMachine({ segmentBytes });
  const wal = WAL.create(m.options, metadata);
  await write(m, wal);
  await closeAndWait(m, wal);
  return Object.fromEntries(m.disk.list(dir).map((n) => [n, readFile(m, `${dir}/${n}`)]));
}

describe('opening a WAL with a torn tail', () => {
  let bytes: Uint8Array;
  let offsets: number[];
  beforeAll(async () => {
    const files = await build(async (m, wal) => {
      await saveAndWait(m, wal, entries(1, 4), state(1, 2));
      await saveAndWait(m, wal, [entry(5, 1, Buffer.alloc(1500, 0xa5))]);
    });
    bytes = files[firstName] as Uint8Array;
    offsets = offsetsOf(bytes);
  });

  test('repairs a file truncated at any byte of the last record', async () => {
    const start = offsets[offsets.length - 2] as number;
    const end = offsets[offsets.length - 1] as number;
    for (let cut = start; cut < end; cut++) {
      const m = withSegments({ [firstName]: bytes.slice(0, cut) });
      const opened = open(m);
      if (opened instanceof WalError) throw opened;
      expect(opened.lastIndex).toBe(4);
      expect(opened.hardState.commit).toBe(2);
      expect(opened.repair?.bytesRemoved).toBe(cut === start ? undefined : lastNonZero(bytes, cut) - start);
      // The repaired WAL accepts new entries, which can be read back.
      await saveAndWait(m, opened.wal, [entry(5, 2, Buffer.alloc(700, 1)), entry(6, 2)], state(2, 6));
      await closeAndWait(m, opened.wal);
      if (cut !== start) expect(m.disk.list(dir)).toEqual([firstName, `${firstName}.broken`]);
      if (cut !== start) expect(m.disk.stat(`${first}.broken`)?.bytes).toBe(lastNonZero(bytes, cut));
      m.disk.faults.crashKeeps = 'nothing';
      m.disk.crash();
      const again = open(m);
      if (again instanceof WalError) throw again;
      expect(again.entries.map((e) => `${e.Index}/${e.Term}`)).toEqual(['1/1', '2/1', '3/1', '4/1', '5/2', '6/2']);
      expect(again.repair).toBeUndefined();
    }
  });

  test('repairs it with a warning when there is no space for a backup copy', async () => {
    // Truncate the last record, as a write that ran out of space would.
    const m = withSegments({ [firstName]: bytes.slice(0, (offsets[offsets.length - 1] as number) - 100) });
    m.disk.faults.freeBytes = 0;
    const opened = open(m);
    if (opened instanceof WalError) throw opened;
    expect(opened.lastIndex).toBe(4);
    expect(m.disk.list(dir)).toEqual([firstName]);
    expect(m.warnings).toContain('tornSegmentNotKept');
    await closeAndWait(m, opened.wal);
  });

  test('drops the last record when any of its sectors are zeroed', () => {
    const start = offsets[offsets.length - 2] as number;
    const end = offsets[offsets.length - 1] as number;
    const sectors: number[] = [];
    for (let s = Math.floor(start / 512) * 512; s < end; s += 512) sectors.push(s);
    // Zero each subset of the record's sectors. Bytes before the record were written earlier, so they stay intact.
    for (let subset = 1; subset < 1 << sectors.length; subset++) {
      const torn = bytes.slice();
      for (const [i, s] of sectors.entries())
        if (subset & (1 << i)) torn.fill(0, Math.max(s, start), Math.min(s + 512, end));
      const opened = open(withSegments({ [firstName]: torn }));
      if (opened instanceof WalError) throw opened;
      expect(opened.lastIndex).toBe(4);
    }
  });

  test('rejects a corrupt last record that has no zeroed sector', () => {
    const start = offsets[offsets.length - 2] as number;
    const bad = bytes.slice();
    bad[start + 200] = 1;
    const error = open(withSegments({ [firstName]: bad }));
    expect(error).toBeInstanceOf(WalError);
    expect((error as WalError).code).toBe('corrupt');
    expect((error as WalError).location).toEqual({ path: first, offset: start, record: offsets.length - 2 });
  });

  test('rejects a torn record in a segment other than the last', async () => {
    const files = await build(async (m, wal) => {
      for (let i = 1; i <= 20; i++) await saveAndWait(m, wal, [entry(i, 1, Buffer.alloc(600, i))], state(1, i - 1));
    }, 4096);
    const names = Object.keys(files);
    expect(names.length).toBeGreaterThan(2);
    const second = files[names[1] as string] as Uint8Array;
    const zeroed = second.slice();
    zeroed.fill(0, 1024, 1536);
    expect((open(withSegments({ ...files, [names[1] as string]: zeroed }, 4096)) as WalError).code).toBe('corrupt');
    expect((open(withSegments({ ...files, [names[1] as string]: second.slice(0, 3000) }, 4096)) as WalError).code).toBe(
      'corrupt',
    );
    const zeroTail = second.slice();
    zeroTail.fill(0, 3584);
    expect((open(withSegments({ ...files, [names[1] as string]: zeroTail }, 4096)) as WalError).code).toBe('corrupt');
    // A closed segment truncated at a record boundary is detected by the next segment's checksum.
    const whole = second.slice();
    whole.fill(0, offsetsIn(files, names[1] as string).at(-2));
    expect((open(withSegments({ ...files, [names[1] as string]: whole }, 4096)) as WalError).code).toBe('corrupt');
  });

  test('rejects a log that ends below its commit index (rule F-6)', async () => {
    const files = await build(async (m, wal) => {
      await saveAndWait(m, wal, entries(1, 4), state(1, 2));
      await saveAndWait(m, wal, entries(5, 5, 1, 1500), state(1, 2));
      await saveAndWait(m, wal, [], state(1, 5));
    });
    const all = files[firstName] as Uint8Array;
    const at = offsetsOf(all);
    // Zero one sector inside the large entry. The HardState after it is intact, but becomes unreachable.
    const torn = all.slice();
    const entryAt = at[at.length - 4] as number;
    const sector = Math.ceil((entryAt + 8) / 512) * 512;
    torn.fill(0, sector, sector + 512);
    const opened = open(withSegments({ [firstName]: torn }));
    // The WAL opens, since the last readable commit index is 2. Only the store's consistent index can reveal the loss
    // (a known limit of rule F-4 in docs/internals/rules.md).
    expect((opened as OpenedWal).lastIndex).toBe(4);
    // If the commit index was written before the lost entries, the WAL itself detects the loss.
    const early = await build(async (m, wal) => {
      await saveAndWait(m, wal, entries(1, 4), state(1, 2));
      wal.save([], state(1, 6), false, () => {});
      await saveAndWait(m, wal, entries(5, 6, 1, 1500));
    });
    const cut = early[firstName] as Uint8Array;
    const error = open(withSegments({ [firstName]: cut.slice(0, (offsetsOf(cut).at(-1) as number) - 9) }));
    expect((error as WalError).code).toBe('ends-early');
  });

  test('recovers a record whose length field was lost with the preceding sector', async () => {
    // Write entries of many sizes, so that some records have their length field in the last 8 bytes of a sector.
    const files = await build(async (m, wal) => {
      for (let i = 1; i <= 200; i++) await saveAndWait(m, wal, [entry(i, 1, Buffer.alloc((i * 7) % 60, 5))]);
      await saveAndWait(m, wal, [entry(201, 1, Buffer.alloc(2000, 3))]);
    });
    const all = files[firstName] as Uint8Array;
    const hit = offsetsOf(all).filter((o) => o % 512 === 504);
    expect(hit.length).toBeGreaterThan(0);
    for (const offset of hit) {
      const lost = all.slice();
      lost.fill(0, offset, offset + 8);
      const m = withSegments({ [firstName]: lost });
      const opened = open(m);
      if (opened instanceof WalError) throw opened;
      expect(opened.lastIndex).toBe(201);
      expect(Buffer.from(readFile(m, first)).equals(Buffer.from(all))).toBe(true);
    }
  });

  test('zeroes the remains of an incomplete write after the last record', async () => {
    // Simulate a crash during two writes: the sector with the first record's length was lost, but later sectors were
    // written.
    const torn = bytes.slice();
    const end = offsets[offsets.length - 1] as number;
    const from = Math.ceil(end / 512) * 512 + 512;
    torn.fill(0x77, from, from + 600);
    const m = withSegments({ [firstName]: torn });
    const opened = open(m);
    if (opened instanceof WalError) throw opened;
    expect(opened.lastIndex).toBe(5);
    expect(opened.repair?.bytesRemoved).toBe(from + 600 - end);
    const after = readFile(m, first);
    expect(after.length).toBe(16_384);
    expect(after.subarray(end).every((b) => b === 0)).toBe(true);
  });
});

describe('opening a WAL with bit rot', () => {
  test('fails or returns the original content for every single-bit flip', async () => {
    const files = await build(async (m, wal) => {
      await saveAndWait(m, wal, [{ Type: 1, Term: 1, Index: 1, Data: Buffer.from('join') }], state(1, 1));
      await saveAndWait(m, wal, entries(2, 4, 2), state(2, 3));
      await saveAndWait(m, wal, [entry(5, 2, Buffer.alloc(300, 9))], state(2, 5));
      wal.saveSnapshot({ index: 3, term: 2, confState }, () => {});
      await saveAndWait(
        m,
        wal,
        [{ Type: 2, Term: 3, Index: 6, Data: new Uint8Array(0) }, ...entries(7, 12, 3, 130)],
        state(3, 9, 0n),
      );
      await saveAndWait(m, wal, entries(13, 14, 4), state(4, 12));
    }, 1024);
    const names = Object.keys(files);
    expect(names.length).toBe(2);
    const want = contentOf(open(withSegments(files, 1024)) as OpenedWal);
    let refused = 0;
    let same = 0;
    for (const name of names) {
      const bytes = files[name] as Uint8Array;
      const used = lastNonZero(bytes, bytes.length) + 16;
      for (let bit = 0; bit < used * 8; bit++) {
        const flipped = bytes.slice();
        const at = bit >> 3;
        if (at >= flipped.length) break;
        flipped[at] = (flipped[at] as number) ^ (1 << (bit & 7));
        const opened = open(withSegments({ ...files, [name]: flipped }, 1024));
        if (opened instanceof WalError) refused++;
        else {
          expect(contentOf(opened), `${name} byte ${at} bit ${bit & 7}`).toEqual(want);
          same++;
        }
      }
    }
    expect(refused).toBeGreaterThan(10_000);
    // Only flips in padding or after the last record may go undetected.
    expect(same).toBeLessThan(refused / 5);
  });

  test('S-015: rejects corrupt and huge length fields with a WalError', async () => {
    const files = await build((m, wal) => saveAndWait(m, wal, entries(1, 6), state(1, 6)));
    const bytes = files[firstName] as Uint8Array;
    for (const offset of offsetsOf(bytes).slice(0, -1)) {
      for (const value of [0n, 2n ** 64n - 1n, 2n ** 31n, 2n ** 56n - 1n, 2n ** 56n - 8n, 1n, 8n, 16_000n, 2n ** 63n]) {
        const bad = Buffer.from(bytes);
        bad.writeBigUInt64LE(value, offset);
        const opened = open(withSegments({ [firstName]: bad }));
        expect(opened).toBeInstanceOf(WalError);
      }
    }
  });

  test('fails or returns the original content after random corruption', async () => {
    const random = new SeededRandom(11);
    const files = await build(async (m, wal) => {
      for (let i = 1; i <= 12; i++)
        await saveAndWait(m, wal, [entry(i, 1, random.bytes(40 + (i % 5) * 100))], state(1, i - 1));
    });
    const bytes = files[firstName] as Uint8Array;
    const want = open(withSegments(files)) as OpenedWal;
    const used = lastNonZero(bytes, bytes.length);
    for (let round = 0; round < 3000; round++) {
      const bad = bytes.slice();
      for (let n = 1 + (random.u32() % 6); n > 0; n--) bad[random.u32() % used] = random.u32() % 256;
      const opened = open(withSegments({ [firstName]: bad }));
      if (opened instanceof WalError) continue;
      expect(contentOf(opened)).toEqual(contentOf(want));
    }
  });
});

function lastNonZero(bytes: Uint8Array, before: number): number {
  let n = before;
  while (n > 0 && bytes[n - 1] === 0) n--;
  return n;
}

/** Returns the record offsets in the segment `wanted`. Earlier segments are read first, since checksums are chained. */
function offsetsIn(files: Readonly<Record<string, Uint8Array>>, wanted: string): number[] {
  const m = withSegments(files);
  let crc = 0;
  for (const name of Object.keys(files)) {
    const reader = new WalSegmentReader(m.disk.open(`${dir}/${name}`, { write: false }), { crc, isLast: false });
    const offsets = [0];
    while (reader.next() === 'record') offsets.push(reader.offset);
    if (name === wanted) return offsets;
    crc = reader.crc;
  }
  throw new Error('no such segment');
}

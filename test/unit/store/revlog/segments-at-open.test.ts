// Tests which segment files a store uses when it opens, and how it handles a segment with a corrupt end.
import { beforeEach, describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { silentLog, type Log } from '../../../../src/base/log.ts';
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  headerRecordBytes,
  parseSegmentName,
  type SegmentHeader,
} from '../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle } from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

const dir = '/data/snap/db';
let clock: FakeClock;
let disk: MemoryDisk;
let warnings: unknown[];
const log: Log = { ...silentLog, warn: (_, fields) => void warnings.push(fields?.['event']) };

const segments = (): string[] => disk.list(dir).filter((name) => name.endsWith('.seg'));
function contentOf(backend: LogBackend): unknown {
  const rows: string[] = [];
  const scan = backend.scan(0, Infinity);
  for (let row = scan.next(); row !== undefined; row = scan.next())
    rows.push(`${row.main} ${Buffer.from(row.value).toString('base64')}`);
  scan.close();
  return {
    rows,
    index: backend.consistentIndex,
    size: backend.sizeBytes,
    inUse: backend.sizeInUseBytes,
    count: backend.rowCount,
  };
}
function reopened(): unknown {
  const backend = open(disk, clock, { log });
  const content = contentOf(backend);
  backend.abandon();
  return content;
}
function patch(name: string, write: (b: Buffer) => Buffer | undefined): void {
  const file = disk.open(`${dir}/${name}`, { write: true });
  const b = Buffer.alloc(file.size());
  file.read(b, 0);
  const next = write(b) ?? b;
  file.truncate(0);
  file.write(next, 0);
  file.close();
}

beforeEach(async () => {
  clock = new FakeClock();
  disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  warnings = [];
  const backend = open(disk, clock);
  for (let main = 2; main < 150; main++) {
    const key = Buffer.from(`key${main}`);
    backend.append({
      main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, main, Buffer.alloc(300, main), 0n),
      lease: 0n,
    });
    backend.setConsistentIndex(main, 1);
    if (main % 10 === 0) await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  }
  await settle(clock, backend.close());
});

describe('opening a store with a corrupt segment end', () => {
  it('recounts the rows and warns when only the trailer is corrupt', () => {
    const expected = reopened();
    expect([segments().length > 2, warnings]).toEqual([true, []]);
    patch(segments()[1] as string, (b) => void (b[b.length - 5] = 0x77));
    expect(reopened()).toEqual(expected);
    expect(warnings).toEqual(['segmentRecounted']);
  });

  it('keeps the recounted rows when the next segment has none', async () => {
    const last = segments().at(-1) as string;
    const backend = open(disk, clock);
    const key = Buffer.from('key150');
    backend.append({ main: 150, sub: 0, tombstone: false, key, kv: kvBytes(key, 150, Buffer.alloc(1), 0n), lease: 0n });
    while (segments().at(-1) === last) {
      backend.put('meta', Buffer.from('filler'), Buffer.alloc(1000));
      await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    }
    await settle(clock, backend.close());
    const expected = reopened();
    patch(last, (b) => void (b[b.length - 5] = 0x77));
    expect(reopened()).toEqual(expected);
    expect(warnings).toEqual(['segmentRecounted']);
  });

  it('fails when the segment is truncated', () => {
    patch(segments()[1] as string, (b) => b.subarray(0, 5000));
    expect(() => open(disk, clock)).toThrow(withReason('segmentTruncated'));
  });

  it('fails when the next segment records a different end offset', () => {
    const next = segments()[2] as string;
    patch(next, (b) => {
      const header = decodeSegmentHeader(b.subarray(0, headerRecordBytes)) as SegmentHeader;
      const { segment, offset } = header.before;
      encodeSegmentHeader({ ...header, before: { segment, offset: offset - 8 } }).copy(b);
    });
    expect(() => open(disk, clock)).toThrow(withReason('segmentEndMismatch'));
  });
});

describe('segment selection on open', () => {
  it('removes superseded segments and unfinished rewrites', async () => {
    const backend = open(disk, clock);
    const before = contentOf(backend) as { rows: string[] };
    for (let main = 2; main < 60; main++) {
      const key = Buffer.from(`key${main}`);
      backend.append({
        main: 1000 + main,
        sub: 0,
        tombstone: true,
        key,
        kv: Buffer.concat([Buffer.from([10, key.length]), key]),
        lease: 0n,
      });
      backend.kill(key, { main: 1000 + main, sub: 0 });
      backend.setConsistentIndex(1000 + main, 1);
    }
    const old = new Map(segments().map((name) => [name, Buffer.alloc(disk.stat(`${dir}/${name}`)?.bytes ?? 0)]));
    for (const [name, b] of old) disk.open(`${dir}/${name}`, { write: false }).read(b, 0);
    await settle(clock, backend.defragment());
    await settle(clock, backend.close());
    const names = segments();
    expect(names.some((name) => (parseSegmentName(name)?.generation ?? 0) > 0)).toBe(true);
    const expected = reopened() as { rows: string[] };
    expect(expected.rows).toEqual(before.rows.slice(58));
    // Put the replaced segments back, as if the store had crashed before deleting them.
    const replaced = [...old.keys()].filter((name) => !names.includes(name));
    expect(replaced.length).toBeGreaterThan(0);
    for (const name of [...replaced, 'begun.seg.tmp']) {
      const file = disk.open(`${dir}/${name}`, { write: true, create: true });
      file.write(old.get(name) ?? Buffer.alloc(9), 0);
      file.close();
    }
    expect(reopened()).toEqual(expected);
    expect(segments()).toEqual(names);
    expect(disk.list(dir).filter((name) => name.endsWith('.tmp'))).toEqual([]);
  });

  it('fails when a middle segment is missing', () => {
    const [, second] = segments();
    disk.unlink(`${dir}/${second}`);
    expect(() => open(disk, clock)).toThrow(withReason('segmentMissing', 'segment 2'));
  });
});

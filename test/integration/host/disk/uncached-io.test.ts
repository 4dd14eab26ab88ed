// Tests RealDisk's reads and writes with the `uncached` hint.
import { randomBytes } from 'node:crypto';
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statfsSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import type { DiskError, DiskOp } from '../../../../src/base/disk.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';

const dir = mkdtempSync(join(tmpdir(), 'uncached-'));
const disk = new RealDisk();
const mebibyte = 1024 * 1024;
const isLinux = process.platform === 'linux';
/** True on ext4 and XFS. Other file systems may have no block device, or ignore the `uncached` hint. */
const hasDevice = isLinux && [0xef53, 0x58465342].includes(statfsSync(dir).type);
const uncached = true;

afterAll(() => rmSync(dir, { recursive: true }));

const target = (fd: string): string => {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return '';
  }
};
const opened = (): string[] => readdirSync('/proc/self/fd').filter((fd) => target(fd).startsWith(dir));

function run(...ops: DiskOp[]): Promise<DiskError | undefined> {
  const thread = disk.thread('uncached');
  return new Promise((resolve) => {
    thread.submit(ops, resolve);
    thread.close();
  });
}

async function writesAndReads(length: number, position: number): Promise<void> {
  const path = join(dir, 'file');
  const before = randomBytes(position + 100);
  writeFileSync(path, before);
  const file = disk.open(path, { write: true });
  const bytes = randomBytes(length);
  const into = Buffer.alloc(length);
  const error = await run(
    { kind: 'write', file, bytes, position, uncached },
    { kind: 'read', file, into, position, uncached },
  );
  file.close();
  expect(error).toBeUndefined();
  expect(into.equals(bytes)).toBe(true);
  expect(
    readFileSync(path).equals(Buffer.concat([before.subarray(0, position), bytes, before.subarray(position + length)])),
  ).toBe(true);
}

it.each([0, 1, 4095, 4096, 4097, mebibyte, 2 * mebibyte + 5])(
  'uncached I/O writes and reads %d bytes at aligned and unaligned positions',
  async (length) => {
    for (const position of [0, 7, 4096, mebibyte]) await writesAndReads(length, position);
  },
);

it.runIf(isLinux)('uncached I/O reserves less than 2 GiB of address space', async () => {
  const reserved = (): number =>
    Number(/^VmSize:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) * 1024;
  const before = reserved();
  await writesAndReads(mebibyte, 0);
  expect(reserved() - before).toBeLessThan(2048 * mebibyte);
});

it('uncached I/O fails a read past the end of a file and a write to a read-only file', async () => {
  const path = join(dir, 'short');
  writeFileSync(path, randomBytes(5000));
  const file = disk.open(path, { write: false });
  expect(await run({ kind: 'read', file, into: Buffer.alloc(8192), position: 0, uncached })).toMatchObject({
    code: 'EIO',
  });
  expect(await run({ kind: 'write', file, bytes: Buffer.alloc(8192), position: 0, uncached })).toMatchObject({
    code: 'EBADF',
  });
  file.close();
});

it.runIf(hasDevice)(
  'an uncached read bypasses the page cache for a replaced file and leaks no descriptor',
  async () => {
    const fromDevice = (): number => Number(/^read_bytes: (\d+)/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);
    const path = join(dir, 'replaced');
    const bytes = randomBytes(mebibyte);
    writeFileSync(path, bytes);
    const file = disk.open(path, { write: false });
    unlinkSync(path);
    writeFileSync(path, randomBytes(mebibyte));
    const before = fromDevice();
    const into = Buffer.alloc(mebibyte);
    const read = run({ kind: 'read', file, into, position: 0, uncached });
    file.close();
    expect(await read).toBeUndefined();
    expect(into.equals(bytes)).toBe(true);
    expect(fromDevice() - before).toBeGreaterThanOrEqual(mebibyte);
    expect(opened()).toEqual([]);
  },
);

it.each([0, 5000, mebibyte, 2 * mebibyte + 4097])(
  'onePass reads a file of %d bytes correctly, even with overlapping reads',
  (length) => {
    const path = join(dir, 'passed');
    const bytes = randomBytes(length);
    writeFileSync(path, bytes);
    const file = disk.open(path, { write: false });
    const isDone = file.onePass?.((read) => {
      for (const size of [65_536, mebibyte + 3])
        for (let at = 0; at <= length + size; at += size - 1001) {
          const into = Buffer.alloc(size);
          expect(into.subarray(0, read(into, at)).equals(bytes.subarray(at, at + size))).toBe(true);
        }
      file.close();
      expect(() => read(Buffer.alloc(1), 0)).toThrow(expect.objectContaining({ code: 'EBADF' }));
      return true;
    });
    expect(isDone).toBe(true);
  },
);

it.runIf(isLinux)('onePass leaves no extra file descriptor open', () => {
  const path = join(dir, 'kept');
  writeFileSync(path, randomBytes(mebibyte));
  const file = disk.open(path, { write: false });
  expect(file.onePass?.((read) => read(Buffer.alloc(8192), 0))).toBe(8192);
  expect(opened()).toHaveLength(1);
  file.close();
});

import { spawn } from 'node:child_process';
import { closeSync, existsSync, fstatSync, linkSync, openSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { scratch } from '../../../support/member.ts';

const fileBytes = 16 * 1024 * 1024;
const disk = new RealDisk();

/** Linux's `O_PATH`. Such a descriptor cannot read, so it shows what becomes of the file without protecting it. */
const pathOnly = 0o10000000;

function createFile(bytes = fileBytes) {
  const path = join(scratch().dir, 'file');
  writeFileSync(path, new Uint8Array(bytes).fill(7));
  const fd = openSync(path, pathOnly);
  onTestFinished(() => closeSync(fd));
  return { path, readSize: () => fstatSync(fd).size };
}

async function unlink(path: string) {
  const thread = disk.thread('removal');
  const error = await new Promise((resolve) => thread.submit([{ kind: 'unlink', path }], resolve));
  thread.close();
  expect(existsSync(path)).toBe(false);
  return error;
}

describe.runIf(process.platform === 'linux')("a disk thread's unlink", () => {
  it('frees a large file in pieces once its readers have closed it', async () => {
    const { path, readSize } = createFile();
    disk.open(path, { write: false }).close();
    expect(await unlink(path)).toBeUndefined();
    expect(readSize()).toBeLessThanOrEqual(fileBytes / 4);
  });

  it('leaves the content to a reader in this process', async () => {
    const { path } = createFile();
    const reader = disk.open(path, { write: false });
    await unlink(path);
    const last = new Uint8Array(1);
    reader.read(last, fileBytes - 1);
    reader.close();
    expect([...last]).toEqual([7]);
  });

  it.each(['r', 'r+'])('leaves the content to another program that has opened it with %s', async (flags) => {
    const { path } = createFile();
    const fd = openSync(path, flags);
    const copy = spawn('sh', ['-c', 'read -r _; cat <&3 | wc -c'], { stdio: ['pipe', 'pipe', 'inherit', fd] });
    closeSync(fd);
    await unlink(path);
    copy.stdin.end();
    expect(Number(await text(copy.stdout))).toBe(fileBytes);
  });

  it('leaves the content to a job that outlives its closed file', async () => {
    const { path, readSize } = createFile();
    const reader = disk.open(path, { write: false });
    const release = reader.keepOpen!();
    reader.close();
    await unlink(path);
    release();
    expect(readSize()).toBe(fileBytes);
  });

  it('leaves the content to a hard link', async () => {
    const { path } = createFile();
    linkSync(path, `${path}.link`);
    await unlink(path);
    expect(statSync(`${path}.link`).size).toBe(fileBytes);
  });

  it('removes only a symbolic link, and not its target', async () => {
    const { path } = createFile();
    symlinkSync(path, `${path}.link`);
    await unlink(`${path}.link`);
    expect(statSync(path).size).toBe(fileBytes);
  });

  it('does not truncate a small file', async () => {
    const { path, readSize } = createFile(fileBytes / 4);
    await unlink(path);
    expect(readSize()).toBe(fileBytes / 4);
  });

  it('reports a missing file', async () => {
    expect(await unlink(join(scratch().dir, 'missing'))).toMatchObject({ code: 'ENOENT', op: 'unlink' });
  });
});

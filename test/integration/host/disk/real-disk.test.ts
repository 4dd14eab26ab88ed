// Tests what is specific to RealDisk: locks between processes, kernel errors, independence from libuv's pool, and
// thread lifetime.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { build } from 'esbuild';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { DiskError, DiskOp } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';

const source = join(import.meta.dirname, '../../../../src');
let top: string;
let childModule: string;

beforeAll(async () => {
  top = mkdtempSync(join(tmpdir(), 'real-disk-'));
  // Write the module to dist/, so that it finds the built workers as a real bundle does.
  childModule = join(source, '../dist', `real-disk-test-${process.pid}.mjs`);
  await build({
    stdin: {
      contents: `
        import { RealDisk } from '${source}/host/disk/real-disk.ts';
        const [what, path] = process.argv.slice(2);
        const disk = new RealDisk();
        if (what === 'lock') {
          console.log(disk.lock(path) === undefined ? 'refused' : 'held');
          setInterval(() => {}, 1000);
        } else if (what === 'pending') {
          const thread = disk.thread('t');
          const file = disk.open(path, { write: true, create: true });
          thread.submit([{ kind: 'allocate', file, bytes: 2e7 }, { kind: 'sync', file }], (e) => console.log(e === undefined ? 'done' : e.message));
        } else if (what === 'idle') {
          const thread = disk.thread('t');
          const file = disk.open(path, { write: true, create: true });
          thread.submit([{ kind: 'sync', file }], () => console.log('done'));
        } else if (what === 'exit') {
          const thread = disk.thread('t');
          const file = disk.open(path, { write: true, create: true });
          thread.submit([{ kind: 'sync', file }], () => process.exit(7));
        }`,
      resolveDir: source,
    },
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: ['fs-native-extensions'],
    outfile: childModule,
  });
});

afterAll(() => {
  rmSync(top, { recursive: true, force: true });
  rmSync(childModule, { force: true });
});

function child(what: string, path: string): ChildProcess {
  return spawn(process.execPath, [childModule, what, path], { stdio: ['ignore', 'pipe', 'inherit'] });
}

async function firstLine(process: ChildProcess): Promise<string> {
  let text = '';
  for await (const chunk of process.stdout as AsyncIterable<Buffer>) {
    text += chunk.toString();
    if (text.includes('\n')) return text.slice(0, text.indexOf('\n'));
  }
  return text;
}

function exited(process: ChildProcess): Promise<number | null> {
  return new Promise((resolve) =>
    process.exitCode !== null ? resolve(process.exitCode) : process.once('exit', (code) => resolve(code)),
  );
}

describe('RealDisk.lock', () => {
  test('refuses a second process until the holder is killed with SIGKILL', async () => {
    const path = join(top, 'lock');
    const first = child('lock', path);
    expect(await firstLine(first)).toBe('held');
    expect(new RealDisk().lock(path)).toBeUndefined();
    const second = child('lock', path);
    expect(await firstLine(second)).toBe('refused');
    second.kill('SIGKILL');
    first.kill('SIGKILL');
    await exited(first);
    const mine = new RealDisk().lock(path);
    expect(mine).toBeDefined();
    // A second RealDisk in the same process cannot take the lock either.
    expect(new RealDisk().lock(path)).toBeUndefined();
    mine?.release();
  });
});

describe('RealDisk error handling', () => {
  test('passes on kernel errors such as ENOSPC from direct and threaded operations', async () => {
    const disk = new RealDisk();
    const full = disk.open('/dev/full', { write: true });
    expect(() => full.write(Buffer.from('x'), 0)).toThrow('write /dev/full: ENOSPC');
    const thread = disk.thread('errors');
    const run = (ops: DiskOp[]): Promise<DiskError | undefined> =>
      new Promise((resolve) => thread.submit(ops, resolve));
    expect((await run([{ kind: 'write', file: full, bytes: Buffer.from('x'), position: 0 }]))?.message).toBe(
      'write /dev/full: ENOSPC',
    );
    expect((await run([{ kind: 'sync', file: full }]))?.code).toBe('EINVAL');
    expect((await run([{ kind: 'syncDir', path: join(top, 'nowhere') }]))?.code).toBe('ENOENT');
    thread.close();
    full.close();
  });

  test('skips syncs that would fail when unsafeNoFsync is set', async () => {
    const disk = new RealDisk({ unsafeNoFsync: true });
    const file = disk.open('/dev/full', { write: true });
    file.sync();
    const thread = disk.thread('none');
    const error = await new Promise((resolve) =>
      thread.submit(
        [
          { kind: 'sync', file },
          { kind: 'syncDir', path: '/nowhere' },
        ],
        resolve,
      ),
    );
    expect(error).toBeUndefined();
    thread.close();
    file.close();
  });
});

describe.each([
  { kind: 'urgent', urgent: true },
  { kind: 'other', urgent: false },
])('RealDisk.thread ($kind)', ({ urgent }) => {
  const makeDisk = (): RealDisk => new RealDisk({ quickSyncMs: 0 });

  test('reuses its shared memory across bursts of writes', async () => {
    const disk = makeDisk();
    const thread = disk.thread('bursts', urgent);
    const file = disk.open(join(top, 'bursts'), { write: true, create: true });
    const bytes = new Uint8Array(200_000).fill(7);
    const before = process.memoryUsage().arrayBuffers;
    for (let burst = 0; burst < 100; burst++) {
      const ops = Array.from({ length: 5 }, (_, i): DiskOp => ({
        kind: 'write',
        file,
        bytes,
        position: i * bytes.length,
      }));
      await Promise.all(
        [ops.slice(0, 2), ops.slice(2)].map((o) => new Promise((resolve) => thread.submit(o, resolve))),
      );
    }
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(16e6);
    const read = new Uint8Array(5 * bytes.length);
    expect(file.read(read, 0)).toBe(read.length);
    expect(read.every((b) => b === 7)).toBe(true);
    thread.close();
    file.close();
  });

  test('runs large jobs in order with bounded shared memory', async () => {
    const disk = makeDisk();
    const thread = disk.thread('long', urgent);
    const file = disk.open(join(top, 'long'), { write: true, create: true });
    const write = (fill: number, length: number, position: number): DiskOp => ({
      kind: 'write',
      file,
      bytes: new Uint8Array(length + 3).fill(fill).subarray(3),
      position,
    });
    const jobs: DiskOp[][] = [
      [write(1, 9_000_001, 0)],
      // This job has more operations than fit in the ring buffer.
      Array.from({ length: 1000 }, (_, i) => write(2, 10, 5 + 10 * i)),
      [write(3, 0, 0), write(3, 3_000_000, 20_000), write(4, 6_000_000, 2_000_000), { kind: 'sync', file }],
      [write(5, 7, 0)],
    ];
    const expected = Buffer.alloc(9_000_001, 1);
    for (const op of jobs.flat()) if (op.kind === 'write') expected.set(op.bytes, op.position);
    const before = process.memoryUsage().arrayBuffers;
    const order: number[] = [];
    const done = jobs.map(
      (ops, n) => new Promise((resolve) => thread.submit(ops, (error) => (order.push(n), resolve(error)))),
    );
    expect(thread.pending).toBe(4);
    expect(await Promise.all(done)).toEqual([undefined, undefined, undefined, undefined]);
    expect(order).toEqual([0, 1, 2, 3]);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(5e6);
    const read = Buffer.alloc(expected.length + 1);
    expect(file.read(read, 0)).toBe(expected.length);
    expect(read.subarray(0, expected.length).equals(expected)).toBe(true);
    thread.close();
    file.close();
  });

  test('skips the rest of a large job after a failure and completes the next job', async () => {
    const disk = makeDisk();
    const thread = disk.thread('failing', urgent);
    const file = disk.open(join(top, 'failing'), { write: true, create: true });
    const full = disk.open('/dev/full', { write: true });
    const bytes = new Uint8Array(3_000_000);
    const long: DiskOp[] = [
      { kind: 'write', file, bytes: Buffer.from('begin'), position: 0 },
      ...Array.from({ length: 300 }, (): DiskOp => ({ kind: 'write', file: full, bytes, position: 0 })),
      { kind: 'rename', from: file.path, to: `${file.path}-renamed` },
    ];
    const next: DiskOp[] = [
      { kind: 'write', file, bytes: Buffer.from('next'), position: 0 },
      { kind: 'rename', from: file.path, to: `${file.path}-next` },
    ];
    const results = await Promise.all(
      [long, next].map((ops) => new Promise<DiskError | undefined>((resolve) => thread.submit(ops, resolve))),
    );
    expect(results.map((error) => error?.message)).toEqual(['write /dev/full: ENOSPC', undefined]);
    expect(disk.stat(`${file.path}-renamed`)).toBeUndefined();
    expect(disk.stat(`${file.path}-next`)?.bytes).toBe(5);
    expect(readFileSync(`${file.path}-next`, 'utf8')).toBe('nextn');
    thread.close();
    full.close();
    file.close();
  });

  test('reports success or failure separately for each queued job', async () => {
    const disk = makeDisk();
    const thread = disk.thread('outcomes', urgent);
    const file = disk.open(join(top, 'outcomes'), { write: true, create: true });
    const full = disk.open('/dev/full', { write: true });
    const write = (to: typeof file): DiskOp => ({ kind: 'write', file: to, bytes: Buffer.from('x'), position: 0 });
    const jobs: DiskOp[][] = [
      [write(file), { kind: 'sync', file }],
      [write(full)],
      [write(file)],
      [
        write(file),
        { kind: 'unlink', path: join(top, 'nobody') },
        { kind: 'rename', from: file.path, to: `${file.path}-renamed` },
      ],
      [{ kind: 'truncate', file, bytes: 3 }],
    ];
    const results = await Promise.all(
      jobs.map((ops) => new Promise<DiskError | undefined>((resolve) => thread.submit(ops, resolve))),
    );
    expect(results.map((error) => error?.message)).toEqual([
      undefined,
      'write /dev/full: ENOSPC',
      undefined,
      `unlink ${join(top, 'nobody')}: ENOENT`,
      undefined,
    ]);
    expect(disk.stat(file.path)?.bytes).toBe(3);
    thread.close();
    full.close();
    file.close();
  });

  test('shares one thread among handles of the same name until the last is closed', async () => {
    const disk = makeDisk();
    const a = disk.thread('shared', urgent);
    const b = disk.thread('shared', urgent);
    const order: string[] = [];
    const submit = (t: typeof a, name: string): Promise<void> =>
      new Promise((resolve) => t.submit([], () => (order.push(name), resolve())));
    const all = [submit(a, 'a1'), submit(b, 'b1'), submit(a, 'a2')];
    a.close();
    expect(() => a.submit([], () => {})).toThrow('open thread');
    all.push(submit(b, 'b2'));
    await Promise.all(all);
    expect(order).toEqual(['a1', 'b1', 'a2', 'b2']);
    b.close();
    const c = disk.thread('shared', urgent);
    await submit(c, 'c1');
    c.close();
  });

  test('writes the correct bytes when the caller reuses its buffer between jobs', async () => {
    const disk = makeDisk();
    const thread = disk.thread('reuse', urgent);
    const file = disk.open(join(top, 'reuse'), { write: true, create: true });
    const bytes = new Uint8Array(100_000);
    for (let i = 0; i < 50; i++) {
      bytes.fill(i);
      await new Promise((resolve) =>
        thread.submit([{ kind: 'write', file, bytes, position: i * bytes.length }], resolve),
      );
    }
    const back = new Uint8Array(bytes.length);
    for (let i = 0; i < 50; i++) {
      file.read(back, i * bytes.length);
      expect(back.every((b) => b === i)).toBe(true);
    }
    thread.close();
    file.close();
  });
});

describe('RealDisk.thread', () => {
  test("keeps writing and syncing the WAL while libuv's thread pool is blocked", async () => {
    const dir = join(top, 'stalled');
    const options = {
      disk: new RealDisk(),
      clock: new RealClock(),
      dir,
      log: silentLog,
      onFatal: (e: Error) => expect(e).toBeUndefined(),
    };
    const wal = WAL.create(options, Buffer.from('08011002', 'hex'));
    const save = (index: number): Promise<void> =>
      new Promise((resolve) =>
        wal.save([{ Type: 0, Term: 1, Index: index, Data: Buffer.alloc(300) }], undefined, true, () => resolve()),
      );
    await save(1);
    // Block all four pool threads by opening a FIFO that has no writer.
    const pipe = join(top, 'pipe');
    execFileSync('mkfifo', [pipe]);
    const opens = [1, 2, 3, 4].map(() => open(pipe, 'r'));
    let poolServes = false;
    const behind = stat(top).then(() => (poolServes = true));
    for (let i = 2; i <= 300; i++) await save(i);
    const until = performance.now() + 3000;
    let saves = 0;
    while (performance.now() < until) {
      await save(301 + saves++);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(poolServes).toBe(false);
    expect(saves).toBeGreaterThan(30);
    closeSync(openSync(pipe, 'w'));
    for (const handle of await Promise.all(opens)) await handle.close();
    await behind;
    await wal.close();
  });

  test('keeps the process alive only while jobs are pending', async () => {
    for (const what of ['pending', 'idle']) {
      const process = child(what, join(top, what));
      expect(await firstLine(process)).toBe('done');
      expect(await exited(process)).toBe(0);
    }
    expect(await exited(child('exit', join(top, 'exit')))).toBe(7);
  });

  test.each([
    { device: 'a quick', quickSyncMs: Infinity, inPlace: true },
    { device: 'a slow', quickSyncMs: 0, inPlace: false },
  ])('completes brief and ordinary jobs in order on $device device', async ({ quickSyncMs, inPlace }) => {
    const disk = new RealDisk({ quickSyncMs });
    const file = disk.open(`${top}/brief-${inPlace}`, { write: true, create: true });
    const thread = disk.thread('brief', true);
    const order: number[] = [];
    const write = (n: number, brief: boolean): Promise<DiskError | undefined> =>
      new Promise((resolve) =>
        thread.submit(
          [
            { kind: 'write', file, bytes: Buffer.from([n]), position: n },
            { kind: 'sync', file },
          ],
          (error) => {
            order.push(n);
            resolve(error);
          },
          brief,
        ),
      );
    for (let n = 0; n < 32; n++) await write(n, false);
    const jobs = [write(32, true)];
    if (inPlace) expect(file.size()).toBe(33);
    expect([order.length, thread.pending]).toEqual([32, 1]);
    // A job with the `brief` flag may run on the main thread, but must not overtake an earlier job.
    jobs.push(write(33, false), write(34, true));
    expect(await Promise.all(jobs)).toEqual([undefined, undefined, undefined]);
    expect(order).toEqual(Array.from({ length: 35 }, (_, n) => n));
    expect([file.size(), thread.pending]).toEqual([35, 0]);
    const closed = disk.open(`${top}/brief-${inPlace}`, { write: false });
    const failed = await new Promise<DiskError | undefined>((resolve) =>
      thread.submit([{ kind: 'write', file: closed, bytes: Buffer.from('x'), position: 0 }], resolve, true),
    );
    expect(failed?.code).toBe('EBADF');
    closed.close();
    thread.close();
    file.close();
  });
});

test('RealDisk creates files and directories that only their owner can access', () => {
  const disk = new RealDisk();
  const dir = join(top, 'rights/below');
  disk.mkdir(dir, 0o700);
  disk.open(`${dir}/f`, { write: true, create: true }).close();
  expect(disk.stat(`${dir}/f`)?.mode).toBe(0o600);
  expect(disk.stat(join(top, 'rights'))?.mode).toBe(0o700);
  // Exclusive creation refuses an existing path, which protects temporary files against planted links.
  writeFileSync(join(top, 'target'), 'precious');
  expect(() => disk.open(join(top, 'target'), { write: true, create: true, exclusive: true })).toThrow('EEXIST');
});

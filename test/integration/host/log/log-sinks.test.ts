// Tests log sinks for full or closed pipes, congested sockets and slow files. Dropped lines must be counted and
// reported.
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { openLogSink, PipeLogSink, SocketLogSink } from '../../../../src/host/log/log.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

const MiB = 1024 * 1024;
const line = (n: number, bytes = 1000): string => `${String(n).padEnd(bytes - 1, 'x')}\n`;
const numbers = (text: string): number[] => text.split('\n').flatMap((l) => (/^\d/.test(l) ? [parseInt(l, 10)] : []));
const upTo = (n: number): number[] => Array.from({ length: n }, (_, i) => i);
const lossOf = (text: string): unknown => JSON.parse(text.split('\n').find((l) => l.startsWith('{')) ?? 'null');

describe('PipeLogSink', () => {
  let made = 0;
  let reader: number;
  let writer: number;
  let sink: PipeLogSink;

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const path = join(temp.dir, `pipe${++made}`);
    execFileSync('mkfifo', [path]);
    reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    writer = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
    sink = new PipeLogSink(writer, true);
  });

  /** Reads everything that is currently in the pipe. */
  function read(): string {
    const into = Buffer.alloc(MiB);
    let text = '';
    try {
      for (let n = readSync(reader, into); n > 0; n = readSync(reader, into)) text += into.toString('latin1', 0, n);
    } catch {
      // The non-blocking read throws when the pipe is empty but still open.
    }
    return text;
  }
  /** Drains the pipe, advancing timers so that the sink can flush its buffer. */
  function readAll(): string {
    let text = '';
    for (let part = read(); part !== ''; part = read()) {
      text += part;
      vi.advanceTimersByTime(10);
    }
    return text;
  }

  it('writes each line immediately while the pipe has space', () => {
    sink.write('a\n');
    sink.write('ü\n');
    expect([Buffer.from(read(), 'latin1').toString(), vi.getTimerCount()]).toEqual(['a\nü\n', 0]);
    sink.close();
  });

  it('retries a full pipe every 10 ms and delivers all lines in order', () => {
    for (const n of upTo(300)) sink.write(line(n));
    expect(vi.getTimerCount()).toBe(1);
    const first = read();
    expect(first.length).toBeGreaterThan(60_000);
    vi.advanceTimersByTime(9);
    expect(read()).toBe('');
    vi.advanceTimersByTime(1);
    expect(first + readAll()).toBe(
      upTo(300)
        .map((n) => line(n))
        .join(''),
    );
    expect(vi.getTimerCount()).toBe(0);
    sink.write('next\n');
    expect(read()).toBe('next\n');
    sink.close();
  });

  it('buffers 1 MiB and reports how many further lines were dropped', () => {
    for (const n of upTo(2000)) sink.write(line(n));
    const text = readAll();
    const { length } = numbers(text);
    expect(numbers(text)).toEqual(upTo(length));
    // The total is the sink's 1 MiB plus the pipe's own buffer of up to 64 KiB.
    expect([length * 1000 > MiB + 50_000, length * 1000 <= MiB + 65_536 + 1000]).toEqual([true, true]);
    expect(lossOf(text)).toMatchObject({
      level: 'warn',
      event: 'logOutputNotRead',
      dropped: 2000 - length,
    });
    for (const n of upTo(2000)) sink.write(line(n));
    expect(lossOf(readAll())).toMatchObject({ dropped: 2000 - length });
    sink.close();
  });

  it('stops writing once the reader has closed the pipe', () => {
    for (const n of upTo(100)) sink.write(line(n));
    closeSync(reader);
    vi.advanceTimersByTime(20);
    sink.write('nobody\n');
    expect(vi.getTimerCount()).toBe(0);
    sink.flush();
    sink.close();
  });

  it('waits at most 500 ms for a full pipe on flush', () => {
    let now = 1000;
    vi.spyOn(Date, 'now').mockImplementation(() => (now += 100));
    for (const n of upTo(100)) sink.write(line(n));
    sink.flush();
    expect(now).toBe(1600);
    read();
    sink.flush();
    expect(numbers(read()).at(-1)).toBe(99);
    sink.close();
  });

  it('closes the descriptor only if it owns it', () => {
    for (const n of upTo(100)) sink.write(line(n));
    sink.close();
    expect(vi.getTimerCount()).toBe(0);
    expect(() => fstatSync(writer)).toThrow('EBADF');
    sink.write('too late\n');
    const path = openSync('/dev/null', 'w');
    new PipeLogSink(path, false).close();
    closeSync(path);
  });
});

describe('SocketLogSink', () => {
  /** A minimal fake of a process's output stream. */
  const stream = {
    writableLength: 0,
    lines: [] as string[],
    write: (text: string) => stream.lines.push(text),
    listeners: () => [],
    on: vi.fn(),
    _handle: { setBlocking: vi.fn() },
  };

  it('buffers 1 MiB and reports how many further lines were dropped', () => {
    const sink = new SocketLogSink(stream as unknown as NodeJS.WriteStream);
    expect(stream._handle.setBlocking).toHaveBeenCalledWith(false);
    expect(stream.on).toHaveBeenCalledWith('error', expect.any(Function));
    stream.writableLength = MiB;
    sink.write('a');
    stream.writableLength = MiB + 1;
    sink.write('b');
    sink.write('c');
    stream.writableLength = 0;
    sink.write('d');
    sink.write('e');
    expect([stream.lines[0], ...stream.lines.slice(2)]).toEqual(['a', 'd', 'e']);
    expect(lossOf(stream.lines[1] ?? '')).toMatchObject({
      event: 'logOutputNotRead',
      dropped: 2,
    });
    sink.flush();
    sink.close();
  });

  it('adds only one error listener to a stream shared by many sinks', () => {
    const shared = new PassThrough();
    for (let i = 0; i < 20; i++) new SocketLogSink(shared as unknown as NodeJS.WriteStream).close();
    expect(shared.listenerCount('error')).toBe(1);
    shared.emit('error', new Error('the reader is gone'));
  });
});

it('a closed PipeLogSink does not write to a reused descriptor number', () => {
  const fd = openSync(join(temp.dir, 'closed'), 'w');
  const sink = new PipeLogSink(fd, true);
  sink.close();
  const other = join(temp.dir, 'other');
  const next = openSync(other, 'w');
  sink.write('late\n');
  sink.flush();
  closeSync(next);
  expect([next, readFileSync(other, 'utf8')]).toEqual([fd, '']);
});

describe('openLogSink with a file', () => {
  const openFiles = (): string[] =>
    readdirSync('/proc/self/fd').flatMap((fd) => {
      try {
        return [readlinkSync(`/proc/self/fd/${fd}`)];
      } catch {
        return [];
      }
    });

  it('appends to an existing file and closes it after the last write', async () => {
    const path = join(temp.dir, 'file');
    writeFileSync(path, 'before\n', { mode: 0o600 });
    const sink = openLogSink(path);
    sink.write('a\n');
    sink.write('b\n');
    expect(openFiles()).toContain(path);
    sink.close();
    sink.close();
    sink.write('c\n');
    expect(readFileSync(path, 'utf8')).toBe('before\na\nb\n');
    await until('the file to be closed', () => !openFiles().includes(path));
    const idle = openLogSink(path);
    idle.close();
    expect(openFiles()).not.toContain(path);
  });

  it('uses mode 0600 and creates a missing directory only with rotation', () => {
    const path = join(temp.dir, 'none', 'file');
    expect(() => openLogSink(path)).toThrow('ENOENT');
    openLogSink(path, { bytesMax: 100, daysMax: 0, filesMax: 0, localTime: false, compress: false }).close();
    expect([statSync(path).mode & 0o777, statSync(join(temp.dir, 'none')).mode & 0o777]).toEqual([0o600, 0o700]);
  });

  it('buffers lines for a slow disk up to a limit and reports the dropped ones', async () => {
    const path = join(temp.dir, 'slow');
    const sink = openLogSink(path, undefined, 100);
    // The first line is written immediately, and ten more fit in the buffer.
    for (const n of upTo(30)) sink.write(line(n, 10));
    await until('all to be written', () => readFileSync(path, 'utf8').includes('dropped'));
    const text = readFileSync(path, 'utf8');
    expect([numbers(text), lossOf(text)]).toEqual([
      upTo(11),
      expect.objectContaining({ event: 'logFileTooSlow', dropped: 19 }),
    ]);
    sink.write('next\n');
    await until('the next', () => readFileSync(path, 'utf8').endsWith('next\n'));
    expect(readFileSync(path, 'utf8').match(/dropped":/g)?.length).toBe(1);
    // Ten lines fit in the buffer, even if the previous write is still in progress.
    for (const n of upTo(10)) sink.write(line(n, 10));
    sink.flush();
    expect(numbers(readFileSync(path, 'utf8'))).toEqual([...upTo(11), ...upTo(10)]);
    sink.close();
  });

  it('rotates at line boundaries and gives an oversized line its own file', async () => {
    const dir = join(temp.dir, 'rotates');
    mkdirSync(dir);
    const path = join(dir, 'log');
    const sink = openLogSink(path, { bytesMax: 100, daysMax: 0, filesMax: 0, localTime: false, compress: false });
    const wanted = [10, 30, 30, 30, 30, 150, 20, 80, 1];
    wanted.forEach((bytes, n) => sink.write(line(n, bytes + 1)));
    const all = (): string[] =>
      readdirSync(dir)
        .sort()
        .reverse()
        .map((name) => readFileSync(join(dir, name), 'utf8'));
    await until('all lines', () => numbers(all().join('')).length === wanted.length);
    // The current file keeps the plain name, and rotated files sort by their timestamps.
    const [newest = '', ...old] = all().reverse();
    expect([...old, newest].map((text) => numbers(text))).toEqual([[0, 1, 2], [3, 4], [5], [6], [7, 8]]);
    sink.close();
  });
});

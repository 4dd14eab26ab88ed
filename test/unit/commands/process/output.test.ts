// Tests standard output with full pipes, closed pipes and partial writes.
import fs from 'node:fs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  BufferedStdout,
  drainStdout,
  waitForStdoutCapacity,
  writeStderr,
  writeStdout,
} from '../../../../src/commands/process/output.ts';
import { stubModule } from '../../../support/stub-module.ts';

const errno = (code: string): Error => Object.assign(new Error(`${code}: it failed`), { code });
/** Restores the stubbed `fs` functions. */
let restore = (): void => undefined;
function stand(parts: Partial<typeof fs>): void {
  restore();
  restore = stubModule(fs, parts);
}
afterEach(async () => {
  await drainStdout().catch(() => undefined);
  restore();
  vi.restoreAllMocks();
});

/** Stubs stdout as a pipe that accepts `most` bytes per write. `answers` lists the error codes of the first writes. */
function pipe(most: number, answers: (string | undefined)[] = []): { text(fd?: number): string } {
  const got = new Map<number, Buffer[]>();
  const take = (fd: number, bytes: Uint8Array): number => {
    const some = Buffer.from(bytes.subarray(0, most));
    got.set(fd, [...(got.get(fd) ?? []), some]);
    return some.length;
  };
  stand({
    writeSync: ((fd: number, bytes: Uint8Array, at: number = 0) => {
      const code = answers.shift();
      if (code !== undefined) throw errno(code);
      return take(fd, bytes.subarray(at));
    }) as typeof fs.writeSync,
    write: ((fd: number, bytes: Uint8Array, done: (error: unknown, n: number) => void) => {
      const code = answers.shift();
      setImmediate(() => (code === undefined ? done(null, take(fd, bytes)) : done(errno(code), 0)));
    }) as unknown as typeof fs.write,
  });
  return { text: (fd = 1) => Buffer.concat(got.get(fd) ?? []).toString() };
}

describe('synchronous output', () => {
  it('is written completely despite partial writes and EAGAIN', () => {
    const out = pipe(3, [undefined, 'EAGAIN', undefined, 'EAGAIN', 'EAGAIN']);
    writeStdout('one two three ü');
    writeStderr(Buffer.from('an error'));
    expect([out.text(), out.text(2)]).toEqual(['one two three ü', 'an error']);
  });

  it('fails on ENOSPC, and exits with status 141 on EPIPE', () => {
    pipe(100, ['ENOSPC', 'EPIPE']);
    expect(() => writeStdout('x')).toThrow(
      expect.objectContaining({ exit: 1, message: 'write standard output: ENOSPC: it failed' }) as Error,
    );
    vi.spyOn(process, 'exit').mockImplementation((code): never => {
      throw new Error(`exit ${code}`);
    });
    expect(() => writeStdout('x')).toThrow('exit 141');
  });

  it('is divided only between records, and a large record is written alone', () => {
    const sizes: number[] = [];
    stand({ writeSync: ((_fd: number, { length }: Uint8Array) => (sizes.push(length), length)) as never });
    const collected = new BufferedStdout();
    for (const size of [2048, 2048, 3000, 2000, 10_000, 2]) {
      for (const half of ['a', 'b']) collected.text(half.repeat(size / 2));
      collected.endRecord();
    }
    collected.flush();
    expect(sizes).toEqual([4096, 3000, 2000, 10_000, 2]);
  });

  it('is batched into large writes by BufferedStdout', () => {
    const out = pipe(1e9);
    const collected = new BufferedStdout();
    collected.text('a'.repeat(BufferedStdout.bytesMax - 1));
    expect(out.text()).toBe('');
    collected.bytes(Buffer.from('b'));
    expect(out.text()).toHaveLength(BufferedStdout.bytesMax);
    collected.text('c');
    collected.flush();
    collected.flush();
    expect(out.text().slice(-2)).toBe('bc');
  });
});

describe('asynchronous output', () => {
  it('is written in order, and is complete after drainStdout', async () => {
    const out = pipe(4, [undefined, 'EAGAIN']);
    await waitForStdoutCapacity();
    writeStdout('first ');
    writeStdout('');
    writeStdout('second');
    expect(out.text()).toBe('');
    await drainStdout();
    expect(out.text()).toBe('first second');
    // After the drain, writes are synchronous again.
    writeStdout('!');
    expect(out.text()).toBe('first second!');
  });

  it('blocks waitForStdoutCapacity while the buffer is full', async () => {
    const large = Buffer.alloc(16 * 1024 * 1024);
    const waiting: (() => void)[] = [];
    stand({
      write: ((_fd: number, bytes: Uint8Array, done: (error: null, n: number) => void) =>
        waiting.push(() => done(null, bytes.length))) as unknown as typeof fs.write,
    });
    await waitForStdoutCapacity();
    writeStdout(large.subarray(1));
    await waitForStdoutCapacity();
    writeStdout('x');
    let room = false;
    const more = waitForStdoutCapacity().then(() => (room = true));
    await new Promise((resolve) => setImmediate(resolve));
    expect([room, waiting.length]).toEqual([false, 1]);
    waiting.shift()?.();
    await more;
    waiting.shift()?.();
    await drainStdout();
  });

  it('reports a write error through drainStdout', async () => {
    pipe(100, ['ENOSPC']);
    await waitForStdoutCapacity();
    writeStdout('x');
    await expect(drainStdout()).rejects.toMatchObject({ exit: 1, message: 'write standard output: ENOSPC: it failed' });
    await drainStdout();
  });
});

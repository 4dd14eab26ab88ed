// Tests standard input with empty pipes, closed pipes and partial reads.
import fs from 'node:fs';
import { afterEach, describe, expect, it } from 'vitest';
import { resetStdin } from '../../../support/command-line.ts';
import { withReason } from '../../../support/error-reason.ts';
import { stubModule } from '../../../support/stub-module.ts';

const errno = (code: string): Error => Object.assign(new Error(`${code}: it failed`), { code });
/** Restores the stubbed `fs` functions. */
let restore = (): void => undefined;
function stand(parts: Partial<typeof fs>): void {
  restore();
  restore = stubModule(fs, parts);
}
afterEach(() => restore());

describe('standard input', () => {
  /** Stubs stdin to return these chunks. The strings `EAGAIN` and `EOF` are thrown as errors instead. */
  function give(...pieces: (string | Buffer)[]): ReturnType<typeof resetStdin> {
    const next = (chunk: Uint8Array): number => {
      const piece = pieces.shift() ?? '';
      if (piece === 'EAGAIN' || piece === 'EOF') throw errno(piece);
      const bytes = Buffer.from(piece);
      chunk.set(bytes);
      return bytes.length;
    };
    stand({
      readSync: ((_fd: number, chunk: Uint8Array) => next(chunk)) as typeof fs.readSync,
      read: ((
        _fd: number,
        chunk: Uint8Array,
        _at: number,
        _n: number,
        _pos: null,
        done: (error: unknown, n: number) => void,
      ) => {
        try {
          const n = next(chunk);
          setImmediate(done, null, n);
        } catch (error) {
          setImmediate(done, error, 0);
        }
      }) as unknown as typeof fs.read,
    });
    return resetStdin();
  }

  it('next() reads lines across chunks, and leaves an unterminated line to rest()', () => {
    const input = give('one\ntw', 'EAGAIN', 'o\n\nrest', 'EOF');
    expect([input.next(), input.next(), input.next(), input.next()]).toEqual(['one', 'two', '', undefined]);
    expect([input.rest(), input.rest(), input.next()]).toEqual(['rest', '', undefined]);
  });

  it('nextLine() reads asynchronously, and also returns an unterminated last line', async () => {
    const input = give('one\ntw', 'EAGAIN', 'o\nrest', 'EOF');
    expect([await input.nextLine(), await input.nextLine(), await input.nextLine(), await input.nextLine()]).toEqual([
      'one',
      'two',
      'rest',
      undefined,
    ]);
  });

  it('keeps the remaining bytes available after a line is read', () => {
    const input = give('line\nva', 'lue');
    expect(input.next()).toBe('line');
    expect(Buffer.from(input.all()).toString()).toBe('value');
    const another = give('line\nva', 'lue');
    expect(another.next()).toBe('line');
    expect(Buffer.from(another.unread()).toString()).toBe('lue');
  });

  it('strips a byte order mark in text mode only, and rejects UTF-16', () => {
    expect(give('\ufeffone\n\ufefftwo\n').next()).toBe('one');
    const raw = give('\ufeffone\n');
    raw.isText = false;
    expect(raw.next()).toBe('\ufeffone');
    expect(() => give(Buffer.from('\ufeffa\n', 'utf16le')).next()).toThrow(withReason('utf16Input'));
    const pieces = give(Buffer.from([0xef]), Buffer.from([0xbb, 0xbf, 0x61, 0x0a]));
    expect(pieces.next()).toBe('a');
    expect(give('\n').next()).toBe('');
  });
});

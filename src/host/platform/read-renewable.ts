/** Reads certificate files, which are read again whenever they may have been renewed. */
import { closeSync, constants, openSync, readSync, statSync } from 'node:fs';
import { readLimitedFile } from './read-limited.ts';

/** Maximum number of pipes whose content is kept. A command line has a few. */
const pipesMax = 64;
/** How long the writer of a named pipe may take to send renewed content, ms. */
const writerWaitMsMax = 1000;
/** The content of the pipes that were read, by their identity: the same path may name another pipe later. */
const pipes = new Map<string, Buffer>();

/** Identifies a pipe, socket or terminal; undefined for anything else, and for a path that cannot be examined. */
export function identifyPipe(path: string): string | undefined {
  try {
    const s = statSync(path, { bigint: true });
    return s.isFIFO() || s.isSocket() || s.isCharacterDevice() ? `${s.dev}:${s.ino}:${path}` : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns a file's current content. A pipe, such as the shell's `<(COMMAND)`, is empty after the first read, or blocks.
 * So its content is kept until a writer offers another. The caller must not change the result.
 * @throws the error of `readLimitedFile`
 */
export function readRenewableFile(path: string): Buffer {
  const pipe = identifyPipe(path);
  if (pipe === undefined) return readLimitedFile(path);
  const former = pipes.get(pipe);
  const bytes = former === undefined ? readLimitedFile(path) : (readFromWaitingWriter(path) ?? former);
  if (former !== undefined || pipes.size < pipesMax) pipes.set(pipe, bytes);
  return bytes;
}

/** Reads a named pipe to its end; undefined if it has no writer, or the writer is too slow. */
function readFromWaitingWriter(path: string): Buffer | undefined {
  if (!statSync(path).isFIFO()) return undefined;
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const parts: Buffer[] = [];
  try {
    for (const endMs = performance.now() + writerWaitMsMax; performance.now() < endMs;) {
      const part = Buffer.alloc(16 * 1024);
      try {
        const length = readSync(fd, part);
        if (length === 0) return parts.length === 0 ? undefined : Buffer.concat(parts);
        parts.push(part.subarray(0, length));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
      }
    }
    return undefined;
  } finally {
    closeSync(fd);
  }
}

/** Reads certificate files, which are read again whenever they may have been renewed. */
import { readFileSync, statSync } from 'node:fs';

/** Maximum number of pipes whose content is kept. A command line has a few. */
const pipesMax = 64;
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
 * Returns a file's current content. A pipe, such as the shell's `<(COMMAND)`, is read only once in a process, since it
 * is empty afterwards, or blocks. The caller must not change the result.
 * @throws the error of `readFileSync`
 */
export function readRenewableFile(path: string): Buffer {
  const pipe = identifyPipe(path);
  if (pipe === undefined) return readFileSync(path);
  const bytes = pipes.get(pipe) ?? readFileSync(path);
  if (pipes.size < pipesMax) pipes.set(pipe, bytes);
  return bytes;
}

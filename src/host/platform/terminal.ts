/** The user's terminal and the standard streams. */
import { openSync, writeSync } from 'node:fs';
import { isatty, ReadStream } from 'node:tty';
import { isWindows } from './os.ts';

/** What a user types to end standard input. */
export const endOfInputKeys = isWindows ? 'Ctrl-Z and Enter on a new line' : 'Ctrl-D';

/** Opens the terminal for reading keys. Destroying the stream leaves standard input open. */
export function openTerminalInput(): ReadStream {
  // On Windows, descriptor 0 is safe to use, since libuv duplicates the console's handle for it.
  return new ReadStream(!isWindows ? openSync('/dev/tty', 'r') : isatty(0) ? 0 : openSync('\\\\.\\CONIN$', 'r+'));
}

/** Whether output must go through `writeStandardStream`: a Windows console shows plain writes in its own code page. */
export function needsConsoleApi(fd: number): boolean {
  return isWindows && isatty(fd);
}

/** Writes UTF-8 to standard output or standard error, synchronously. @returns the number of bytes that were written */
export function writeStandardStream(fd: number, bytes: Uint8Array, offset: number): number {
  if (!needsConsoleApi(fd)) return writeSync(fd, bytes, offset);
  (fd === 1 ? process.stdout : process.stderr).write(bytes.subarray(offset));
  return bytes.length - offset;
}

/** Whether a write failed because the reader of the pipe has exited. */
export function isBrokenPipeError(error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException | null)?.code;
  return code === 'EPIPE' || (isWindows && code === 'EOF');
}

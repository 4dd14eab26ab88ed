/**
 * Other processes share the standard streams, and with them the flag O_NONBLOCK. If it is set, their reads and writes fail
 * with EAGAIN. These functions avoid waiting without that flag.
 */
import { closeSync, constants, fstatSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { isLinux, isWindows } from './os.ts';

/**
 * Replaces `process.stdout` or `process.stderr` by a stream that calls `write`, unless it is a terminal. Node makes a
 * pipe non-blocking when it opens its own stream, which it does even to destroy a socket or to start a worker.
 */
export function replaceStandardStream(fd: 1 | 2, write: (bytes: Uint8Array) => void): void {
  if (isWindows || isatty(fd)) return;
  let stream: NodeJS.WritableStream | undefined;
  const create = (): NodeJS.WritableStream =>
    new (process.getBuiltinModule('node:stream').Writable)({
      write(bytes: Uint8Array, _encoding, done): void {
        write(bytes);
        done();
      },
    });
  Object.defineProperty(process, fd === 1 ? 'stdout' : 'stderr', { get: () => (stream ??= create()) });
}

/**
 * Opens a pipe or terminal again, as a non-blocking descriptor that no other process has.
 * @returns undefined for a socket or another user's pipe, and on other systems than Linux
 */
export function reopenNonBlocking(fd: 1 | 2): number | undefined {
  try {
    if (!isLinux || !(isatty(fd) || fstatSync(fd).isFIFO())) return undefined;
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return undefined;
  }
}

/**
 * Keeps a server's pipes blocking for other processes. Its log has a descriptor of its own, and other text is dropped if
 * standard error is full. A pipe that cannot be opened again stays Node's, since a full log must never stop a member.
 */
export function keepServerPipesBlocking(): void {
  for (const fd of [1, 2] as const) {
    const own = isatty(fd) ? undefined : reopenNonBlocking(fd);
    if (own === undefined) continue;
    if (fd === 1) closeSync(own);
    replaceStandardStream(fd, (bytes) => {
      try {
        writeSync(fd === 1 ? fd : own, bytes);
      } catch {
        // The reader has exited, or is not reading.
      }
    });
  }
}

/** Whether `abortBlockedCalls` works on this system. */
export const canAbortBlockedCalls = isLinux;

/**
 * Fails the reads and writes that wait for a descriptor in the thread pool, since `process.exit` would wait for them. It
 * closes the descriptor and interrupts every thread, so that its system call starts again. Call it only at exit.
 */
export function abortBlockedCalls(fd: number): void {
  try {
    // /proc may belong to an outer PID namespace. The last of a thread's ids is the one in this namespace.
    const threads = readdirSync('/proc/self/task').map((id) =>
      Number(/^NSpid:.*\t(\d+)$/m.exec(readFileSync(`/proc/self/task/${id}/status`, 'latin1'))?.[1] ?? id),
    );
    closeSync(fd);
    process.on('SIGURG', () => {});
    // Linux delivers a signal to the thread that it is addressed to. Equal signals merge while one is pending.
    for (const thread of threads) {
      process.kill(thread, 'SIGURG');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    }
  } catch {
    // Without /proc, the process exits when the call returns.
  }
}

/**
 * Other processes share the standard streams, and with them the flag O_NONBLOCK. If it is set, their reads and writes fail
 * with EAGAIN. These functions avoid waiting without that flag.
 */
import { closeSync, constants, fstatSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { setStatusFlagUntilExit } from './bun.ts';
import { isLinux, isWindows } from './os.ts';
import { isCompiled } from './runtime.ts';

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
  const name = fd === 1 ? 'stdout' : 'stderr';
  // Bun opens its own stream when this lazy property is redefined, but not when it is assigned. Node has no setter.
  Reflect.set(process, name, undefined);
  Object.defineProperty(process, name, { get: () => (stream ??= create()) });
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
 * standard error is full. A pipe that cannot be opened again becomes non-blocking, since a full log must never stop a member.
 */
export function keepServerPipesBlocking(): void {
  for (const fd of [1, 2] as const) {
    const own = isatty(fd) ? undefined : reopenNonBlocking(fd);
    // Node sets the flag itself, when it opens its stream.
    if (own === undefined && isCompiled && fstatSync(fd).isFIFO()) setStatusFlagUntilExit(fd, constants.O_NONBLOCK);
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
    const threads = readdirSync('/proc/self/task');
    closeSync(fd);
    process.on('SIGURG', () => {});
    for (const thread of threads) interruptThread(thread);
  } catch {
    // Without /proc, the process exits when the call returns.
  }
}

/** How long a thread may take to receive a signal on a busy machine, ms. */
const signalWaitMsMax = 1000;
const urgentSignalBit = 1n << 22n;

/** Linux wakes the thread that a signal is addressed to, unless an equal signal is still pending. So this waits for it. */
function interruptThread(thread: string): void {
  const readStatus = (): string => readFileSync(`/proc/self/task/${thread}/status`, 'latin1');
  const isPending = (): boolean =>
    (BigInt(`0x${/^ShdPnd:\s+(\w+)/m.exec(readStatus())?.[1] ?? 0}`) & urgentSignalBit) > 0n;
  const pause = new Int32Array(new SharedArrayBuffer(4));
  try {
    // /proc may belong to an outer PID namespace. The last of a thread's ids is the one in this namespace.
    process.kill(Number(/^NSpid:.*\t(\d+)$/m.exec(readStatus())?.[1] ?? thread), 'SIGURG');
    for (let ms = 0; ms < signalWaitMsMax && isPending(); ms++) Atomics.wait(pause, 0, 0, 1);
  } catch {
    // The thread has ended.
  }
}

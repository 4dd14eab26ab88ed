/** Asks Linux whether anybody else has a file open. It grants a write lease only if nobody has: see fcntl(2). */
import { constants } from 'node:os';
import { loadBunLibc } from './bun.ts';
import { loadNodeFfi } from './node-ffi.ts';
import { isBun } from './runtime.ts';

/** `F_SETSIG` and `F_SETLEASE`. */
const [setSignal, setLease] = [10, 1024];
/** `F_WRLCK` and `F_UNLCK`. */
const [writeLease, noLease] = [1, 2];

interface Libc {
  fcntl(fd: number, command: number, argument: number): number;
}

let libc: Libc | undefined;

function loadLibc(): Libc | undefined {
  try {
    if (isBun) return loadBunLibc();
    const ffi = loadNodeFfi<{ dlopen(path: null, functions: object): { functions: Libc } }>();
    return ffi?.dlopen(null, { fcntl: { return: 'int32', arguments: ['int32', 'int32', 'int32'] } }).functions;
  } catch {
    // Bun runs without glibc, or Node's permission model forbids the call.
    return undefined;
  }
}

/**
 * Whether `fd` is the only way in which any process has its file open or mapped. False if that is unknown, as on a file
 * system without leases. Call it only on Linux.
 */
export function isSoleDescriptor(fd: number): boolean {
  libc ??= loadLibc();
  // Opening a leased file signals the holder. The default, SIGIO, would end this process; SIGURG is ignored.
  if (libc?.fcntl(fd, setSignal, constants.signals.SIGURG) !== 0) return false;
  return libc.fcntl(fd, setLease, writeLease) === 0 && libc.fcntl(fd, setLease, noLease) === 0;
}

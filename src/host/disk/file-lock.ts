/**
 * Exclusive locks on open files, as etcd takes them on WAL segments: `fcntl(F_OFD_SETLK)` on Linux, `flock` on macOS,
 * `LockFileEx` on Windows. A lock belongs to one `open` of the file, not to the process, so it also excludes a second
 * member in the same process. The kernel releases the locks however the process exits.
 */
import { isLinux, isWindows } from '../platform/os.ts';
import { readEmbeddedAsset } from '../single-executable.ts';
import { loadBunLibc } from '../platform/bun.ts';
import { isCompiled } from '../platform/runtime.ts';

/** Takes an exclusive lock on a file; returns false when another holder has it. */
type TryLock = (fd: number) => boolean;
/** The native lock function. Loaded on first use, since client commands never need native code. */
let loaded: TryLock | undefined;

/** There is no native code to lock a file on this system, so a member can only run in memory. */
export class UnsupportedPlatformError extends Error {
  readonly code = 'ERR_UNSUPPORTED_PLATFORM';
}

/** @throws UnsupportedPlatformError; the system's error */
export function tryLockFile(fd: number): boolean {
  loaded ??= loadFileLock();
  return loaded(fd);
}

function loadFileLock(): TryLock {
  if (isCompiled) return createFfiFileLock({ dlopen: () => ({ functions: loadBunLibc() }) });
  const deno = loadDenoFfi();
  if (deno !== undefined) {
    if (!isLinux)
      throw new UnsupportedPlatformError('under Deno, a data directory is supported only on Linux; use Node');
    return createFfiFileLock(deno);
  }
  if (readEmbeddedAsset('workers/disk.cjs') !== undefined)
    return isWindows ? createWindowsFileLock(loadWindowsFfiLocks()) : createFfiFileLock();
  const locks = loadNativeLocks();
  return isWindows ? createWindowsFileLock(locks) : (fd) => locks.tryLock(fd, 0, 0);
}

/** Exclusive locks on `length` bytes of a file; 0 means all from `offset` on. */
export interface RangeLocks {
  tryLock(fd: number, offset: number, length: number): boolean;
  unlock(fd: number, offset: number, length: number): void;
}

/** The offset of the byte that is locked on Windows, far beyond the end of any file. */
const windowsLockOffset = 2 ** 52;

/**
 * Locks on Windows are mandatory: locked bytes cannot be read through another handle, even in the same process. So this
 * locks a byte beyond the end of any file. etcd locks the first byte instead, so that byte is also tested, but not kept
 * locked.
 */
export function createWindowsFileLock(locks: RangeLocks): TryLock {
  return (fd) => {
    if (!locks.tryLock(fd, windowsLockOffset, 1)) return false;
    const isFree = locks.tryLock(fd, 0, 1);
    locks.unlock(fd, isFree ? 0 : windowsLockOffset, 1);
    return isFree;
  };
}

/**
 * Loads a package relative to this file or to the program's main file: a bundle may be in a different directory than
 * its packages. Does not import `createRequire`, since webpack would replace that call.
 */
function requirePackage(path: string): unknown {
  const { createRequire } = process.getBuiltinModule('node:module');
  let problem: unknown;
  for (const from of [import.meta.url, process.argv[1], `${process.cwd()}/`]) {
    try {
      if (from !== undefined) return createRequire(from)(path);
    } catch (error) {
      problem ??= error;
    }
  }
  throw problem;
}

interface LockAddon {
  tryLock(fd: number, offset: number, length: number, exclusive: boolean): void;
  unlock(fd: number, offset: number, length: number): void;
}

/**
 * Loads the native binary of fs-native-extensions directly. The package's own loader takes 12 ms, and on Alpine it
 * looks for a musl build that does not exist, although the glibc build works there. The package's loader is used as a
 * fallback if the binary is elsewhere, as in some bundles.
 * @throws UnsupportedPlatformError
 */
export function loadNativeLocks(load = requirePackage, target = `${process.platform}-${process.arch}`): RangeLocks {
  let addon: LockAddon;
  try {
    addon = load(`fs-native-extensions/prebuilds/${target}/fs-native-extensions.node`) as LockAddon;
  } catch {
    return loadLockPackage(load, target);
  }
  return {
    tryLock(fd, offset, length) {
      try {
        addon.tryLock(fd, offset, length, true);
        return true;
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === 'EAGAIN' || (isWindows && code === 'EBUSY')) return false;
        throw error;
      }
    },
    unlock: (fd, offset, length) => addon.unlock(fd, offset, length),
  };
}

function loadLockPackage(load: (path: string) => unknown, target: string): RangeLocks {
  try {
    return load('fs-native-extensions') as RangeLocks;
  } catch (cause) {
    const why =
      (cause as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND'
        ? 'the package fs-native-extensions is missing; install it beside this program'
        : `the platform ${target} is not supported; use Linux, macOS or Windows on x64 or arm64`;
    throw new UnsupportedPlatformError(`cannot lock a data directory: ${why}`, { cause });
  }
}

/** Locking for the Windows executable, which uses Node's foreign function interface instead of the package. */
function loadWindowsFfiLocks(): RangeLocks {
  type Call = (...values: (number | bigint)[]) => number | bigint;
  const ffi = process.getBuiltinModule('node:ffi') as unknown as {
    dlopen<K extends string>(path: string, functions: Record<K, unknown>): { functions: Record<K, Call> };
  };
  const node = ffi.dlopen(process.execPath, { uv_get_osfhandle: { return: 'pointer', arguments: ['int32'] } });
  // Arguments of LockFile and UnlockFile: the file handle, then offset and length, each as low and high 32 bits.
  const range = { return: 'int32', arguments: ['pointer', 'uint32', 'uint32', 'uint32', 'uint32'] };
  const { functions } = ffi.dlopen('kernel32.dll', { LockFile: range, UnlockFile: range });
  const call = (name: keyof typeof functions) => (fd: number, offset: number, length: number) =>
    functions[name](node.functions.uv_get_osfhandle(fd), offset % 2 ** 32, Math.floor(offset / 2 ** 32), length, 0) !==
    0;
  return { tryLock: call('LockFile'), unlock: call('UnlockFile') };
}

/** `fcntl` commands, and the fields of `struct flock` on 64-bit Linux. */
const getLock = 36;
const setLock = 37;
const flockBytes = 32;
const write = 1;
const free = 2;
/**
 * Number of attempts to take a lock. Another holder may release it between the failed attempt and the query for the
 * holder.
 */
const attempts = 3;

/** The parts of Node's foreign function interface that are used here. */
export interface FcntlFfi {
  dlopen(
    path: string | null,
    functions: { fcntl: { return: string; arguments: readonly string[] } },
  ): { functions: { fcntl(fd: number, command: number, flock: Uint8Array): number } };
}

/**
 * Locks files by calling `fcntl` through Node's foreign function interface. Used in the single executable, where the
 * native package would need a separate file.
 */
export function createFfiFileLock(ffi = process.getBuiltinModule('node:ffi') as unknown as FcntlFfi): TryLock {
  const { fcntl } = ffi.dlopen(null, { fcntl: { return: 'int32', arguments: ['int32', 'int32', 'buffer'] } }).functions;
  const wanted = (): Uint8Array => Uint8Array.of(write, ...new Uint8Array(flockBytes - 1));
  return (fd) => {
    for (let i = 0; i < attempts; i++) {
      if (fcntl(fd, setLock, wanted()) === 0) return true;
      // This call gives no errno, so ask the kernel whether another process holds the lock.
      const other = wanted();
      if (fcntl(fd, getLock, other) === 0 && other[0] !== free) return false;
    }
    throw Object.assign(new Error('the file system does not support locks'), { code: 'ENOLCK' });
  };
}

interface DenoFfi {
  dlopen(
    path: string,
    functions: { fcntl: { result: string; parameters: readonly string[] } },
  ): { symbols: ReturnType<FcntlFfi['dlopen']>['functions'] };
}

/**
 * Adapts Deno's foreign function interface to look like Node's; undefined outside Deno. Deno cannot use the native
 * locking package: it crashes on loading it, since it implements only part of libuv.
 */
function loadDenoFfi(): FcntlFfi | undefined {
  const { Deno: deno } = globalThis as { readonly Deno?: DenoFfi };
  if (deno === undefined) return undefined;
  const fcntl = { result: 'i32', parameters: ['i32', 'i32', 'buffer'] };
  return { dlopen: () => ({ functions: deno.dlopen('libc.so.6', { fcntl }).symbols }) };
}

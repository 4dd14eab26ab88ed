/**
 * Linux's open-file-description locks (`fcntl(F_OFD_SETLK)`, whole file, exclusive), which etcd
 * uses for WAL segments. Each belongs to one `open` of the file, so a second member is refused even
 * in the same process. The kernel releases them when the process ends in any way.
 */
import { readEmbeddedAsset } from '../single-executable.ts';

/** Takes an exclusive lock on the whole file; returns false when another holder has it. */
type TryLock = (fd: number) => boolean;
/** Loaded with the first lock: the control tool never needs native code. */
let loaded: TryLock | undefined;

export function tryLockFile(fd: number): boolean {
  const deno = loadDenoFfi();
  if (deno !== undefined) loaded ??= createFfiFileLock(deno);
  loaded ??= readEmbeddedAsset('workers/disk.cjs') === undefined ? loadNativeFileLock() : createFfiFileLock();
  return loaded(fd);
}

/**
 * Loads a package from this file's folder, or from that of the program's main file: a bundle may be
 * in another place than its packages. Does not import `createRequire`, since webpack would replace
 * that call.
 */
function requirePackage(path: string): unknown {
  const { createRequire } = process.getBuiltinModule('node:module');
  let fault: unknown;
  for (const from of [import.meta.url, process.argv[1], `${process.cwd()}/`]) {
    try {
      if (from !== undefined) return createRequire(from)(path);
    } catch (error) {
      fault ??= error;
    }
  }
  throw fault;
}

/**
 * fs-native-extensions searches for its binary with five modules and in about forty places. Loading
 * it from the usual place saves 12 ms at each start.
 */
function loadNativeFileLock(): TryLock {
  try {
    const file = `fs-native-extensions/prebuilds/${process.platform}-${process.arch}/fs-native-extensions.node`;
    const native = requirePackage(file) as {
      tryLock(fd: number, offset: number, length: number, exclusive: boolean): void;
    };
    if (typeof native.tryLock === 'function') {
      return (fd) => {
        try {
          native.tryLock(fd, 0, 0, true);
          return true;
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return false;
          throw error;
        }
      };
    }
  } catch {
    // Missing, or for another machine: let the package search.
  }
  const extensions = requirePackage('fs-native-extensions') as { tryLock: TryLock };
  return (fd) => extensions.tryLock(fd);
}

/** `fcntl` commands, and the fields of `struct flock` on 64-bit Linux. */
const getLock = 36;
const setLock = 37;
const flockBytes = 32;
const write = 1;
const free = 2;
/** Attempts, since another holder may release the lock between two calls. */
const attempts = 3;

/** The parts of Node's foreign function interface that are used here. */
export interface FcntlFfi {
  dlopen(
    path: string | null,
    functions: { fcntl: { return: string; arguments: readonly string[] } },
  ): { functions: { fcntl(fd: number, command: number, flock: Uint8Array): number } };
}

/**
 * Makes the same system call without a native package, which would need a file of its own. The
 * single executable has Node's foreign function interface instead.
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
    throw Object.assign(new Error('the file system takes no locks'), { code: 'ENOLCK' });
  };
}

interface DenoFfi {
  dlopen(
    path: string,
    functions: { fcntl: { result: string; parameters: readonly string[] } },
  ): { symbols: ReturnType<FcntlFfi['dlopen']>['functions'] };
}

/**
 * Deno crashes when it loads the native package, which needs more of libuv than Deno has. Use
 * Deno's foreign function interface in the form of Node's.
 */
function loadDenoFfi(): FcntlFfi | undefined {
  const { Deno: deno } = globalThis as { readonly Deno?: DenoFfi };
  if (deno === undefined) return undefined;
  const fcntl = { result: 'i32', parameters: ['i32', 'i32', 'buffer'] };
  return { dlopen: () => ({ functions: deno.dlopen('libc.so.6', { fcntl }).symbols }) };
}

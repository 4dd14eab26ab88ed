/** Typed access to the functions of Bun that replace missing ones of Node. Call these only under Bun. */

interface Libc {
  fcntl(fd: number, command: number, argument: Uint8Array): number;
  /** The name and the value must end with a zero byte. */
  setenv(name: Uint8Array, value: Uint8Array, overwrite: number): number;
}

interface BunFfi {
  dlopen(path: string, functions: Record<keyof Libc, { args: string[]; returns: string }>): { symbols: Libc };
}

let libc: Libc | undefined;

/** Loads glibc through `bun:ffi`, since Bun has no `node:ffi`. */
export function loadBunLibc(): Libc {
  libc ??= (process.getBuiltinModule('bun:ffi') as BunFfi).dlopen('libc.so.6', {
    fcntl: { args: ['i32', 'i32', 'ptr'], returns: 'i32' },
    setenv: { args: ['ptr', 'ptr', 'i32'], returns: 'i32' },
  }).symbols;
  return libc;
}

declare const Bun: { gc(isSynchronous: boolean): void };

/** Runs a full garbage collection. Bun ignores V8's flag `--expose-gc`. */
export function collectBunGarbage(): void {
  Bun.gc(true);
}

/**
 * Returns a value that all copies of the library in this process share. A program can load the ES module and the CommonJS
 * build, and pass sessions and clients from one to the other. If the value's shape changes, so must its name.
 */
export function shareBetweenCopies<T>(name: string, create: () => T): T {
  return ((globalThis as Record<symbol, unknown>)[Symbol.for(`tsetcd.${name}`)] ??= create()) as T;
}

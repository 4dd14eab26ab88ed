import { syncBuiltinESMExports } from 'node:module';

/**
 * Replaces functions of a Node module for everybody who imported them. Returns a function that
 * restores them.
 */
export function stubModule<T extends object>(of: T, by: Partial<T>): () => void {
  const before = Object.fromEntries(Object.keys(by).map((name) => [name, of[name as keyof T]]));
  Object.assign(of, by);
  syncBuiltinESMExports();
  return () => {
    Object.assign(of, before);
    syncBuiltinESMExports();
  };
}

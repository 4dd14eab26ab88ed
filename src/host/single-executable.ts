/**
 * Reads the files inside the single executable (`npm run package`): the bundles, by their paths in
 * `dist/`.
 */

interface Sea {
  isSea(): boolean;
  getAsset(path: string, encoding: 'utf8'): string;
}

/** The text of an embedded file; undefined when the program is not tsetcd's single executable. */
export function readEmbeddedAsset(path: string): string | undefined {
  // Bun does not have this module.
  const sea = process.getBuiltinModule('node:sea') as Sea | undefined;
  if (sea?.isSea() !== true) return undefined;
  try {
    return sea.getAsset(path, 'utf8');
  } catch {
    return undefined;
  }
}

/** Names this program in commands that are printed for the user to type. */
import { isAbsolute, relative, sep } from 'node:path';
import { shellHints } from '../../host/platform/commands.ts';

/** A relative path if the program is under the working directory, as in a clone; otherwise `tsetcd`. */
export function programNameForHints(): string {
  const path = relative('', process.argv[1] ?? 'tsetcd');
  // On Windows, a path on another drive stays absolute.
  if (path.startsWith('..') || isAbsolute(path)) return 'tsetcd';
  return path.includes(sep) ? shellHints().run(`.${sep}${path}`) : path;
}

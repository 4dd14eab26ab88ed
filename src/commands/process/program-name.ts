/** Names this program in commands that are printed for the user to type. */
import { relative } from 'node:path';

/** A path if the program lies below the working directory, as in a clone; otherwise `tsetcd`. */
export function programNameForHints(): string {
  const path = relative('', process.argv[1] ?? 'tsetcd');
  return path.startsWith('..') ? 'tsetcd' : path.includes('/') ? `./${path}` : path;
}

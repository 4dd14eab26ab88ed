/** Recognizes a permission that covers other keys than its author probably meant. Also runs in the browser. */

/** `literalStar`: a `*` is not a wildcard. `singleKey`: what looks like a prefix names only one key. */
export type PermissionMistake = 'literalStar' | 'singleKey';

export function findPermissionMistake(key: string, isRange: boolean, separator = '/'): PermissionMistake | undefined {
  if (key.includes('*')) return 'literalStar';
  return !isRange && key.endsWith(separator) ? 'singleKey' : undefined;
}

/** Matches key names and values, for `find` and the console's search. */
import { asBuffer, emptyBytes, utf8Text } from '../base/bytes.ts';
import { globLiteralPrefix, matchesGlob, parseGlob } from '../base/text/glob.ts';
import { argumentToBytes, bytesToArgument } from '../base/text/quote.ts';

export interface SearchText {
  readonly text: string;
  readonly ignoreCase?: boolean;
}

export interface NameMatcher {
  /** All matching keys have this prefix, so that only they need to be read. */
  readonly prefix: Uint8Array;
  readonly matches: (key: Uint8Array) => boolean;
}

/** The part after the last slash; a slash at the end is ignored. */
const lastSegment = (name: string): string => name.replace(/\/$/, '').replace(/^.*\//s, '');

export function createNameMatcher(
  kind: 'contains' | 'prefix' | 'glob',
  { text, ignoreCase = false }: SearchText,
): NameMatcher {
  const fold = (name: string): string => (ignoreCase ? name.toLowerCase() : name);
  const wanted = fold(text);
  const create = (prefix: string, test: (name: string) => boolean): NameMatcher => ({
    prefix: ignoreCase ? emptyBytes : argumentToBytes(prefix),
    matches: (key) => test(fold(bytesToArgument(key))),
  });
  if (kind === 'contains') return create('', (name) => name.includes(wanted));
  if (kind === 'prefix') return create(text, (name) => name.startsWith(wanted));
  const tokens = parseGlob(wanted);
  if (text.includes('/')) return create(globLiteralPrefix(text), (name) => matchesGlob(tokens, name));
  // As in find(1), a pattern without slashes is matched against the last segment of the key.
  return create('', (name) => matchesGlob(tokens, name) || matchesGlob(tokens, lastSegment(name)));
}

/** Returns a function that tests whether a value contains the text. */
export function createValueMatcher({ text, ignoreCase = false }: SearchText): (value: Uint8Array) => boolean {
  const lowerCase = text.toLowerCase();
  if (ignoreCase) return (value) => utf8Text(value).toLowerCase().includes(lowerCase);
  const bytes = asBuffer(argumentToBytes(text));
  return (value) => asBuffer(value).includes(bytes);
}

/**
 * Masks what looks like a secret, so that a shared screen does not show it. This is a heuristic, not
 * access control: the page has the whole value.
 */
import type { JsonBytes } from './protocol.ts';

export const secretMask = '••••••••';

const word =
  '(?:pass(?:word|wd|phrase)|(?<![a-z])(?:pass|pwd)|secret|token|credentials?|(?:api|access|private|secret|signing)[-_.]?key)';
/**
 * Matches keys whose names suggest a secret, such as `db/password`, `token.txt`, `tls.key`, and all keys under
 * `secrets/`.
 */
const secretKey = new RegExp(`${word}s?(?:\\.\\w+)?$|(?:${word}s|secret|credentials)[/:]|\\.key$`, 'i');
/**
 * Matches a YAML block scalar: the lines indented further than the indentation that `secretLine` captures in group 2.
 */
const blockScalar = '[|>][-+\\d]*[ \\t]*(?:[\\r\\n]+\\2[ \\t].*)+';
/** Matches a secret in a line of a YAML, INI or environment file. The value runs to the end of the line or block. */
const secretLine = new RegExp(
  `^(([ \\t]*)(?:- |export )?[\\w.-]*${word}[ \\t]*[:=][ \\t]*)(?:${blockScalar}|\\S.*)`,
  'gim',
);
/** Matches a secret in a JSON field. Objects, booleans and null are not treated as secrets. */
const secretField = new RegExp(`(${word}"\\s*:\\s*)(?:"(?:[^"\\\\]|\\\\.)+(?:"|$)|\\d[\\d.e+-]*)`, 'gi');
/** Matches a secret parameter in a URL or connection string, or the password before a URL's host. */
const secretParameter = new RegExp(`(${word}=)[^\\s&;"\\\\]+|(://[^\\s:/@"]*:)[^\\s/@"\\\\]+(?=@|…$)`, 'gi');

/** Matches the credentials of an HTTP Authorization header. "Basic" alone is too common a word. */
const secretAuthorization = /(\bbearer +|\bauthorization["' :=]+(?:basic|token) +)[\w.~+/=-]+/gi;
/** Matches the password in a MySQL data source name for Go, as in `user:password@tcp(db:3306)/app`. */
const secretDataSource = /((?<![\w.-])[\w.-]+:)[^\s"\\]{1,256}(?=@(?:tcp[46]?|unix)\(|@\/)/g;

/** Whether the name of a key suggests that its whole value is a secret. */
export const isSecretKey = (key: JsonBytes): boolean => typeof key === 'string' && secretKey.test(key);

/**
 * Returns the value with its secrets masked, or the value itself if it has none. Valid JSON stays valid.
 * @param mask  returns the replacement for one secret. Its argument is the matched text, including the field name
 */
export function maskSecrets(key: JsonBytes, value: JsonBytes, mask = (_secret: string) => secretMask): JsonBytes {
  if (value === '') return value;
  if (isSecretKey(key)) return mask(JSON.stringify(value));
  if (typeof value !== 'string') return value;
  if (value.includes('PRIVATE KEY-----')) return mask(value);
  return value
    .replace(secretLine, (secret, name: string) => name + mask(secret))
    .replace(secretField, (secret, name: string) => `${name}"${mask(secret)}"`)
    .replace(secretAuthorization, (secret, scheme: string) => scheme + mask(secret))
    .replace(secretDataSource, (secret, user: string) => user + mask(secret))
    .replace(secretParameter, (secret, name?: string, user?: string) => (name ?? user ?? '') + mask(secret));
}

export type ValueChange = Readonly<Record<'before' | 'after', JsonBytes>>;

/**
 * Masks the secrets on both sides of a diff. A secret that appears only in `after` gets a different mask, so that the
 * diff still shows a change.
 */
export function maskChangedSecrets(key: JsonBytes, { before, after }: ValueChange): ValueChange {
  const known = new Set<string>();
  const remember = (secret: string): string => {
    known.add(secret);
    return secretMask;
  };
  return {
    before: maskSecrets(key, before, remember),
    after: maskSecrets(key, after, (secret) => (known.has(secret) ? secretMask : `${secretMask}(new)`)),
  };
}

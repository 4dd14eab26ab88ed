/** Parses and checks the text of flags, variables and config files. */
import { splitHostPort } from '../../base/host-port.ts';
import { parseDuration, parseDurationOrError } from '../../base/duration.ts';
import { parseGoBool, parseGoInt, parseGoUint, clampToSafeInteger } from '../../base/text/strconv.ts';
import { featureGates, type ServerFlagDef } from './flag-table.ts';

/**
 * A parsed flag value. Its type depends on the flag's kind: a number for `uint`, `int` and `uint32`; milliseconds for
 * `duration`; a list for `urls` and `strings`; a map for `gates`; the text for other kinds.
 */
export type ServerFlagValue = string | number | boolean | readonly string[] | ReadonlyMap<string, boolean>;

/** An invalid value. The message is what follows `invalid value "x" for flag -name: ` in etcd. */
export class FlagValueError extends Error {
  readonly code = 'flag-value';
}

/** @throws FlagValueError */
export function parseFlagValue(flag: ServerFlagDef, text: string): ServerFlagValue {
  switch (flag.kind) {
    case 'bool': {
      const value = parseGoBool(text);
      if (value === undefined) throw new FlagValueError('parse error');
      return value;
    }
    case 'uint':
      return parseInteger(text, 0n, 2n ** 64n - 1n);
    case 'uint32':
      return parseUint32(text);
    case 'int':
      return parseInteger(text, -(2n ** 63n), 2n ** 63n - 1n);
    case 'duration': {
      const ms = parseDuration(text);
      if (ms === undefined) throw new FlagValueError('parse error');
      return ms;
    }
    case 'urls':
      // An empty value means the default.
      if (text === '') return flag.value === '' ? [] : parseFlagValue(flag, flag.value);
      if (flag.name.includes('advertise')) text.split(',').forEach(checkEscapes);
      return flag.name === 'cors' ? parseOrigins(text) : parseUrlListFlag(text);
    case 'strings':
      // An empty value means an empty list, except for `log-outputs`: there it is an empty file name, so that opening
      // the log fails with an error message.
      return text === '' && flag.name !== 'log-outputs' ? [] : text.split(',');
    case 'gates':
      return parseGates(text);
    case 'enum':
      if (flag.choices?.includes(text) !== true) {
        throw new FlagValueError(flag.name === 'v2-deprecation' ? `invalid value "${text}"` : 'invalid value');
      }
      return text;
    case 'string':
      return text === '' && flag.name === 'log-format' ? flag.value : text;
    case 'ignored':
      return text;
  }
}

/** Integers beyond the safe range saturate at the largest safe integer. */
function parseInteger(text: string, min: bigint, max: bigint): number {
  const n = min === 0n ? parseGoUint(text) : parseGoInt(text);
  if (n === undefined) throw new FlagValueError('parse error');
  if (n < min || n > max) throw new FlagValueError('value out of range');
  return clampToSafeInteger(Number(n));
}

function parseUint32(text: string): number {
  const n = parseGoUint(text);
  if (n !== undefined && n < 2n ** 32n) return Number(n);
  const what = n === undefined ? 'invalid syntax' : 'value out of range';
  throw new FlagValueError(`strconv.ParseUint: parsing ${JSON.stringify(text)}: ${what}`);
}

/**
 * Parses URLs like etcd's `types.NewURLs`: known schemes, with port, without path; returns them
 * sorted.
 * @throws FlagValueError
 */
export function parseUrlListFlag(text: string): string[] {
  return text
    .split(',')
    .map((part) => checkUrl(part.trim()))
    .sort();
}

function checkUrl(text: string): string {
  const parse = (what: string): FlagValueError => new FlagValueError(`parse ${JSON.stringify(text)}: ${what}`);
  if (!/^[a-zA-Z][a-zA-Z0-9+.-]*:/.test(text) && /^[^/?#]*:/.test(text))
    throw parse('first path segment in URL cannot contain colon');
  const m = /^([a-zA-Z][a-zA-Z0-9+.-]*):\/\/([^/?#]*)([^?#]*)/.exec(text);
  const scheme = m?.[1]?.toLowerCase();
  if (m === null || scheme === undefined || !['http', 'https', 'unix', 'unixs'].includes(scheme)) {
    throw new FlagValueError(`URL scheme must be http, https, unix, or unixs: ${text}`);
  }
  if (scheme.startsWith('http')) {
    const port = /^(?:[^@]*@)?(?:\[[^\]]*\]|[^:]*)(:[^:]*)$/.exec(m[2] ?? '')?.[1];
    if (port !== undefined && !/^:\d*$/.test(port)) throw parse(`invalid port ${JSON.stringify(port)} after host`);
    if (splitHostPort(m[2] ?? '') === undefined)
      throw new FlagValueError(`URL address does not have the form "host:port": ${text}`);
    if ((m[3] ?? '') !== '') throw new FlagValueError(`URL must not contain a path: ${text}`);
  }
  return text;
}

/**
 * Checks that etcd's clients can parse an advertised URL: in a host, they accept `%` only for a non-ASCII byte, and as
 * `%25` before an IPv6 zone.
 * @throws FlagValueError with Go's message
 */
function checkEscapes(url: string): void {
  const host = /^\s*https?:\/\/([^/?#]*)/i.exec(url)?.[1]?.replace(/%25.*/, '') ?? '';
  const bad = /%(?![89a-f][0-9a-f]).{0,2}/i.exec(host)?.[0];
  if (bad !== undefined)
    throw new FlagValueError(`parse ${JSON.stringify(url.trim())}: invalid URL escape ${JSON.stringify(bad)}`);
}

function parseOrigins(text: string): string[] {
  if (text === '*') return ['*'];
  const origins = text.split(',').map((part) => part.trim());
  // Browsers omit the scheme's default port from an origin.
  for (const origin of origins) checkUrl(/^https?:\/\/(\[[^\]]*\]|[^:/?#]+)$/i.test(origin) ? `${origin}:443` : origin);
  return origins.sort();
}

function parseGates(text: string): ReadonlyMap<string, boolean> {
  const gates = new Map<string, boolean>();
  for (const part of text.split(',').map((p) => p.trim())) {
    if (part === '') continue;
    const at = part.indexOf('=');
    if (at < 0) throw new FlagValueError(`missing bool value for ${part}`);
    const name = part.slice(0, at).trim();
    const value = parseGoBool(part.slice(at + 1).trim());
    if (!featureGates.some((g) => g.name === name)) throw new FlagValueError(`unrecognized feature gate: ${name}`);
    if (value === undefined) {
      throw new FlagValueError(
        `invalid value of ${name}=${part.slice(at + 1)}, err: strconv.ParseBool: parsing ${JSON.stringify(part.slice(at + 1))}: invalid syntax`,
      );
    }
    gates.set(name, value);
  }
  return gates;
}

/**
 * Parses `--auto-compaction-retention`. In periodic mode, returns ms, and reads a plain integer as hours. In revision
 * mode, returns a number of revisions.
 * @throws FlagValueError with Go's message
 */
export function parseCompactionRetention(mode: string, text: string): number {
  if (text === '') return 0;
  // Go rejects numbers beyond 64 bits, both as an integer and as a duration.
  const whole = /^\d{1,19}$/.test(text) && BigInt(text) < 1n << 63n ? Number(text) : undefined;
  if (mode === 'revision') {
    if (whole !== undefined) return whole;
  } else if (whole !== undefined) {
    return whole * 3_600_000;
  }
  const ms = parseDurationOrError(text);
  if (typeof ms === 'string') throw new FlagValueError(ms);
  return mode === 'revision' ? ms * 1e6 : ms;
}

/** Formats a value as it would be written on the command line. */
export function formatServerFlagValue(value: ServerFlagValue): string {
  if (typeof value === 'object') {
    return value instanceof Map
      ? [...value].map(([k, v]) => `${k}=${v}`).join(',')
      : (value as readonly string[]).join(',');
  }
  return String(value);
}

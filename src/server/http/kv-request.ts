/** Parses the requests of `/kv/KEY`. Source for conditions: RFC 9110, section 13. */
import { Code, RpcError } from '../../api/status.ts';
import { bytesToLatin1, latin1ToBytes } from '../../base/bytes.ts';
import { mapNumberParseError, parseDuration } from '../../base/text/go-numbers.ts';
import type { HttpRequest } from '../../wire/http/http.ts';

export const kvPathPrefix = '/kv/';

/** The default and largest number of keys in a page. */
const pageKeysMax = 1000;
/** The longest wait, which bounds how long a vanished client keeps a watcher, ms. */
const waitMsMax = 10 * 60_000;

/** The revisions that a conditional header names; `*` stands for any. */
export type EntityTags = '*' | readonly number[];

export interface KvRequest {
  readonly key: Uint8Array;
  readonly ifMatch: EntityTags | undefined;
  readonly ifNoneMatch: EntityTags | undefined;
  readonly waitMs: number;
  /** Set if the key is a prefix to list. `after` is the rest of the previous page's last key. */
  readonly page:
    | { readonly limit: number; readonly revision: number; readonly after: Uint8Array | undefined }
    | undefined;
}

const invalid = (message: string): RpcError => new RpcError({ code: Code.InvalidArgument, message });

/** @throws RpcError */
export function parseKvRequest({ method, path, headers }: HttpRequest): KvRequest {
  const [name, search] = splitAt(path.slice(kvPathPrefix.length), '?');
  const query = new Map(search.split('&').flatMap((pair) => (pair === '' ? [] : [splitAt(pair, '=')])));
  const readParameters = query.has('prefix') ? ['prefix', 'wait', 'limit', 'revision', 'after'] : ['prefix', 'wait'];
  const allowed = method === 'GET' || method === 'HEAD' ? readParameters : [];
  for (const parameter of query.keys())
    if (!allowed.includes(parameter))
      throw invalid(`unknown parameter "${parameter}": this request takes ${allowed.join(', ') || 'none'}`);
  if (!['', 'true', '1'].includes(query.get('prefix') ?? '')) throw invalid('prefix takes no value');
  // RFC 9110, section 14.5.
  if (method === 'PUT' && headers.has('content-range'))
    throw invalid('Content-Range is not supported: send the whole value');
  if (query.has('wait') && query.has('revision')) throw invalid('pass either wait or revision');
  const readNumber = (parameter: string): number | undefined => {
    const text = query.get(parameter);
    if (text === undefined) return undefined;
    if (!/^[1-9]\d{0,14}$/.test(text)) throw invalid(`${parameter} must be a positive integer`);
    return Number(text);
  };
  const after = query.get('after');
  const page = {
    limit: Math.min(readNumber('limit') ?? pageKeysMax, pageKeysMax),
    revision: readNumber('revision') ?? 0,
    after: after === undefined ? undefined : percentDecode(after),
  };
  return {
    key: percentDecode(name),
    ifMatch: parseEntityTags(headers.get('if-match'), 'strong'),
    ifNoneMatch: parseEntityTags(headers.get('if-none-match'), 'weak'),
    waitMs: parseWait(query.get('wait') ?? '0s'),
    page: query.has('prefix') ? page : undefined,
  };
}

/** @param revision  0 for a missing key, which matches nothing */
export function matchesTags(tags: EntityTags | undefined, revision: number): boolean {
  return revision > 0 && (tags === '*' || tags?.includes(revision) === true);
}

/** Also escapes slashes and dots, which clients would normalise. */
export function percentEncode(bytes: Uint8Array): string {
  return bytesToLatin1(bytes).replace(/[^\w-]/g, (c) => `%${c.charCodeAt(0).toString(16).padStart(2, '0')}`);
}

function percentDecode(text: string): Uint8Array {
  return latin1ToBytes(text.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))));
}

function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

function parseWait(text: string): number {
  const refusal = (): Error => invalid(`wait must be a duration of at most ${waitMsMax / 60_000}m, such as 30s`);
  const ms = mapNumberParseError(() => parseDuration(text), refusal);
  if (ms < 0 || ms > waitMsMax) throw refusal();
  return ms;
}

/** Also accepts a revision whose quotes a shell has removed. Tags that cannot match are left out. */
function parseEntityTags(header: string | undefined, comparison: 'strong' | 'weak'): EntityTags | undefined {
  if (header === undefined || header === '*') return header;
  return header.split(',').flatMap((tag) => {
    const match = /^(W\/)?(?:"([^"]*)"|(\d+))$/.exec(tag.trim());
    if (match === null) throw invalid('If-Match and If-None-Match take * or ETags, such as "42"');
    const [, weak, quoted, text = quoted ?? ''] = match;
    return /^\d{1,15}$/.test(text) && (weak === undefined || comparison === 'weak') ? [Number(text)] : [];
  });
}

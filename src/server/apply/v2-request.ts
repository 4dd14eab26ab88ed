/**
 * Handles requests of etcd's v2 API in a raft log. A cluster that once ran etcd 3.5 or older has them in its log until
 * the next raft snapshot:
 *
 *   internal  sets a member's attributes or the cluster version. Skipped, as in etcd 3.7.4: members of 3.6 and later set
 *             the same values again with v3 requests
 *   read      a quorum read, such as that of 3.4's /health, or the tick that expires v2 keys. Skipped
 *   write     anything else. It stops the member: it wrote keys of the v2 store, which no current etcd has
 */
import { ProtoDecodeError, ProtoReader } from '../../api/proto-io.ts';
import { utf8Text } from '../../base/bytes.ts';
import { type Entry, EntryType } from '../../raft/types.ts';

/** The entry changes the v2 store, so this member cannot apply it and must stop. */
export class V2RequestError extends Error {
  readonly code = 'former-request';

  constructor(method: string, path: string) {
    super(
      `the raft log holds a request of the v2 API (${method} ${JSON.stringify(path)}), which etcd 3.6 and later refuse as well: ` +
        'start the cluster with etcd 3.5, have all its members take a snapshot (--snapshot-count), and upgrade again',
    );
  }
}

export interface V2Request {
  readonly kind: 'internal' | 'read' | 'write';
  readonly method: string;
  readonly path: string;
  readonly value: string;
  /** Whether a deletion includes the keys below a directory. */
  readonly isRecursive: boolean;
}

/**
 * Whether an entry contains a v2 request. etcd 3.5 stored the request in field 2; in entries of etcd 2, field 2 is the
 * method. No other entry has this field.
 */
export function isV2Request(data: Uint8Array): boolean {
  for (let at = 0; at < data.length;) {
    const tag = data[at++] as number;
    if (tag === 0x12) return true;
    // In both entry formats, the only field that can precede field 2 is the request ID (field 1, a varint).
    if (tag !== 0x08) return false;
    while (at < data.length && (data[at++] as number) > 127);
  }
  return false;
}

export const isV2Entry = (entry: Entry): boolean => entry.Type === EntryType.EntryNormal && isV2Request(entry.Data);

/** Paths of member attributes and of the cluster version: the only v2 keys that etcd 3.5 wrote internally. */
const internalV2Path = /^\/0\/(?:members\/[0-9a-fA-F]{1,16}\/attributes|version)$/;

/** Never throws: a request that cannot be decoded is a write with the method `unknown`. */
export function decodeV2Request(data: Uint8Array): V2Request {
  const texts = ['', '', ''];
  let isRecursive = false;
  const r = new ProtoReader(data);
  try {
    while (r.pos < data.length) {
      const tag = r.varint32();
      // Field 2 is the method, field 3 the path, field 4 the value, field 12 the flag `recursive`.
      if (tag === 0x12 || tag === 0x1a || tag === 0x22) texts[(tag >> 3) - 2] = utf8Text(r.bytes());
      else if (tag === 0x60) isRecursive = r.varint32() !== 0;
      else r.skip(tag);
    }
  } catch (error) {
    if (!(error instanceof ProtoDecodeError)) throw error;
    texts[0] = 'unknown';
  }
  const [method = '', path = '', value = ''] = texts;
  if (method === 'QGET' || method === 'SYNC') return { kind: 'read', method, path, value, isRecursive };
  return {
    kind: method === 'PUT' && internalV2Path.test(path) ? 'internal' : 'write',
    method,
    path,
    value,
    isRecursive,
  };
}

/** Skips a v2 request that changes no user's data. @throws V2RequestError for a write */
export function skipInternalV2Request(data: Uint8Array): void {
  const { kind, method, path } = decodeV2Request(data);
  if (kind === 'write') throw new V2RequestError(method, path);
}

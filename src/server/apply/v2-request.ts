/**
 * Handles requests of etcd's v2 API in a raft log. etcd 3.5 used them to set member names and the cluster version, so a
 * cluster that once ran 3.5 has them in its log until the next raft snapshot. Members of 3.6 and later set the same
 * values again with v3 requests, so these entries are skipped, as in etcd 3.7.4. Any other v2 request stops the member:
 * it wrote keys of the v2 store, which no current etcd has.
 */
import { ProtoReader } from '../../api/proto-io.ts';
import { utf8Text } from '../../base/bytes.ts';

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

/** Paths of member attributes and of the cluster version: the only v2 keys that etcd 3.5 wrote internally. */
const internalV2Path = /^\/0\/(?:members\/[0-9a-fA-F]{1,16}\/attributes|version)$/;

/** Skips an internal v2 request of etcd 3.5. @throws V2RequestError for any other v2 request */
export function skipInternalV2Request(data: Uint8Array): void {
  const texts = ['', ''];
  const r = new ProtoReader(data);
  try {
    while (r.pos < data.length) {
      const tag = r.varint32();
      // Field 2 is the method, field 3 the path.
      if (tag === 0x12 || tag === 0x1a) texts[(tag >> 3) - 2] = utf8Text(r.bytes());
      else r.skip(tag);
    }
  } catch {
    // An entry that cannot be decoded is not one of the known requests.
    texts[0] = 'unknown';
  }
  const [method = '', path = ''] = texts;
  if (method !== 'PUT' || !internalV2Path.test(path)) throw new V2RequestError(method, path);
}

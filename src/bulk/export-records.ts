/**
 * The file format of `export` and `import`. As JSON lines:
 *
 *     {"export":1,"prefix":"config/","revision":123}
 *     {"key":"config/a","value":"on","create_revision":7,"mod_revision":9,"version":2}
 *     {"key":"config/b","value_base64":"/w==","create_revision":8,"mod_revision":8,"version":1,"lease":"694d81417acd4754","ttl":60}
 *     {"end":true}
 *
 * YAML has the same content in one document, with the key-value pairs under `keys`. Bytes that are not UTF-8 are stored
 * as base64 in a separate field. An end marker shows that the file is complete.
 */
import { isUtf8 } from 'node:buffer';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { asBuffer } from '../base/bytes.ts';

export const exportFormatVersion = 1;

/** Returns `{ NAME: text }`, or `{ NAME_base64: … }` for bytes that are not UTF-8. */
export function encodeBytesField(name: string, bytes: Uint8Array): Record<string, string> {
  const b = asBuffer(bytes);
  return isUtf8(bytes) ? { [name]: b.utf8Slice(0, b.length) } : { [`${name}_base64`]: b.toString('base64') };
}

export function exportHeaderRecord(prefix: Uint8Array, revision: number): object {
  return { export: exportFormatVersion, ...(prefix.length === 0 ? {} : encodeBytesField('prefix', prefix)), revision };
}

/** @param ttlSeconds  the granted TTL of the key's lease */
export function exportKeyValueRecord(kv: KeyValue, ttlSeconds: number): object {
  return {
    ...encodeBytesField('key', kv.key),
    ...encodeBytesField('value', kv.value),
    create_revision: kv.createRevision,
    mod_revision: kv.modRevision,
    version: kv.version,
    ...(kv.lease === 0n ? {} : { lease: BigInt.asUintN(64, kv.lease).toString(16).padStart(16, '0'), ttl: ttlSeconds }),
  };
}

export const exportEndRecord = { end: true };

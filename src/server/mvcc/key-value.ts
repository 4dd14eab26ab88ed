/**
 * Encodes a stored row, a `mvccpb.KeyValue` message, and reads its key. This is written by hand,
 * since every put needs it.
 *
 *     field            tag    value
 *     key              0x0a   length, bytes
 *     create_revision  0x10   varint
 *     mod_revision     0x18   varint
 *     version          0x20   varint
 *     value            0x2a   length, bytes     left out when empty
 *     lease            0x30   varint (64 bits)  left out when 0
 *
 * Fields are in this order, as in etcd: hashes cover these bytes, so they must be equal on every
 * member. The row of a tombstone contains only the key. A row may be empty: etcd's
 * `snapshot restore --bump-revision` writes one.
 */
import { bigVarintSize, varintSize, writeBigVarint, writeVarint } from '../../base/varint.ts';
import { asBuffer } from '../../base/bytes.ts';

const tagKey = 0x0a;
const tagCreateRevision = 0x10;
const tagModRevision = 0x18;
const tagVersion = 0x20;
const tagValue = 0x2a;
const tagLease = 0x30;

/** Encodes one row. The result is a buffer from `allocate`, by default a new one, that must not be changed. */
export function encodeKeyValue(
  key: Uint8Array,
  createRevision: number,
  modRevision: number,
  version: number,
  value: Uint8Array,
  lease: bigint,
  allocate: (size: number) => Uint8Array = Buffer.allocUnsafe,
): Uint8Array {
  const keyLength = key.length;
  const valueLength = value.length;
  let size =
    4 + varintSize(keyLength) + keyLength + varintSize(createRevision) + varintSize(modRevision) + varintSize(version);
  if (valueLength !== 0) size += 1 + varintSize(valueLength) + valueLength;
  if (lease !== 0n) size += 1 + bigVarintSize(lease);
  const out = allocate(size);
  out[0] = tagKey;
  let p = writeVarint(out, 1, keyLength);
  out.set(key, p);
  p += keyLength;
  out[p] = tagCreateRevision;
  p = writeVarint(out, p + 1, createRevision);
  out[p] = tagModRevision;
  p = writeVarint(out, p + 1, modRevision);
  out[p] = tagVersion;
  p = writeVarint(out, p + 1, version);
  if (valueLength !== 0) {
    out[p] = tagValue;
    p = writeVarint(out, p + 1, valueLength);
    out.set(value, p);
    p += valueLength;
  }
  if (lease !== 0n) {
    out[p] = tagLease;
    writeBigVarint(out, p + 1, lease);
  }
  return out;
}

/** The row of a delete: only the key. */
export function encodeTombstone(key: Uint8Array): Uint8Array {
  const out = Buffer.allocUnsafe(1 + varintSize(key.length) + key.length);
  out[0] = tagKey;
  out.set(key, writeVarint(out, 1, key.length));
  return out;
}

/** The `KeyValue` that a watcher gets for a delete: key and mod_revision. */
export function encodeDeleteEvent(key: Uint8Array, modRevision: number): Uint8Array {
  const out = Buffer.allocUnsafe(2 + varintSize(key.length) + key.length + varintSize(modRevision));
  out[0] = tagKey;
  let p = writeVarint(out, 1, key.length);
  out.set(key, p);
  p += key.length;
  out[p] = tagModRevision;
  writeVarint(out, p + 1, modRevision);
  return out;
}

/** The row's key, as a view of the row; empty for an empty row. */
export function readRowKey(row: Uint8Array): Uint8Array {
  if (row[0] !== tagKey) return row.subarray(0, 0);
  const length = getVarint(row, 1);
  return row.subarray(varintEnd, varintEnd + length);
}

/** The row's key as a latin1 string. */
export function readRowKeyAsLatin1(row: Uint8Array): string {
  if (row[0] !== tagKey) return '';
  const length = getVarint(row, 1);
  return asBuffer(row).latin1Slice(varintEnd, varintEnd + length);
}

/** Whether the row has version 1: its key did not exist before. */
export function isKeyCreationRow(row: Uint8Array): boolean {
  if (row[0] !== tagKey) return false;
  const length = getVarint(row, 1);
  varintEnd += length;
  if (row[varintEnd] === tagCreateRevision) getVarint(row, varintEnd + 1);
  if (row[varintEnd] === tagModRevision) getVarint(row, varintEnd + 1);
  return row[varintEnd] === tagVersion && row[varintEnd + 1] === 1;
}

/** The position after the last varint that was read: a second return value that avoids allocating an object. */
let varintEnd = 0;

function getVarint(b: Uint8Array, p: number): number {
  let byte = b[p++] ?? 0;
  if (byte < 128) {
    varintEnd = p;
    return byte;
  }
  let v = byte & 127;
  let scale = 128;
  do {
    byte = b[p++] ?? 0;
    v += (byte & 127) * scale;
    scale *= 128;
  } while (byte >= 128);
  varintEnd = p;
  return v;
}

/**
 * Reads single fields out of stored `mvccpb.KeyValue` bytes, so that compares, filters and sorts
 * need not build the message.
 */
import { ProtoReader, ProtoWriter } from '../../api/proto-io.ts';
import { emptyBytes } from '../../base/bytes.ts';

const tagKey = 10;
const tagCreate = 16;
const tagMod = 24;
const tagVersion = 32;
const tagValue = 42;
const tagLease = 48;

export interface DecodedRowFields {
  /** `key` and `value` are views of the row's bytes, not copies. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** The fields that a compare uses for a missing key. */
export const missingKeyFields: DecodedRowFields = {
  key: emptyBytes,
  value: emptyBytes,
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0n,
};

/** All fields of a row; key and value are views of it. */
export function decodeRowFields(row: Uint8Array): DecodedRowFields {
  const r = new ProtoReader(row);
  let key: Uint8Array = emptyBytes;
  let value: Uint8Array = emptyBytes;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let lease = 0n;
  while (r.pos < row.length) {
    const tag = r.varint32();
    switch (tag) {
      case tagKey:
        key = r.bytes();
        break;
      case tagCreate:
        createRevision = r.int64();
        break;
      case tagMod:
        modRevision = r.int64();
        break;
      case tagVersion:
        version = r.int64();
        break;
      case tagValue:
        value = r.bytes();
        break;
      case tagLease:
        lease = r.bigInt64();
        break;
      default:
        r.skip(tag);
    }
  }
  return { key, value, createRevision, modRevision, version, lease };
}

export type RowCounters = Pick<DecodedRowFields, 'createRevision' | 'modRevision' | 'version'>;

/** Cheaper than `decodeRowFields`, since it creates no views. */
export function decodeRowCounters(row: Uint8Array): RowCounters {
  const r = new ProtoReader(row);
  const counters = { createRevision: 0, modRevision: 0, version: 0 };
  while (r.pos < row.length) {
    const tag = r.varint32();
    if (tag === tagCreate) counters.createRevision = r.int64();
    else if (tag === tagMod) counters.modRevision = r.int64();
    else if (tag === tagVersion) counters.version = r.int64();
    else r.skip(tag);
  }
  return counters;
}

/** The row without its value, but with its lease, for a keys-only range that is sorted by value. */
export function stripRowValue(row: Uint8Array): Uint8Array {
  const r = new ProtoReader(row);
  const w = new ProtoWriter(row.length + 1);
  while (r.pos < row.length) {
    const start = r.pos;
    const tag = r.varint32();
    r.skip(tag);
    if (tag === tagValue) continue;
    w.raw(row.subarray(start, r.pos));
  }
  return w.finish();
}

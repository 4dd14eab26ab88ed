/** Rows for keys-only reads, made from the index where possible. */
import { emptyBytes } from '../../base/bytes.ts';
import type { Backend, CursorVersion } from '../../store/backend.ts';
import { readKeyValueFields } from '../../store/revlog/format.ts';
import { encodeKeyValue } from './key-value.ts';

/**
 * Returns a row without value and lease, in a buffer of its own, so that it keeps no value in memory.
 * @throws StoreCorruptError if the index lacks a field, as for a version that was overwritten, and the row is corrupt
 */
export function readKeyRow(backend: Backend, key: Uint8Array, stored: CursorVersion): Uint8Array {
  const { version = 0, createRevision = 0 } = stored;
  const fields = version > 0 ? { version, createRevision } : readKeyValueFields(backend.read(stored));
  return encodeKeyValue(key, fields.createRevision, stored.main, fields.version, emptyBytes, 0n);
}

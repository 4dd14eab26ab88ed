/** Rows without values, made from the index where possible. */
import { emptyBytes } from '../../base/bytes.ts';
import type { Backend, CursorVersion, VersionCursor } from '../../store/backend.ts';
import { readKeyValueFields } from '../../store/revlog/format.ts';
import { encodeKeyValue } from './key-value.ts';
import type { IndexedRowTest } from './types.ts';

/**
 * Returns a row without value and lease, in a buffer of its own, so that it keeps no value in memory.
 * @throws StoreCorruptError if the index lacks a field, as for a version that was overwritten, and the row is corrupt
 */
export function readKeyRow(backend: Backend, key: Uint8Array, stored: CursorVersion): Uint8Array {
  const { version = 0, createRevision = 0 } = stored;
  const fields = version > 0 ? { version, createRevision } : readKeyValueFields(backend.read(stored));
  return encodeKeyValue(key, fields.createRevision, stored.main, fields.version, emptyBytes, 0n);
}

/** Returns the cursor's row with only the fields that the index has, if they show that the row is unwanted. */
export function skipUnwantedRow(cursor: VersionCursor, isUnwanted: IndexedRowTest): Uint8Array | undefined {
  const { main, version = 0, createRevision = 0 } = cursor.version;
  if (!isUnwanted({ modRevision: main, version, createRevision })) return undefined;
  return encodeKeyValue(cursor.key, createRevision, main, version, emptyBytes, 0n);
}

/** Reads the keys that backups have at one revision. */
import { Lease } from '../../api/gen/leasepb.ts';
import { KeyValue } from '../../api/gen/mvccpb.ts';
import { bytesToLatin1, compareBytes, copyMessage, equalBytes, hasPrefix } from '../../base/bytes.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';

/**
 * The key-value pairs with a prefix at the store's last revision, sorted by key and without the namespace. With `one`,
 * the prefix is a whole key.
 */
export function readBackupKeyValues(
  content: StoreContent,
  { namespace, prefix, one = false }: Record<'namespace' | 'prefix', Uint8Array> & { readonly one?: boolean },
): KeyValue[] {
  const stored = Buffer.concat([namespace, prefix]);
  const pairs = new Map<string, KeyValue>();
  const rows = content.rows();
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    const kv = KeyValue.decode(row.value);
    if (!(one ? equalBytes : hasPrefix)(kv.key, stored)) continue;
    const name = bytesToLatin1(kv.key);
    if (row.tombstone) pairs.delete(name);
    else if (kv.key.length > namespace.length)
      pairs.set(name, copyMessage({ ...kv, key: kv.key.subarray(namespace.length) }));
  }
  rows.close();
  return [...pairs.values()].sort((a, b) => compareBytes(a.key, b.key));
}

/** Ids and TTLs of all leases. */
export function* readLeaseTtls(content: StoreContent): Generator<[bigint, number], void> {
  for (const [, value] of content.walk('lease')) {
    const { ID, TTL } = Lease.decode(value);
    yield [ID, TTL];
  }
}

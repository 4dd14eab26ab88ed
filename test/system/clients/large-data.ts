/** The large data that the published clients must manage, and how a test writes it. */
import type { Client } from '../../../src/client/index.ts';
import { KV } from '../../../src/api/gen/methods.ts';

/** The default of `--max-txn-ops`. */
const txnOperationsMax = 128;

const numberKeys = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(4, '0')}`);

export const largeValueBytes = 1_000_000;
export const deletedKeys = numberKeys('deletion/', 5000);
export const resumedKeys = numberKeys('resumed/', 2000);
export const resumedValueBytes = 300;
export const rangeKeys = numberKeys('range/', 300);
export const rangeValueBytes = 10_000;

/** Writes many keys in few revisions. */
export async function putAll(client: Client, keys: readonly string[], valueBytes: number): Promise<void> {
  const value = Buffer.alloc(valueBytes, 'v');
  for (let from = 0; from < keys.length; from += txnOperationsMax) {
    const some = keys.slice(from, from + txnOperationsMax);
    await client.call(KV.txn, { success: some.map((key) => ({ requestPut: { key: Buffer.from(key), value } })) });
  }
}

/** Writes `resumedKeys`, each in its own revision. Returns the first revision, and the keys in the order of revisions. */
export async function writeHistory(client: Client): Promise<{ revision: number; keys: string[] }> {
  const value = Buffer.alloc(resumedValueBytes, 'v');
  const puts = await Promise.all(
    resumedKeys.map(async (key) => ({ key, revision: (await client.put(key, value)).header.revision })),
  );
  puts.sort((a, b) => a.revision - b.revision);
  return { revision: puts[0].revision, keys: puts.map(({ key }) => key) };
}

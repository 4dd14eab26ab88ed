/**
 * The keys that mirrors keep at their destination, format 1:
 *
 *     tsetcd-mirror/promoted        exists once the cluster is promoted; no mirror writes to it then
 *     tsetcd-mirror/copy/PREFIX     a `MirrorRecord` as JSON, for the copy under PREFIX
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { quote } from '../../base/text/quote.ts';

/** Keys under this prefix are never copied or deleted. */
export const mirrorKeysPrefix = utf8Bytes('tsetcd-mirror/');
export const promotedKey = utf8Bytes('tsetcd-mirror/promoted');
export const recordKey = (prefix: Uint8Array): Uint8Array => Buffer.concat([utf8Bytes('tsetcd-mirror/copy/'), prefix]);

export interface MirrorRecord {
  readonly format: 1;
  /** The source's cluster id and prefix, in hexadecimal. */
  readonly cluster: string;
  readonly prefix: string;
  /** The last source revision that the copy was equal to. */
  readonly revision: number;
  /** The lease that the writing mirror renews while it runs, in hexadecimal. */
  readonly lease: string;
  /** Counts that mirror's transactions, so that no two records are equal. */
  readonly sequence: number;
}

/** @throws OperationError */
export function parseRecord({ key, value }: KeyValue): MirrorRecord {
  try {
    const record = JSON.parse(utf8Text(value)) as MirrorRecord;
    if (record.format === 1 && /^[\da-f]+$/.test(record.lease)) return record;
  } catch {
    // Reported below.
  }
  throw new OperationError('failed', `${quote(key)} was edited, or written by a newer version: upgrade, or delete it`, {
    reason: 'mirrorRecordInvalid',
  });
}

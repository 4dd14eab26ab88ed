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

export const promotedKey = utf8Bytes('tsetcd-mirror/promoted');
export const recordKey = (prefix: Uint8Array): Uint8Array => Buffer.concat([utf8Bytes('tsetcd-mirror/copy/'), prefix]);

export interface MirrorRecord {
  readonly format: 1;
  /** The source's cluster id and prefix, in hexadecimal. */
  readonly cluster: string;
  readonly prefix: string;
  /** The last source revision that the copy was equal to; 0 if there is none. */
  readonly revision: number;
  /** The lease that the writing mirror renews while it runs, in hexadecimal. */
  readonly lease: string;
  /** Counts that mirror's transactions, so that no two records are equal. */
  readonly sequence: number;
  /** The source's marker lease, in hexadecimal. Version 0.2.0 writes neither this field nor the following ones. */
  readonly marker?: string | undefined;
  /** The copy has every write that the source had at this time, by the mirror's clock. */
  readonly timeMs?: number | undefined;
  /** Whether a comparison has written only a part of the differences. */
  readonly isPartial?: boolean;
}

/** @throws OperationError */
export function parseRecord({ key, value }: KeyValue): MirrorRecord {
  try {
    const record = JSON.parse(utf8Text(value)) as MirrorRecord;
    if (record.format === 1 && [record.lease, record.marker ?? '0'].every((id) => /^[\da-f]+$/.test(id))) return record;
  } catch {
    // Reported below.
  }
  throw new OperationError('failed', `${quote(key)} was edited, or written by a newer version: upgrade, or delete it`, {
    reason: 'mirrorRecordInvalid',
  });
}

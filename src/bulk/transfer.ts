/** Copies or moves keys from one prefix to another. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { type KeyConflict, type PlannedChange, modRevisionGuard } from './planned-change.ts';
import { diffKeyValues, type SortedKeyValues } from './key-value-diff.ts';

export interface CopyOrMoveOptions {
  /** Moves: writes the new key and deletes the old one in the same transaction. */
  readonly move: boolean;
  /** Overwrites keys that exist with a different value. */
  readonly overwrite: boolean;
}

const keyValueBytes = (kv: KeyValue): number => kv.key.length + kv.value.length;

/**
 * The changes that copy or move each key below `from` to `to`. A copy keeps the lease of its
 * original.
 */
export async function* planCopyOrMove(
  from: SortedKeyValues,
  to: SortedKeyValues,
  { move, overwrite }: CopyOrMoveOptions,
): AsyncGenerator<PlannedChange | KeyConflict, void> {
  for await (const d of diffKeyValues(to, from, { same: true })) {
    if (d?.new === undefined) continue;
    const { old, new: source } = d;
    const key = Buffer.concat([to.prefix, d.key]);
    // The target has the same value under another lease, and would be deleted with it. After a
    // move, nothing would be left.
    const goes = old !== undefined && old.lease !== 0n && old.lease !== source.lease;
    const isThere = d.change === 'same' && !goes;
    if (isThere && !move) continue;
    if (!overwrite && (d.change === 'changed' || (goes && move))) {
      yield { sign: '!', key, leased: d.change === 'same' };
      continue;
    }
    if (!overwrite && goes) continue;
    const put = { requestPut: { key, value: source.value, lease: source.lease } };
    const remove = { requestDeleteRange: { key: source.key } };
    yield {
      sign: move ? '>' : d.change === 'added' ? '+' : '~',
      key: move ? source.key : key,
      compare: [
        modRevisionGuard(key, old?.modRevision ?? 0),
        ...(move ? [modRevisionGuard(source.key, source.modRevision)] : []),
      ],
      operations: [...(isThere ? [] : [put]), ...(move ? [remove] : [])],
      bytes: keyValueBytes(source),
    };
  }
}

/** Copies or moves keys from one prefix to another. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { type KeyConflict, modRevisionGuard, planWrite, type ReversibleChange } from './planned-change.ts';
import { diffKeyValues, type SortedKeyValues } from './key-value-diff.ts';
import { type LockNote, skipsLockKey } from './lock-key.ts';

export interface CopyOrMoveOptions {
  /** Moves: writes the new key and deletes the old one in the same transaction. */
  readonly move: boolean;
  /** Overwrites keys that exist with a different value. */
  readonly overwrite: boolean;
  /** Called before a change is planned that attaches `key` to the lease of `source`: see `LeaseOwnerCheck`. */
  readonly onAttach?: ((source: KeyValue, key: Uint8Array) => Promise<void>) | undefined;
}

/**
 * The changes that copy or move each key below `from` to `to`. A copy keeps the lease of its
 * original. Locks are skipped: a copy would block another lock, and a move would admit a second holder.
 */
export async function* planCopyOrMove(
  from: SortedKeyValues,
  to: SortedKeyValues,
  { move, overwrite, onAttach }: CopyOrMoveOptions,
  report: (note: LockNote | 'leased') => void,
): AsyncGenerator<ReversibleChange | KeyConflict, void> {
  for await (const d of diffKeyValues(to, from, { same: true })) {
    if (d?.new === undefined) continue;
    const { old, new: source } = d;
    const key = Buffer.concat([to.prefix, d.key]);
    // Whether the target key would be deleted with a lease that the source does not have. Even with an equal value it
    // is then not a valid copy: after a move, the value would be lost when that lease expires.
    const goes = old !== undefined && old.lease !== 0n && old.lease !== source.lease;
    const isThere = d.change === 'same' && !goes;
    if (isThere && !move) continue;
    if (skipsLockKey([source, old], report)) continue;
    if (!overwrite && (d.change === 'changed' || (goes && move))) {
      yield { sign: '!', key, leased: d.change === 'same' };
      continue;
    }
    if (!overwrite && goes) continue;
    if (source.lease !== 0n && !isThere && old?.lease !== source.lease) await onAttach?.(source, key);
    if (move && source.lease !== 0n) report('leased');
    const copy = planWrite(key, old, { value: source.value, lease: source.lease });
    yield !move
      ? copy
      : {
          sign: '>',
          key: source.key,
          compare: [...copy.compare, modRevisionGuard(source.key, source.modRevision)],
          operations: [...(isThere ? [] : copy.operations), { requestDeleteRange: { key: source.key } }],
          before: isThere ? [source] : [old, source],
          bytes: copy.bytes,
        };
  }
}

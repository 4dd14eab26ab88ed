/** Reads the keys that `diff`, `copy` and `rollback` compare. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { Client } from '../../client/client.ts';
import { compareBytes } from '../../base/bytes.ts';
import { hasAnyPrefix, type KeySelection, omitExcepted } from '../../bulk/key-selection.ts';
import { BatchedKeyReader } from '../../bulk/txn-splitter.ts';
import type { SortedKeyValues } from '../../bulk/key-value-diff.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { prefixRange } from '../kv/key-range.ts';
import { readRangeInParts } from '../kv/range-parts.ts';

/** One side of the comparison: the keys with a prefix, at a revision, in a cluster. */
export interface DiffSide {
  readonly client: Client;
  readonly prefix: Uint8Array;
  /** The revision to read; 0 for the latest. */
  readonly revision: number;
  /** If true, `prefix` is a single key rather than a prefix. */
  readonly one?: boolean;
}

export const readDiffSideKeyValues = (inv: CommandInvocation, side: DiffSide): SortedKeyValues => ({
  prefix: side.prefix,
  pairs: scanKeyValues(inv, side),
});

/**
 * Yields the selected keys, and those of `keys` outside the selection, in order and at one revision.
 * @param selection  with sorted prefixes
 */
export async function* readOwnedKeyValues(
  inv: CommandInvocation,
  selection: KeySelection,
  { keys, revision }: { readonly keys: readonly Uint8Array[]; readonly revision: number },
): AsyncGenerator<KeyValue, undefined> {
  const { prefixes } = selection;
  const reader = new BatchedKeyReader(inv, revision);
  const others = (await reader.find(keys.filter((key) => !hasAnyPrefix(key, prefixes)))).filter(
    (kv) => kv !== undefined,
  );
  // Any lookup fixes the reader's revision.
  if (reader.revision === 0 && prefixes.length > 1) await reader.find(prefixes.slice(0, 1));
  for (const prefix of prefixes) {
    yield* others.splice(0, others.findLastIndex(({ key }) => compareBytes(key, prefix) < 0) + 1);
    yield* omitExcepted(
      scanKeyValues(inv, { client: await inv.client(), prefix, revision: reader.revision }),
      selection,
    );
  }
  yield* others;
}

async function* scanKeyValues(inv: CommandInvocation, side: DiffSide): AsyncGenerator<KeyValue, undefined> {
  const range = side.one === true ? { key: side.prefix } : prefixRange(side.prefix);
  const request = { ...range, revision: side.revision };
  for await (const { kvs } of readRangeInParts(
    { client: side.client, timeoutMs: inv.commandTimeoutMs, isScan: true },
    request,
  ))
    yield* kvs;
  return undefined;
}

/** Reads the keys that `diff`, `copy` and `rollback` compare. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { Client } from '../../client/client.ts';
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

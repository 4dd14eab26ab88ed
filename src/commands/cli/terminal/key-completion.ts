/** Best-effort key lookup for completion and hints: it gives up quickly and ignores errors. */
import { KV } from '../../../api/gen/methods.ts';
import { prefixEnd, utf8Text } from '../../../base/bytes.ts';
import { argumentToBytes } from '../../../base/text/quote.ts';
import type { CommandInvocation } from '../invocation.ts';
import { OperationError } from '../../../base/operation-error.ts';

/** Maximum number of keys that are offered. */
const keysMax = 100;

/** The first keys with a prefix; none if the server refuses or does not answer within `timeoutMs`. */
export async function fetchKeyCompletions(inv: CommandInvocation, prefix: string, timeoutMs = 1000): Promise<string[]> {
  const key = prefix === '' ? new Uint8Array(1) : argumentToBytes(prefix);
  const rangeEnd = prefix === '' ? key : prefixEnd(key);
  try {
    const { kvs } = await inv.call(
      KV.range,
      { key, rangeEnd, keysOnly: true, limit: keysMax, serializable: true },
      { timeoutMs },
    );
    // Skip keys with control characters, which the shell would print or insert into the command line.
    return kvs.map((kv) => utf8Text(kv.key)).filter((name) => !/\p{Cc}/u.test(name));
  } catch (error) {
    if (error instanceof OperationError) return [];
    throw error;
  }
}

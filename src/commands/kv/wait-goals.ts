/** What `wait` can wait for: the state of a key, or the number of keys in a range. */
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes } from '../../base/bytes.ts';
import { sleep } from '../../base/sleep.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import type { RpcCaller } from '../../bulk/txn-splitter.ts';
import type { Client } from '../../client/client.ts';
import { followKey, type FollowOptions, RangeFollower } from '../../client/range-follower.ts';
import { clientClock } from '../../client/timers.ts';
import { differsInLineEnd } from './conditions.ts';
import type { KeyRange } from './key-range.ts';

/** A member counts by walking the keys, so a busy range is counted at most this often, ms. */
const recountMs = 100;

export interface Observation {
  readonly isMet: boolean;
  /** What was there, such as `2 keys`, for the error after a timeout. */
  readonly found?: string;
}

export interface WaitGoal {
  /** Reads once, and fails in an outage. */
  check(caller: RpcCaller): Promise<Observation>;
  /** Yields the present state, and further ones after changes. Ends with the signal. */
  follow(client: Client, options: FollowOptions): AsyncGenerator<Observation, void>;
}

export function keyGoal(
  key: Uint8Array,
  { isDeleted, value }: { readonly isDeleted: boolean; readonly value: Uint8Array | undefined },
): WaitGoal {
  const observe = (kv: KeyValue | undefined): Observation => ({
    isMet: kv === undefined ? isDeleted : !isDeleted && (value === undefined || equalBytes(kv.value, value)),
    ...(kv && value && differsInLineEnd(kv.value, value) && { found: 'that value, except for a final newline' }),
  });
  return {
    check: async (caller) => observe((await caller.call(KV.range, { key })).kvs[0]),
    async *follow(client, options) {
      for await (const kv of followKey(client, { key }, { ...options, replays: true })) yield observe(kv);
    },
  };
}

export function countGoal(range: KeyRange, accepts: (count: number) => boolean): WaitGoal {
  const request = { ...range, countOnly: true };
  const observe = (count: number): Observation => ({ isMet: accepts(count), found: pluralizeCount(count, 'key') });
  return {
    check: async (caller) => observe((await caller.call(KV.range, request)).count),
    async *follow(client, options) {
      const { signal } = options;
      const read = async () => ({ ...(await client.call(KV.range, request, { signal })), rereadOn: [range] });
      for await (const step of new RangeFollower(client, { ...options, read })) {
        if ('state' in step) yield observe(step.state.count);
        await sleep(clientClock, recountMs, signal);
      }
    },
  };
}

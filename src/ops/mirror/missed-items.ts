/**
 * Finds taken queue items that a mirror cannot copy: those of workers of version 0.10.0 and earlier, which keep an item
 * of `app/jobs` under `__app/jobs/taken/`, and those that have no place beside the destination's prefix.
 */
import { markOptional } from '../../api/optional-call.ts';
import { bytesToLatin1, hasPrefix, utf8Bytes } from '../../base/bytes.ts';
import { quote } from '../../base/text/quote.ts';
import { Client } from '../../client/client.ts';
import { readPages } from '../../client/pages.ts';
import { RangeFollower, type RangeState } from '../../client/range-follower.ts';
import { isItemName } from '../../client/recipes/queue-names.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { rangeOfPrefix } from './compare.ts';
import type { MirrorSide, MirrorSides } from './side.ts';
import { locateTakenItems } from './taken-items.ts';

const slash = 0x2f;

/** The prefixes outside `prefix` under which its queues keep taken items. A namespace may end at any slash. */
export function listTakenItemPrefixes(prefix: Uint8Array): Uint8Array[] {
  return [...prefix.keys()]
    .filter((i) => i === 0 || prefix[i - 1] === slash)
    .map((i) => Buffer.concat([prefix.subarray(0, i), utf8Bytes('__'), prefix.subarray(i)]))
    .filter((outside) => !hasPrefix(outside, prefix));
}

export const describeTakenItem = (key: Uint8Array, { prefix }: MirrorSide): string =>
  `Warning: a fail-over would lose the queue items that workers have taken, such as ${quote(key)}, since they are outside the prefix ${quote(prefix)}. Use one mirror whose prefix covers both the queue and that key`;

function detectMissedItems(sides: MirrorSides): (key: Uint8Array) => boolean {
  const copied = locateTakenItems(sides)?.from;
  return (key) =>
    isItemName(/\/taken\/([\d/.]+)$/.exec(bytesToLatin1(key))?.[1] ?? '') && !(copied && hasPrefix(key, copied));
}

async function readTakenItem(
  client: Client,
  prefix: Uint8Array,
  isMissed: (key: Uint8Array) => boolean,
  call: CallOptions,
): Promise<RangeState & { readonly key?: Uint8Array }> {
  const watch = { ...rangeOfPrefix(prefix), only: 'put' } as const;
  let header: RangeState['header'];
  for await (const page of readPages(client, { ...rangeOfPrefix(prefix), keysOnly: true }, markOptional(call))) {
    header = page.header;
    const found = page.kvs.find(({ key }) => isMissed(key));
    if (found !== undefined) return { header, key: found.key };
  }
  return { header, watch };
}

/** Returns the key of an item that is taken now. Ignores errors, since the user need not be allowed to read those keys. */
export async function findTakenItem(sides: MirrorSides, call: CallOptions): Promise<Uint8Array | undefined> {
  const [{ source }, isMissed] = [sides, detectMissedItems(sides)];
  for (const prefix of listTakenItemPrefixes(source.prefix)) {
    const state = await readTakenItem(source.client, prefix, isMissed, call).catch(() => undefined);
    if (state?.key !== undefined) return state.key;
  }
  return undefined;
}

/** Like `findTakenItem`, but waits for one until the signal fires. It watches, since an item may be taken only briefly. */
export async function waitForTakenItem(sides: MirrorSides, call: CallOptions): Promise<Uint8Array | undefined> {
  const [{ source }, isMissed] = [sides, detectMissedItems(sides)];
  const follow = async (prefix: Uint8Array): Promise<Uint8Array> => {
    // A second client has its own watch stream, so that this watch cannot disturb the mirror's.
    const client = new Client(source.client.connection);
    const read = (): ReturnType<typeof readTakenItem> => readTakenItem(client, prefix, isMissed, call);
    const options = { operation: 'make-mirror', retries: 'outages', signal: call.signal, read } as const;
    for await (const step of new RangeFollower(client, options)) {
      const key = 'state' in step ? step.state.key : step.batch.events.find(({ kv }) => isMissed(kv.key))?.kv.key;
      if (key !== undefined) return key;
    }
    throw new Error('the mirror has stopped');
  };
  return Promise.any(listTakenItemPrefixes(source.prefix).map(follow)).catch(() => undefined);
}

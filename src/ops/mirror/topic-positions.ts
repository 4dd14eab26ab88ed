/** Finds the positions of topic subscribers among a cluster's keys; `client/recipes/topic-position.ts` describes them. */
import { markOptional } from '../../api/optional-call.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { bytesToLatin1, copyMessage, utf8Text } from '../../base/bytes.ts';
import { quote } from '../../base/text/quote.ts';
import { BatchedKeyReader, findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { readPages } from '../../client/pages.ts';
import { parseSubscription } from '../../client/recipes/topic-position.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { type KeyPair, rangeOfPrefix } from './compare.ts';
import type { MirrorKeys } from './record.ts';
import { type MirrorSide, SideError } from './side.ts';

/** Pages hold no values, so they can be long. */
const pageLimits = { pageBytes: 512 * 1024, pageKeysMax: 16_000 };

/** The position from which a subscriber receives all stored messages. */
export const resetPosition = '0';

/** The keys that could be the subscription of a position. A topic's name and a subscriber's may contain any text. */
function listSubscriptionKeys(position: Uint8Array): Uint8Array[] {
  const name = bytesToLatin1(position);
  return [...name.matchAll(/\/positions(?=\/.)/gs)].map(({ index, 0: part }) =>
    Buffer.from(`${name.slice(0, index)}/subscriptions${name.slice(index + part.length)}`, 'latin1'),
  );
}

/** Returns the positions under a prefix that have a valid subscription beside them, without their values. */
export async function findPositions(
  { client, prefix }: MirrorSide,
  isWanted: (modRevision: number) => boolean,
  call: CallOptions,
): Promise<KeyValue[]> {
  const reader = new BatchedKeyReader({
    call: (method, request) => client.call(method, request, call),
    commandTimeoutMs: call.timeoutMs ?? 0,
  });
  const positions = new Map<string, KeyValue>();
  for await (const { kvs } of readPages(client, { ...rangeOfPrefix(prefix), keysOnly: true }, call, pageLimits)) {
    const candidates = kvs
      .filter(({ modRevision }) => isWanted(modRevision))
      .flatMap((position) => listSubscriptionKeys(position.key).map((key) => ({ position, key })));
    const subscriptions = await reader.find(candidates.map(({ key }) => key));
    for (const [i, { position }] of candidates.entries())
      if (parseSubscription(subscriptions[i]) !== undefined)
        positions.set(bytesToLatin1(position.key), copyMessage(position));
  }
  return [...positions.values()];
}

/**
 * Returns a test for the positions that an undone promotion has reset. They differ from the source's, but no client
 * wrote them.
 * @throws SideError
 */
export async function detectResetPositions(
  destination: MirrorSide,
  { stored, demotedAt }: MirrorKeys,
  call: CallOptions,
): Promise<(pair: KeyPair) => boolean> {
  if (stored === undefined || demotedAt < stored.modRevision) return () => false;
  const isWanted = (modRevision: number): boolean => modRevision > stored.modRevision && modRevision < demotedAt;
  const positions = await findPositions(destination, isWanted, markOptional(call)).catch((error: unknown) => {
    // A subscription may lie outside the prefix.
    if (findEtcdErrorName(error) === 'permissionDenied') return [];
    throw new SideError(destination, `read the prefix ${quote(destination.prefix)}`, error);
  });
  const keys = new Set(positions.map(({ key }) => bytesToLatin1(key)));
  return ({ key, copy }) =>
    copy !== undefined && keys.has(bytesToLatin1(key)) && utf8Text(copy.value) === resetPosition;
}

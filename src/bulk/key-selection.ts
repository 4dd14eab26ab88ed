/** The keys that a deployment owns: several prefixes, without those of other owners inside them. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { equalBytes, hasPrefix } from '../base/bytes.ts';
import { isSkippedMirrorKey, mirrorKeysPrefix } from './mirror-keys.ts';

export interface KeySelection {
  /** None begins with another. */
  readonly prefixes: readonly Uint8Array[];
  /** None begins with another, and each is an `isValidExclusion`. */
  readonly except: readonly Uint8Array[];
  /** The prefixes are whole keys, which may begin with each other. */
  readonly one?: boolean;
}

export const hasAnyPrefix = (key: Uint8Array, prefixes: readonly Uint8Array[]): boolean =>
  prefixes.some((prefix) => hasPrefix(key, prefix));

/** Keeps the first of equal keys. */
export const removeRepeated = (keys: readonly Uint8Array[]): Uint8Array[] =>
  keys.filter((key, i) => keys.findIndex((other) => equalBytes(other, key)) === i);

/** Drops each prefix that another one covers, and keeps the order of the rest. */
export const removeOverlaps = (prefixes: readonly Uint8Array[]): Uint8Array[] =>
  removeRepeated(prefixes).filter(
    (prefix) => !prefixes.some((other) => other.length < prefix.length && hasPrefix(prefix, other)),
  );

/** Whether an exclusion lies inside one of the prefixes, and contains none of them. */
export const isValidExclusion = (exclusion: Uint8Array, prefixes: readonly Uint8Array[]): boolean =>
  hasAnyPrefix(exclusion, prefixes) && !prefixes.some((prefix) => hasPrefix(prefix, exclusion));

/** The prefix that names a mirror's keys, if any, for `findSkipReason`. */
export const findMirrorPrefix = (prefixes: readonly Uint8Array[]): Uint8Array | undefined =>
  prefixes.find((prefix) => !isSkippedMirrorKey(mirrorKeysPrefix, prefix));

export async function* omitExcepted(
  pairs: AsyncIterable<KeyValue> | Iterable<KeyValue>,
  { except }: KeySelection,
): AsyncGenerator<KeyValue, undefined> {
  for await (const kv of pairs) if (!hasAnyPrefix(kv.key, except)) yield kv;
}

/** Recognizes the keys of a queue by their names. */
import { bytesToLatin1 } from '../../base/bytes.ts';

/** The names of items, as Go's recipes write them and `nextName` extends them. Other keys belong to somebody else. */
export const itemNames = { MOD: /^\d+(\.0+)?$/, KEY: /^\d{5}\/\d{16}(\.0+)?$/ } as const;

/** Whether a queue of either kind would take a key with this name. */
export const isItemName = (name: string): boolean => itemNames.MOD.test(name) || itemNames.KEY.test(name);

/** The length of a time in nanoseconds. The names in a priority queue are longer. */
const enqueuedLengthMin = 19;

/** Whether an item's name shows that its prefix is a queue. A short number, as in `users/7`, does not. */
export const isEnqueuedName = (name: string): boolean => name.length >= enqueuedLengthMin && isItemName(name);

/** Whether a key looks like an item of any queue, waiting or taken. */
export function isEnqueuedItem(key: Uint8Array): boolean {
  const parts = bytesToLatin1(key).split('/');
  return [1, 2].some((count) => parts.length > count && isEnqueuedName(parts.slice(-count).join('/')));
}

/** The two places of `locateClaims`, and the name behind them. */
const takenKey = /(?:(?:^|\/)__[^/]*\/+|^__.+\/)taken\/([\d/.]+)$/s;

/** Whether a key is an item that a worker has taken from any queue. */
export const isTakenItem = (key: Uint8Array): boolean => isItemName(takenKey.exec(bytesToLatin1(key))?.[1] ?? '');

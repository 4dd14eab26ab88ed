/** The limit of holders that a lock's key records in its name. */

/** The end of a `Semaphore`'s key: 16 random digits, and its limit. */
export const permitKey = /\/permit-[0-9a-f]{16}([0-9a-f]*)\/[0-9a-f]+$/;

/** How many holders the owner of a key allows: 1 unless it is a permit. A permit that names no limit imposes none. */
export function parseHolderLimit(key: string): number {
  const digits = permitKey.exec(key)?.[1] ?? '1';
  return digits === '' ? Infinity : parseInt(digits, 16);
}

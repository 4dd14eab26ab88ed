/** The limit of holders that a lock's key records in its name. */

/** The end of a `Semaphore`'s key: 16 random digits, and since version 0.3.1 its limit. */
export const permitKey = /\/permit-[0-9a-f]{16}([0-9a-f]*)\/[0-9a-f]+$/;

/** How many holders the owner of a key allows: 1 unless it is a permit, and undefined for a permit without a limit. */
export function parseHolderLimit(key: string): number | undefined {
  const digits = permitKey.exec(key)?.[1] ?? '1';
  return digits === '' ? undefined : parseInt(digits, 16);
}

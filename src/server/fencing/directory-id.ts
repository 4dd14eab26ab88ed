/**
 * The ID of a data directory, which its member publishes with its URLs. After a restore or a second bootstrap, a member
 * keeps its member ID but has a new directory, so the others can tell its former one from it.
 */
import type { Random } from '../../base/random.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { Markers } from './markers.ts';

/**
 * Returns the directory's ID, and keeps it in a marker file. The store comes first, since `snap` and `wal` may have been
 * copied without their marker, or beside another. The marker covers a store in which an older program has dropped the ID.
 * @param listed  the ID with which this member's own store lists it
 * @returns undefined if a new ID could not be stored, since the next start would then have another
 */
export function ensureDirectoryId(
  markers: Pick<Markers, 'read' | 'tryWrite'>,
  listed: string | undefined,
  random: Pick<Random, 'u64'>,
): string | undefined {
  const readMarker = (): string | undefined => [...markers.read('directory-id').keys()].map(formatIdAsHex)[0];
  const stored = /^[\da-f]{1,16}$/.test(listed ?? '') ? listed : undefined;
  const marked = readMarker();
  if (marked !== undefined && (stored ?? marked) === marked) return marked;
  markers.tryWrite('directory-id', new Set([stored === undefined ? random.u64() : BigInt(`0x${stored}`)]));
  return stored ?? readMarker();
}

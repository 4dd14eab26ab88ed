/** Divides the process's file descriptors between clients and the store. Their number is 0 when unknown. */
import { openSegmentsMin } from '../../store/revlog/segment-readers.ts';
import { defaultWireLimits } from '../../wire/limits.ts';

/** File descriptors reserved for the log, the store and peers, as in etcd. */
const reservedDescriptors = 150;
/** Enough for a store of 256 GiB. */
const openSegmentsMax = 4096;
/** The store takes this share of the descriptors that are left over. */
const storeShare = 1 / 8;

/** The number of client connections for which there are enough file descriptors. */
export function connectionsFor(descriptors: number): number {
  const { connectionsMax } = defaultWireLimits;
  if (descriptors <= 0) return connectionsMax;
  const free = descriptors > 2 * reservedDescriptors ? descriptors - reservedDescriptors : descriptors >> 1;
  return Math.max(1, Math.min(connectionsMax, free));
}

/** Whether clients and peers can each have their full number of connections, beside all open segments. */
export function isPlenty(descriptors: number): boolean {
  return descriptors <= 0 || descriptors >= 2 * defaultWireLimits.connectionsMax + openSegmentsMax + reservedDescriptors;
}

/** The number of segments that may be open. Reading a row from another one takes twice as long. */
export function openSegmentsFor(descriptors: number): number {
  const left = Math.max(0, descriptors - reservedDescriptors - connectionsFor(descriptors));
  return Math.min(openSegmentsMax, openSegmentsMin + Math.floor(left * storeShare));
}

/** Divides the process's file descriptors between clients and the store. A descriptor count of 0 means unknown. */
import { openSegmentsMin } from '../../store/revlog/segment-readers.ts';
import { defaultWireLimits } from '../../wire/server/limits.ts';

/**
 * File descriptors that clients may not use. They are reserved for Node itself (about 35), the log, `openSegmentsMin`
 * segment files of the store, and connections to and from six peers.
 */
const reservedDescriptors = 300;
/**
 * Settings for a process that may open fewer than `descriptors` files. It reserves only as many descriptors as etcd
 * does (`reserved`), and keeps fewer of the store's segment files open (`openSegments`).
 */
const lowFdLimit = { descriptors: 2048, reserved: 150, openSegments: 16 };
/** Maximum number of open segment files: enough for a store of 256 GiB. */
const openSegmentsMax = 4096;
/** The fraction of the descriptors left over after clients and the reserve that the store may use. */
const storeShare = 1 / 8;

/**
 * Connections that a peer port accepts even when clients have exhausted the limit: about ten per peer in a cluster of
 * seven.
 */
export const reservedPeerConnections = 64;

/** Descriptors for the ports, threads, log and segments of each further member that a process embeds. */
export const fdsPerExtraMember = 64;

const isLowFdLimit = (descriptors: number): boolean => descriptors > 0 && descriptors < lowFdLimit.descriptors;

/** The number of client connections for which there are enough file descriptors. */
export function clientConnectionLimit(descriptors: number): number {
  const { connectionsMax } = defaultWireLimits;
  if (descriptors <= 0) return connectionsMax;
  const reserved = isLowFdLimit(descriptors) ? lowFdLimit.reserved : reservedDescriptors;
  const free = descriptors > 2 * reserved ? descriptors - reserved : descriptors >> 1;
  return Math.max(1, Math.min(connectionsMax, free));
}

/**
 * The client connection limit for a member with this many peer ports. `reservedDescriptors` covers the reserved
 * connections of one peer port; those of additional ports are subtracted from the client limit.
 */
export function clientLimitWithPeerPorts(peerPorts: number, descriptors: number): number {
  const all = clientConnectionLimit(descriptors);
  return hasAmpleFileDescriptors(descriptors)
    ? all
    : all - Math.min(all >> 1, Math.max(0, peerPorts - 1) * reservedPeerConnections);
}

/** Whether clients and peers can each have their full number of connections, in addition to all open segments. */
export function hasAmpleFileDescriptors(descriptors: number): boolean {
  return (
    descriptors <= 0 || descriptors >= 2 * defaultWireLimits.connectionsMax + openSegmentsMax + reservedDescriptors
  );
}

/** The maximum number of open segments. Reading a row from a closed segment takes twice as long. */
export function openSegmentLimit(descriptors: number): number {
  if (isLowFdLimit(descriptors)) return lowFdLimit.openSegments;
  const left = Math.max(0, descriptors - reservedDescriptors - clientConnectionLimit(descriptors));
  return Math.min(openSegmentsMax, openSegmentsMin + Math.floor(left * storeShare));
}

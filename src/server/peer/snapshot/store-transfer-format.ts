/**
 * The format in which a member sends the files of its store to another one. Only tsetcd's members
 * have the path `/members/store`; an etcd, or an older release, answers 404 and gets a bbolt file.
 *
 * GET: a leader asks what the member can read and what it has of an interrupted transfer
 * (`PeerStoreInventory`). POST: the store. All lengths are big-endian:
 *
 *   u64 length, raftpb.Message     MsgSnap, as in front of a bbolt file
 *   u32 length, JSON               `StoreTransferHeader`
 *   for each file that is sent:
 *     u32 length, JSON             `StoreFileHeader`
 *     the file;  u32               its checksum (`file-checksum.ts`)
 *   u32 0
 *
 * A refused request gets an error status. Otherwise, the status is 200 once everything has arrived.
 * The body contains an empty line from time to time while the index is built, and the outcome in
 * its last line.
 */
import type { FileSizeAndCrc } from '../../../store/backend.ts';

export const storeTransferUrlPath = '/members/store';
/** The last line of the response when the store can be used. */
export const storeAcceptedLine = 'taken';
/** Maximum size of one JSON part of a transfer, in bytes: enough to list a hundred thousand file names. */
export const storeTransferJsonBytesMax = 8 * 1024 * 1024;

/** The response to `GET /members/store`: the formats that a member reads, and the files that it already has. */
export interface PeerStoreInventory {
  /** The newest format of segments that the member reads. */
  readonly format: number;
  /** The newest index layout that the member can read; 0 if it builds its own index. */
  readonly index: number;
  /** Whether the member is busy building the index of a received store. */
  readonly isBusy: boolean;
  readonly files: Readonly<Record<string, FileSizeAndCrc>>;
}

export interface StoreTransferHeader {
  /** Approximate number of bytes that follow, within some kilobytes per file. */
  readonly bytes: number;
  /** Names of the files that the receiver must keep from an earlier transfer, since they are not sent again. */
  readonly kept: readonly string[];
}

export interface StoreFileHeader {
  readonly name: string;
  readonly bytes: number;
}

/** Encodes a value as length-prefixed JSON. */
export function lengthPrefixedJson(value: StoreTransferHeader | StoreFileHeader): Buffer {
  const text = Buffer.from(JSON.stringify(value), 'utf8');
  return Buffer.concat([uint32Buffer(text.length), text]);
}

export function uint32Buffer(n: number): Buffer {
  const b = Buffer.alloc(4);
  b.writeUInt32BE(n);
  return b;
}

/** Undefined if the text is not a valid `PeerStoreInventory`. */
export function parsePeerStoreInventory(text: string): PeerStoreInventory | undefined {
  const o = parseJsonObject(text);
  if (o === undefined || typeof o['format'] !== 'number' || typeof o['files'] !== 'object' || o['files'] === null)
    return undefined;
  const files: Record<string, FileSizeAndCrc> = {};
  for (const [name, sum] of Object.entries(o['files'] as Record<string, Partial<FileSizeAndCrc> | null>))
    if (typeof sum?.bytes === 'number' && typeof sum.crc === 'number') files[name] = { bytes: sum.bytes, crc: sum.crc };
  const index = typeof o['index'] === 'number' ? o['index'] : 0;
  return { format: o['format'], index, isBusy: o['isBusy'] === true, files };
}

/** Undefined if the text is not a valid `StoreTransferHeader`. */
export function parseStoreTransferHeader(text: string): StoreTransferHeader | undefined {
  const o = parseJsonObject(text);
  const kept: unknown = o?.['kept'];
  if (o === undefined || !isSize(o['bytes']) || !Array.isArray(kept) || !kept.every((name) => typeof name === 'string'))
    return undefined;
  return { bytes: o['bytes'], kept };
}

/** Undefined if the text is not a valid `StoreFileHeader`. */
export function parseStoreFileHeader(text: string): StoreFileHeader | undefined {
  const o = parseJsonObject(text);
  return o !== undefined && typeof o['name'] === 'string' && isSize(o['bytes'])
    ? { name: o['name'], bytes: o['bytes'] }
    : undefined;
}

function isSize(n: unknown): n is number {
  return Number.isSafeInteger(n) && (n as number) >= 0;
}

function parseJsonObject(text: string): Record<string, unknown> | undefined {
  try {
    const o = JSON.parse(text) as unknown;
    return typeof o === 'object' && o !== null ? (o as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

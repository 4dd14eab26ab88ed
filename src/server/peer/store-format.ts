/**
 * The format in which a member sends the files of its store to another one. Only tsetcd's members
 * have the path `/members/store`; an etcd, or an older release, answers 404 and gets a bbolt file.
 *
 * GET: a leader asks what the member can read and what it has of an interrupted transfer
 * (`HeldFiles`). POST: the store. All lengths are big-endian:
 *
 *   u64 length, raftpb.Message     MsgSnap, as in front of a bbolt file
 *   u32 length, JSON               `Announcement`
 *   for each file that is sent:
 *     u32 length, JSON             `FileHead`
 *     the file;  u32               its checksum (`file-checksum.ts`)
 *   u32 0
 *
 * A refused request gets an error status. Otherwise, the status is 200 once everything has arrived.
 * The body contains an empty line from time to time while the index is built, and the outcome in
 * its last line.
 */
import type { FileSum } from '../../store/backend.ts';

export const storePath = '/members/store';
/** The last line of the answer when the store can be used. */
export const storeTaken = 'taken';
/** Longest JSON text, in bytes: the names of a hundred thousand files. */
export const jsonBytesMax = 8 * 1024 * 1024;

/** The answer to GET. */
export interface HeldFiles {
  /** The newest format of segments that the member reads. */
  readonly format: number;
  /** The newest layout of the index that the member reads; 0: it builds its own. */
  readonly index: number;
  /** It builds the index of a store that it has received. */
  readonly isBusy: boolean;
  readonly files: Readonly<Record<string, FileSum>>;
}

export interface Announcement {
  /** Approximate number of bytes that follow, within some kilobytes per file. */
  readonly bytes: number;
  /** Files of an earlier transfer that belong to this store as well. */
  readonly kept: readonly string[];
}

export interface FileHead {
  readonly name: string;
  readonly bytes: number;
}

/** A text with its length in front. */
export function framedJson(value: Announcement | FileHead): Buffer {
  const text = Buffer.from(JSON.stringify(value), 'utf8');
  return Buffer.concat([u32(text.length), text]);
}

export function u32(n: number): Buffer {
  const b = Buffer.alloc(4);
  b.writeUInt32BE(n);
  return b;
}

/** Undefined when the text is no valid `HeldFiles`. */
export function parseHeld(text: string): HeldFiles | undefined {
  const o = objectOf(text);
  if (o === undefined || typeof o['format'] !== 'number' || typeof o['files'] !== 'object' || o['files'] === null) return undefined;
  const files: Record<string, FileSum> = {};
  for (const [name, sum] of Object.entries(o['files'] as Record<string, Partial<FileSum> | null>))
    if (typeof sum?.bytes === 'number' && typeof sum.crc === 'number') files[name] = { bytes: sum.bytes, crc: sum.crc };
  const index = typeof o['index'] === 'number' ? o['index'] : 0;
  return { format: o['format'], index, isBusy: o['isBusy'] === true, files };
}

/** Undefined when the text is no valid `Announcement`. */
export function parseAnnouncement(text: string): Announcement | undefined {
  const o = objectOf(text);
  const kept: unknown = o?.['kept'];
  if (o === undefined || !isSize(o['bytes']) || !Array.isArray(kept) || !kept.every((name) => typeof name === 'string')) return undefined;
  return { bytes: o['bytes'], kept };
}

/** Undefined when the text is no valid `FileHead`. */
export function parseFileHead(text: string): FileHead | undefined {
  const o = objectOf(text);
  return o !== undefined && typeof o['name'] === 'string' && isSize(o['bytes']) ? { name: o['name'], bytes: o['bytes'] } : undefined;
}

function isSize(n: unknown): n is number {
  return Number.isSafeInteger(n) && (n as number) >= 0;
}

function objectOf(text: string): Record<string, unknown> | undefined {
  try {
    const o = JSON.parse(text) as unknown;
    return typeof o === 'object' && o !== null ? (o as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

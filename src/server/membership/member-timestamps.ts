/** Ids of members, each with a time: kept as a short note in a member's directory, and sent in a header. */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { replaceFile } from '../../base/replace-file.ts';
import type { MemberId } from '../../raft/types.ts';
import { readFileHeadText } from '../../store/files.ts';
import { formatIdAsHex } from './ids.ts';

/** Times in seconds since 1970 in a note, in seconds before now in a header. */
export type MemberTimestamps = ReadonlyMap<MemberId, number>;

/** Longest note that is read, in bytes: room for some hundred members. */
const fileBytesMax = 16_384;

/** Returns nothing if there is no such note, or if it cannot be read: the member must start all the same. */
export function readMemberTimestamps(disk: Disk, path: string, log: Pick<Log, 'warn'>): Map<MemberId, number> {
  try {
    return new Map(
      disk.stat(path) === undefined ? [] : parseLines(readFileHeadText(disk, path, fileBytesMax).split('\n')),
    );
  } catch (error) {
    log.warn('failed to read a note about other members; going on without it', { path, error: String(error) });
    return new Map();
  }
}

interface TimestampsFile {
  readonly title: string;
  readonly ids: MemberTimestamps;
}

/** Writes a note that outlives a power failure; the caller waits for the disk. @throws DiskError */
export function writeMemberTimestamps(disk: Disk, path: string, { title, ids }: TimestampsFile): void {
  replaceFile(disk, path, utf8Bytes([title, ...formatLines(ids), ''].join('\n')));
}

/** Length of a note that is written in place, in bytes: room for some thirty members. */
const reservedBytes = 1024;

/**
 * Writes a note in place, and fills its room with empty lines. So it can still be written when the disk
 * is full. Does not wait for the disk. @throws DiskError
 */
export function overwriteMemberTimestamps(disk: Disk, path: string, { title, ids }: TimestampsFile): void {
  const file = disk.open(path, { write: true, create: true });
  try {
    const text = [title, ...formatLines(ids), ''].join('\n');
    file.write(utf8Bytes(text.padEnd(Math.max(reservedBytes, file.size()), '\n')), 0);
  } finally {
    file.close();
  }
}

/** A time in the future shows that this clock is or was wrong; nothing is known then. */
export function timestampsToAgeSeconds(nowMs: number, ids: MemberTimestamps): MemberTimestamps {
  const agos = [...ids].map(([id, seconds]) => [id, Math.floor(nowMs / 1000) - seconds] as const);
  return new Map(agos.filter(([, ago]) => ago >= 0));
}

export const formatMemberAgesHeader = (ids: MemberTimestamps): string => formatLines(ids).join(',');

export const parseMemberAgesHeader = (header: unknown): MemberTimestamps =>
  new Map(typeof header === 'string' ? parseLines(header.split(',')) : []);

const formatLines = (ids: MemberTimestamps): string[] =>
  [...ids].map(([id, seconds]) => `${formatIdAsHex(id)} ${seconds}`);

function parseLines(lines: readonly string[]): [MemberId, number][] {
  const found = lines.map((line) => /^([0-9a-f]{1,16}) (\d{1,12})$/.exec(line));
  return found.flatMap((m) => (m === null ? [] : [[BigInt(`0x${m[1]}`), Number(m[2])]]));
}

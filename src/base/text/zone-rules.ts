/** Reads the two formats in which systems describe a time zone: a POSIX `TZ` string, and a TZif file (RFC 8536). */
import { asBuffer } from '../bytes.ts';
import type { TimeZone } from './time-zone.ts';

const hourMs = 3_600_000;
const dayMs = 86_400_000;

const name = String.raw`(?:[A-Za-z]{3,}|<[A-Za-z\d+-]{3,}>)`;
const time = String.raw`([+-]?\d{1,3}(?::\d\d?){0,2})`;
const change = String.raw`,(J?\d{1,3}|M(?:0?[1-9]|1[0-2])\.[1-5]\.[0-6])(?:/${time})?`;
const posixZone = new RegExp(`^${name}${time}(?:${name}${time}?${change}${change})?$`);

/**
 * Parses a string such as `CST-8` or `CET-1CEST,M3.5.0,M10.5.0/3`. Returns undefined if it is invalid, or has daylight
 * saving time without dates, which each C library chooses differently.
 */
export function parsePosixZone(text: string): TimeZone | undefined {
  const [, standard, summer, startDay, startTime = '2', endDay, endTime = '2'] = posixZone.exec(text) ?? [];
  if (standard === undefined) return undefined;
  // POSIX counts hours west of Greenwich.
  const standardMs = 0 - parseHours(standard);
  if (Math.abs(standardMs) > dayMs) return undefined;
  if (startDay === undefined || endDay === undefined) return () => standardMs;
  const summerMs = summer === undefined ? standardMs + hourMs : 0 - parseHours(summer);
  return (epochMs) => {
    const year = new Date(epochMs + standardMs).getUTCFullYear();
    const startMs = findDay(startDay, year) + parseHours(startTime) - standardMs;
    const endMs = findDay(endDay, year) + parseHours(endTime) - summerMs;
    const isSummer = startMs <= endMs ? epochMs >= startMs && epochMs < endMs : epochMs >= startMs || epochMs < endMs;
    return isSummer ? summerMs : standardMs;
  };
}

/** Converts `[+-]h[:m[:s]]` to ms. */
function parseHours(text: string): number {
  const [hours = 0, minutes = 0, seconds = 0] = text.split(':').map(Number);
  return (text.startsWith('-') ? -1000 : 1000) * ((Math.abs(hours) * 60 + minutes) * 60 + seconds);
}

/** The midnight, read as UTC, of `Mmonth.week.weekday`, of `Jn` (from 1, without leap days), or of `n` (from 0). */
function findDay(rule: string, year: number): number {
  const [first = 0, week = 0, weekday = 0] = rule.replace(/^[JM]/, '').split('.').map(Number);
  if (rule.startsWith('J')) return first < 60 ? Date.UTC(year, 0, first) : Date.UTC(year, 2, first - 59);
  if (!rule.startsWith('M')) return Date.UTC(year, 0, first + 1);
  const monthMs = Date.UTC(year, first - 1);
  const ms = monthMs + (((weekday - new Date(monthMs).getUTCDay() + 7) % 7) + 7 * (week - 1)) * dayMs;
  // Week 5 is the last one, which may be the fourth.
  return ms < Date.UTC(year, first) ? ms : ms - 7 * dayMs;
}

/** Returns undefined if the bytes are not a complete TZif file. */
export function parseZoneFile(bytes: Uint8Array): TimeZone | undefined {
  const file = asBuffer(bytes);
  if (file.toString('latin1', 0, 4) !== 'TZif') return undefined;
  try {
    // Since version 2, the data is repeated with 64-bit times, and followed by a POSIX string for later years.
    const old = readBlock(file, 4);
    const { initialMs, transitions, leaps, rest } = file[4] === 0 ? old : readBlock(old.rest, 8);
    const later = parsePosixZone(rest.toString('latin1').trim());
    return (epochMs) => {
      const isPast = ({ atMs }: Transition): boolean => atMs <= epochMs;
      const last = transitions.findLast(isPast);
      const offsetMs = (last === transitions.at(-1) ? later?.(epochMs) : undefined) ?? last?.offsetMs ?? initialMs;
      return offsetMs - (leaps.findLast(isPast)?.offsetMs ?? 0);
    };
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

interface Transition {
  readonly atMs: number;
  readonly offsetMs: number;
}

interface ZoneBlock {
  readonly initialMs: number;
  readonly transitions: readonly Transition[];
  readonly leaps: readonly Transition[];
  readonly rest: Buffer;
}

/**
 * A block has a header of 44 bytes that ends in six counts. Then follow the transitions' times, a type index for each,
 * the types (6 bytes, starting with the offset), their names, the leap seconds, and two lists of flags.
 * @throws RangeError if it is truncated
 */
function readBlock(block: Buffer, timeBytes: 4 | 8): ZoneBlock {
  const [utcFlags = 0, standardFlags = 0, leaps = 0, times = 0, types = 0, nameBytes = 0] = Array.from(
    { length: 6 },
    (_, i) => block.readUInt32BE(20 + 4 * i),
  );
  const timesAt = 44;
  const indexesAt = timesAt + times * timeBytes;
  const typesAt = indexesAt + times;
  const leapsAt = typesAt + 6 * types + nameBytes;
  const leapBytes = timeBytes + 4;
  const end = leapsAt + leaps * leapBytes + standardFlags + utcFlags;
  if (end > block.length) throw new RangeError('the zone file is truncated');
  const read = (timeAt: number, offsetAt: number): Transition => ({
    atMs: 1000 * (timeBytes === 4 ? block.readInt32BE(timeAt) : Number(block.readBigInt64BE(timeAt))),
    offsetMs: 1000 * block.readInt32BE(offsetAt),
  });
  return {
    initialMs: 1000 * block.readInt32BE(typesAt),
    transitions: Array.from({ length: times }, (_, i) =>
      read(timesAt + i * timeBytes, typesAt + 6 * block.readUInt8(indexesAt + i)),
    ),
    leaps: Array.from({ length: leaps }, (_, i) => read(leapsAt + i * leapBytes, leapsAt + i * leapBytes + timeBytes)),
    rest: block.subarray(end),
  };
}

/**
 * Finds the local time zone as the C library does, and so as `date` does. The runtimes only guess a zone's name, which
 * is wrong if a file is mounted on /etc/localtime, or if `TZ` has a POSIX string.
 */
import { readFileSync } from 'node:fs';
import { namedZone, runtimeTimeZone, type TimeZone } from '../../base/text/time-zone.ts';
import { parsePosixZone, parseZoneFile } from '../../base/text/zone-rules.ts';

export interface LocalZone {
  /** Absent if the zone cannot be determined. */
  readonly zone?: TimeZone;
  /** Why the zone is unknown or doubtful. */
  readonly problem?: string;
}

const systemZoneFile = '/etc/localtime';
const zoneDirectories = ['/usr/share/zoneinfo', '/etc/zoneinfo'];
/** Excludes what only the runtimes accept: offsets, lower case, and abbreviations such as `JST`. */
const zoneFileName = /^(?:[CEMW]ET|[EHM]ST|PRC|RO[CK]|(?![A-Z]{3}$)[A-Z][^/]*(?:\/[A-Z][^/]*)*)$/;
const posixRuleStart = /^(?:[A-Za-z]{3,}|<.*>)[+-]?\d/;
const utc: LocalZone = { zone: () => 0 };

/** @param read  returns undefined if a file cannot be read */
export function findLocalZone(
  env: NodeJS.ProcessEnv = process.env,
  read: (path: string) => Uint8Array | undefined = tryReadFile,
): LocalZone {
  if (process.platform === 'win32') return { zone: runtimeTimeZone };
  const name = env['TZ']?.replace(/^:/, '') ?? systemZoneFile;
  if (name === '') return utc;
  const directories = env['TZDIR'] ? [env['TZDIR']] : zoneDirectories;
  for (const path of name.startsWith('/') ? [name] : directories.map((directory) => `${directory}/${name}`)) {
    const bytes = read(path);
    if (bytes === undefined || bytes.length === 0) continue;
    const zone = parseZoneFile(bytes);
    return zone === undefined ? { problem: `${path} is not a valid time zone file` } : { zone };
  }
  if (name === systemZoneFile || /^(Etc\/)?(UTC|UCT|GMT|Universal|Zulu)$/i.test(name)) return utc;
  const posix = parsePosixZone(name);
  if (posix !== undefined) return { zone: posix };
  // In a container without zone files, the runtime's own data still has the zone that the user asked for.
  const zone = zoneFileName.test(name) ? namedZone(name) : undefined;
  if (zone !== undefined)
    return {
      zone,
      problem: `the time is read in the zone TZ=${name}, but this system has no file for it, so \`date\` may show UTC`,
    };
  // C libraries differ on an incomplete rule, and use UTC for any other unknown value.
  return posixRuleStart.test(name)
    ? { problem: `TZ=${name} is neither a known time zone nor a complete POSIX rule` }
    : { ...utc, problem: `TZ=${name} is not a known time zone, so the time is read as UTC` };
}

function tryReadFile(path: string): Uint8Array | undefined {
  try {
    return readFileSync(path);
  } catch {
    return undefined;
  }
}

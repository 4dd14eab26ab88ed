/**
 * Finds the local time zone as the C library does, and so as `date` does. The runtimes only guess a zone's name, which
 * is wrong if a file is mounted on /etc/localtime, or if `TZ` has a POSIX string.
 */
import { readFileSync } from 'node:fs';
import { runtimeTimeZone, type TimeZone } from '../../base/text/time-zone.ts';
import { parsePosixZone, parseZoneFile } from '../../base/text/zone-rules.ts';

/** The zone, or why it cannot be determined. */
export type LocalZone =
  | { readonly zone: TimeZone; readonly problem?: undefined }
  | { readonly zone?: undefined; readonly problem: string };

const systemZoneFile = '/etc/localtime';
const zoneDirectories = ['/usr/share/zoneinfo', '/etc/zoneinfo'];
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
  // `date` falls back to UTC, also for a valid name whose file is missing. The user may mean either zone.
  return { problem: `TZ=${name} is neither a time zone that this system has nor a complete POSIX rule` };
}

function tryReadFile(path: string): Uint8Array | undefined {
  try {
    return readFileSync(path);
  } catch {
    return undefined;
  }
}

/**
 * The note in a member's directory that an operator made it the only one of its cluster
 * (`start/forced-single-member.ts`).
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import { replaceFile } from '../../base/replace-file.ts';

export const forcedSingleMarkerFile = 'sole-by-choice';
const title = 'restored, or started with --force-new-cluster. Refused members of the former cluster:';

/** @param former  ids of refused members, in hexadecimal. @throws DiskError */
export function writeForcedSingleMarker(disk: Disk, memberDir: string, former: Iterable<string> = []): void {
  const path = `${memberDir}/${forcedSingleMarkerFile}`;
  replaceFile(disk, path, utf8Bytes([title, ...former, ''].join('\n')));
}

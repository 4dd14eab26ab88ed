/**
 * The note in a member's directory that an operator made it the only one of its cluster
 * (`start/forced-single-member.ts`).
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';

export const forcedSingleMarkerFile = 'sole-by-choice';
const title = 'restored, or started with --force-new-cluster. Refused members of the former cluster:';

/** @param former  ids of refused members, in hexadecimal. @throws DiskError */
export function writeForcedSingleMarker(disk: Disk, memberDir: string, former: Iterable<string> = []): void {
  const path = `${memberDir}/${forcedSingleMarkerFile}`;
  const file = disk.open(`${path}.tmp`, { write: true, create: true, truncate: true });
  try {
    file.write(utf8Bytes([title, ...former, ''].join('\n')), 0);
    file.sync();
  } finally {
    file.close();
  }
  disk.rename(`${path}.tmp`, path);
  disk.syncDir(memberDir);
}

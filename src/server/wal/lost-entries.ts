/**
 * Marks a WAL that has lost entries. If a member's directory was emptied or replaced by an older copy, the member has
 * lost the record of its votes and acknowledgements. It learns that from the leader, and stops. Most supervisors would
 * restart it; it could then vote before a leader contacts it, and help to elect a leader that lacks acknowledged
 * writes. The marker file prevents such a restart.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { readFileHeadText } from '../../store/files.ts';
import { WalError, type WalErrorCode } from './errors.ts';

/** The file in the log's directory that contains the reason. */
export const lostEntriesFileName = 'entries-lost';
const textBytesMax = 1000;
/** The marker file's content starts with this prefix if the store lacks data, rather than the WAL. */
const lacksStorePrefix = 'lacks-store: ';

type MarkerCode = Extract<WalErrorCode, 'lost' | 'lacks-store'>;

/** Writes the marker file, which is durable when this returns. Returns the error with which the member must stop. */
export function markLostEntries(
  location: { readonly disk: Disk; readonly dir: string; readonly log: Log },
  what: string,
  code: MarkerCode = 'lost',
  reason?: string,
): WalError {
  const { disk, dir, log } = location;
  const path = `${dir}/${lostEntriesFileName}`;
  try {
    const file = disk.open(path, { write: true, create: true, truncate: true });
    try {
      file.write(utf8Bytes(code === 'lost' ? what : lacksStorePrefix + what), 0);
      file.sync();
    } finally {
      file.close();
    }
    disk.syncDir(dir);
  } catch (error) {
    log.error('failed to mark the WAL as incomplete: do not start this member again', { path, error: String(error) });
  }
  return new WalError(code, what, { path }, { reason });
}

/** Why a member must not continue with this WAL; undefined if there is no marker file. */
export function readLostEntriesReason(disk: Disk, dir: string): string | undefined {
  return readMarker(disk, dir)?.text;
}

function readMarker(disk: Disk, dir: string): { readonly code: MarkerCode; readonly text: string } | undefined {
  const path = `${dir}/${lostEntriesFileName}`;
  if (disk.stat(path) === undefined) return undefined;
  const text = readFileHeadText(disk, path, textBytesMax);
  if (text.startsWith(lacksStorePrefix)) return { code: 'lacks-store', text: text.slice(lacksStorePrefix.length) };
  return { code: 'lost', text: text === '' ? 'acknowledged entries are lost' : text };
}

/** @throws WalError  when the log is marked */
export function throwIfWalLostEntries(disk: Disk, dir: string): void {
  const mark = readMarker(disk, dir);
  if (mark !== undefined) throw new WalError(mark.code, mark.text, { path: `${dir}/${lostEntriesFileName}` });
}

/**
 * Removes the marker file, so that the member can start again. Only safe if no remaining peer relies on the entries
 * that this member had acknowledged.
 */
export function clearLostEntriesMarker(disk: Disk, dir: string): void {
  const path = `${dir}/${lostEntriesFileName}`;
  if (disk.stat(path) === undefined) return;
  disk.unlink(path);
  disk.syncDir(dir);
}

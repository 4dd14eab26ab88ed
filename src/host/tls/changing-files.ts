/** Reads TLS files, and detects that they have changed. */
import { existsSync, type Stats, statSync } from 'node:fs';
import { errnoText } from '../../base/text/errno-text.ts';
import { readRenewableFile } from '../platform/read-renewable.ts';
import { TlsFilesError } from './tls-files-error.ts';

/**
 * A file modified less than this many ms ago is read again at the next check, since a second change might leave its
 * timestamp unchanged. File system timestamps have a resolution of 4 ms or more.
 */
const racyMs = 100;

/**
 * A fingerprint of the files' identities and timestamps; empty when a file is missing, or was modified so recently that
 * another change might go unnoticed.
 */
export function statFingerprint(paths: readonly string[]): string {
  let stamp = '';
  const fresh = Date.now() - racyMs;
  for (const path of paths) {
    // Unlike `statSync`, `existsSync` does not throw for a directory that has become inaccessible.
    const s = existsSync(path) ? statSync(path, { throwIfNoEntry: false }) : undefined;
    if (s === undefined || s.ctimeMs > fresh) return '';
    stamp += formatFingerprint(s);
  }
  return stamp;
}

export const formatFingerprint = (s: Stats): string => `${s.dev}:${s.ino}:${s.size}:${s.mtimeMs}:${s.ctimeMs} `;

/** @throws TlsFilesError with Go's message */
export function readTlsFile(path: string, bytesMax: number): Buffer {
  let bytes: Buffer;
  try {
    bytes = readRenewableFile(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new TlsFilesError(`open ${path}: ${errnoText(code) ?? code}`);
  }
  if (bytes.length > bytesMax)
    throw new TlsFilesError(`${path}: larger than ${bytesMax} bytes`, undefined, { reason: 'pemTooLarge' });
  return bytes;
}

/** Temporary data that no other user can read, and that disappears with the process. */
import { mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Returns a descriptor for reading and writing; the file's name is already deleted. */
export function openAnonymousTempFile(): number {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-'));
  try {
    return openSync(join(dir, 'data'), 'w+', 0o600);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

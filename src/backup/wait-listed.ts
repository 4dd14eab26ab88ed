import { BackupError } from './backup-error.ts';
import type { BackupStorage } from './storage/storage.ts';
import { sleep } from '../base/sleep.ts';
import { processClock } from '../host/process-clock.ts';

/** A new file does not appear in the list, or has disappeared. */
export class FileNotListedError extends BackupError {}

/**
 * Some S3 services list a new file only after a few seconds. So the listing is checked this many times, `pauseMs`
 * apart.
 */
const listAttemptsMax = 10;
const pauseMs = 1000;

/**
 * Resolves once these files appear in the storage's listing. An unlisted backup cannot be found.
 * @throws FileNotListedError
 */
export async function waitUntilFilesListed(
  storage: BackupStorage,
  names: readonly string[],
  wait: (ms: number) => Promise<unknown> = pause,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const listed = new Set((await storage.list()).map((file) => file.name));
    const missing = names.find((name) => !listed.has(name));
    if (missing === undefined) return;
    if (attempt === listAttemptsMax)
      throw new FileNotListedError(
        `${storage.name} has ${missing}, but does not list it`,
        'a restore would not find the backups in this location',
        { reason: 'fileNotListed' },
      );
    await wait(pauseMs);
  }
}

const pause = (ms: number): Promise<void> => sleep(processClock, ms);

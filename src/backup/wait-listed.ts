import { BackupError } from './backup-error.ts';
import type { BackupStorage } from './storage/storage.ts';
import { sleep } from '../base/sleep.ts';
import { processTimers } from '../host/process-timers.ts';

/** A new file does not appear in the list, or has disappeared. */
export class FileNotListedError extends BackupError {}

/**
 * Some services list a new file only after seconds. Check this many times, with this pause in ms.
 */
const listAttemptsMax = 10;
const pauseMs = 1000;

/**
 * Resolves once these files appear in the storage's listing. An unlisted backup cannot be found.
 * @throws FileNotListedError
 */
export async function waitUntilFilesListed(
  place: BackupStorage,
  names: readonly string[],
  wait: (ms: number) => Promise<unknown> = pause,
): Promise<void> {
  for (let look = 1; ; look++) {
    const listed = new Set((await place.list()).map((file) => file.name));
    const missing = names.find((name) => !listed.has(name));
    if (missing === undefined) return;
    if (look === listAttemptsMax)
      throw new FileNotListedError(
        `${place.name} has ${missing}, but does not list it`,
        'a backup there would not be found again',
      );
    await wait(pauseMs);
  }
}

const pause = (ms: number): Promise<void> => sleep(processTimers, ms);

/** The schedule of `backup run --every`. */
import { sleep } from '../base/sleep.ts';
import type { OperationClock } from '../base/clock.ts';

/** Pause after the first failure, ms. It doubles after each failure, up to `--every`. */
const retryMs = 60_000;

/** A `leaderless` backup comes from a member without a leader. A failure to prune does not count as `failed`. */
export type BackupOutcome = 'made' | 'leaderless' | 'failed';

/**
 * Makes a backup every `everyMs` until `stop` fires, and retries a failed one.
 * @param backUp  `mayCreate` is whether it may create the backup directory
 */
export async function backUpOnSchedule(
  clock: OperationClock,
  { everyMs, stop }: { readonly everyMs: number; readonly stop: AbortSignal },
  backUp: (mayCreate: boolean) => Promise<BackupOutcome>,
): Promise<void> {
  // If the directory existed earlier and is now missing, its disk was unmounted. Re-creating the directory would fill
  // the disk underneath the mount point.
  let mayCreate = true;
  for (let failures = 0; !stop.aborted;) {
    const began = clock.mono();
    const outcome = await backUp(mayCreate);
    if (stop.aborted) return;
    if (outcome !== 'failed') mayCreate = false;
    // Retry a leaderless one early too, or an election would leave a whole interval without a fresh backup.
    failures = outcome === 'made' ? 0 : failures + 1;
    const pauseMs =
      failures === 0 ? everyMs - (clock.mono() - began) : Math.min(everyMs, retryMs * 2 ** (failures - 1));
    await sleep(clock, Math.max(0, pauseMs), stop);
  }
}

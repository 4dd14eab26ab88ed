/** Hashes a large file on a thread of its own. */
import { startWorkerThread } from '../start-worker.ts';
import { canStartOptionalThread } from './optional-thread.ts';

export interface FileHashJob {
  readonly fd: number;
  /** The length of the part to hash, from the start of the file. */
  readonly bytes: number;
}

/** Resolves with the SHA-256 once the thread has exited, or with undefined if it has failed for any reason. */
export function hashFileOnThread(job: FileHashJob): Promise<Uint8Array | undefined> {
  return new Promise((resolve) => {
    if (!canStartOptionalThread()) return resolve(undefined);
    try {
      let digest: Uint8Array | undefined;
      startWorkerThread('hash', { workerData: job })
        .on('message', (hex: string) => (digest = Buffer.from(hex, 'hex')))
        .on('error', () => undefined)
        .on('exit', () => resolve(digest));
    } catch {
      resolve(undefined);
    }
  });
}

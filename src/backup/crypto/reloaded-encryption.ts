/** Lets a running backup job follow its recipients file. */
import type { OperationClock } from '../../base/clock.ts';
import { OperationError } from '../../base/operation-error.ts';
import { sleep } from '../../base/sleep.ts';
import type { BackupEncryption } from './encryption.ts';

/** A changed file must stay the same for this long, ms. Half of a file may be a valid list. */
const settleMs = 2000;

export interface ReloadedEncryptionOptions {
  readonly clock: OperationClock;
  /** The path of the recipients file, for messages. */
  readonly file: string;
  /** Reads the file again. @throws OperationError if it is unusable */
  load(): Promise<BackupEncryption | undefined>;
  log(line: string): void;
}

export class ReloadedEncryption {
  readonly #options: ReloadedEncryptionOptions;
  #key: BackupEncryption;
  /** The failure that was logged last; empty if the file has been usable since. */
  #failure = '';

  constructor(key: BackupEncryption, options: ReloadedEncryptionOptions) {
    this.#key = key;
    this.#options = options;
  }

  get key(): BackupEncryption {
    return this.#key;
  }

  /** Reads the file again, and keeps the former recipients if it is unusable. @returns whether `key` has changed */
  async reload(stop: AbortSignal): Promise<boolean> {
    const { clock, file, load, log } = this.#options;
    try {
      const next = await load();
      this.#failure = '';
      if (next === undefined || formatRecipients(next) === formatRecipients(this.#key)) return false;
      await sleep(clock, settleMs, stop);
      if (stop.aborted || formatRecipients(await load()) !== formatRecipients(next)) return false;
      log(`${file} has changed: taking a full backup for the new recipients`);
      this.#key = next;
      return true;
    } catch (error) {
      if (!(error instanceof OperationError)) throw error;
      if (error.message !== this.#failure)
        log(`Error: ${file} is unusable, so the former recipients stay in use: ${error.message}`);
      this.#failure = error.message;
      return false;
    }
  }
}

const formatRecipients = (key: BackupEncryption | undefined): string => [...new Set(key?.recipients)].sort().join();

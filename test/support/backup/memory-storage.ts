/**
 * In-memory backup storage with its own clock. It can run out of space, reject deletions, fail like a bucket, and simulate a process being
 * killed in the middle of a change.
 */
import { BackupError } from '../../../src/backup/backup-error.ts';
import { partialFileSuffix, type BackupStorage, type StorageFileInfo } from '../../../src/backup/storage/storage.ts';
import { readOnlyFile } from '../store/bytes-file.ts';
import { StorageRefusedError, StorageUnavailableError } from '../../../src/backup/storage/storage-errors.ts';

export class KilledError extends Error {}

interface Kept {
  readonly bytes: Uint8Array;
  readonly changedMs: number;
}

export class MemoryStorage implements BackupStorage {
  readonly name: string;
  readonly files = new Map<string, Kept>();
  readonly #now: () => number;
  /** Whether writes fail for lack of space. */
  full = false;
  /**
   * Whether deletions fail, as in a bucket with object lock or without the permission to delete.
   */
  locked = false;
  /**
   * Files that cannot be read, because they were moved to slow storage or belong to another user.
   */
  readonly unreadable = new Set<string>();
  /** Called once, after the next manifest is written. From then on, the storage stops responding. */
  onListed: (() => Promise<void>) | undefined;
  silent = false;
  /** The number of further modifications that succeed before the storage simulates a kill of the writing process. */
  changesLeft = Infinity;
  /** Whether files can be neither replaced nor deleted. */
  isWriteOnce = false;
  /** How often one file can be written. */
  versionsMax = Infinity;
  readonly versions = new Map<string, number>();
  /** Reads and writes of the matching files fail. */
  throttled: RegExp | undefined;
  /** The next matching file is stored, but the reply is lost. `isRetried`: the S3 client has attempts left. */
  lostReply: { readonly to: RegExp; readonly isRetried: boolean } | undefined;

  constructor(name: string, now: () => number) {
    this.name = name;
    this.#now = now;
  }

  #change(): void {
    if (this.changesLeft-- <= 0) throw new KilledError('killed');
  }

  put(name: string, bytes: Uint8Array): void {
    this.#change();
    if (this.full) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    this.store(name, { bytes, changedMs: this.#now() });
  }

  /** Writes a file, subject only to the faults of a bucket. */
  store(name: string, file: Kept): void {
    checkThrottling(this, name);
    const versions = this.versions.get(name) ?? 0;
    if (this.files.has(name) && (this.isWriteOnce || versions >= this.versionsMax))
      throw new StorageRefusedError(`${name} cannot be replaced`);
    this.files.set(name, file);
    this.versions.set(name, versions + 1);
    const { lostReply } = this;
    if (lostReply?.to.test(name) !== true) return;
    this.lostReply = undefined;
    if (!lostReply.isRetried) throw new StorageUnavailableError(`${this.name} does not answer`);
    this.store(name, file);
  }

  async list(): Promise<StorageFileInfo[]> {
    answers(this);
    return [...this.files].map(([name, f]) => ({ name, bytes: f.bytes.length, changedMs: f.changedMs }));
  }

  async stat(name: string): Promise<StorageFileInfo | undefined> {
    answers(this);
    const f = this.files.get(name);
    return f === undefined ? undefined : { name, bytes: f.bytes.length, changedMs: f.changedMs };
  }

  async read(name: string): Promise<Uint8Array | undefined> {
    checkThrottling(this, name);
    if (this.unreadable.has(name)) throw new BackupError(`${name}: InvalidObjectState`);
    return this.files.get(name)?.bytes;
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    this.put(name, bytes);
    if (!name.endsWith('.json') || this.onListed === undefined) return;
    await this.onListed();
    this.onListed = undefined;
    this.silent = true;
  }

  async remove(name: string): Promise<void> {
    this.#change();
    if (!this.files.has(name)) return;
    if (this.locked || this.isWriteOnce) throw new StorageRefusedError(`${name}: AccessDenied`);
    this.files.delete(name);
  }

  async stage(name: string): ReturnType<BackupStorage['stage']> {
    let content = Buffer.alloc(0);
    this.put(name + partialFileSuffix, content);
    const file = {
      ...readOnlyFile(content, name),
      size: () => content.length,
      read: (into: Uint8Array, at: number) => content.copy(into, 0, at),
      write: (bytes: Uint8Array, at: number) => void (content = Buffer.concat([content.subarray(0, at), bytes])),
      truncate: (bytes: number) => void (content = content.subarray(0, bytes)),
    };
    return {
      file,
      keep: async () => {
        this.put(name, content);
        this.files.delete(name + partialFileSuffix);
      },
      abandon: async () => {
        await this.remove(name + partialFileSuffix);
        await this.remove(name);
      },
    };
  }

  async open(name: string): ReturnType<BackupStorage['open']> {
    checkThrottling(this, name);
    const f = this.files.get(name);
    if (f === undefined) throw new BackupError(`${name} is not there`);
    return readOnlyFile(f.bytes, name);
  }
}

/**
 * Throws if the storage is unresponsive. This is not a private method, since tests derive objects with `Object.create`.
 */
function answers({ name, silent }: MemoryStorage): void {
  if (silent) throw new BackupError(`${name} does not answer`);
}

function checkThrottling({ throttled }: MemoryStorage, name: string): void {
  if (throttled?.test(name) === true) throw new StorageUnavailableError(`${name}: SlowDown`);
}

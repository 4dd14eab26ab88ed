/**
 * Receives the files of the leader's store, over one or more connections. The files pass through these paths:
 *
 *   tmp-store/N.tmp      an incomplete file; N is a counter
 *   tmp-store/CRC.NAME   a complete file: synced, with a verified checksum (hexadecimal)
 *   INDEX.snap.db        the finished store at raft index INDEX: a directory with all files and the key index
 *
 * Complete files survive a restart, so that the transfer can resume. Only the final rename turns them into a store, so
 * a store is either complete or absent.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { type Disk, DiskError, type DiskOp, type DiskThread } from '../../../base/disk.ts';
import type { FileSizeAndCrc } from '../../../store/backend.ts';
import { removeDirInBackground, type SubmitDiskJob } from '../../../store/files.ts';
import { indexPageLayout } from '../../../store/index/page-format.ts';
import { revlogFormatVersion } from '../../../store/revlog/format.ts';
import { partialStoreDirName } from '../../snap/snapshotter.ts';
import { IncomingStoreFile, type IncomingStoreFileOptions } from './incoming-file.ts';
import type { StoreTransferHeader, PeerStoreInventory } from './store-transfer-format.ts';

/** How long the files of an interrupted transfer are kept for the next one, ms. */
const partialTransferRetentionMs = 10 * 60 * 1000;
/**
 * Extra disk space for building the key index here, as a fraction of the received files' size. The index takes about
 * 100 bytes per key.
 */
const indexShare = 0.1;

export interface StoreTransferInboxOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The member's snapshot directory, `member/snap`. */
  readonly dir: string;
  /** Returns the final path of the store received for the snapshot at a raft index. */
  readonly databasePath: (index: number) => string;
  /** Completes or builds the index of a store. Rejects if the store is corrupt. */
  readonly buildIndex: (dir: string) => Promise<void>;
}

/** One connection over which files are received. */
export interface StoreTransferConnection {
  /** Raft's term in the leader's message. */
  readonly term: number;
  readonly cancel: (reason: string) => void;
}

export class StoreTransferInbox {
  readonly #options: StoreTransferInboxOptions;
  readonly #path: string;
  readonly #held = new Map<string, FileSizeAndCrc>();
  #delivery: StoreTransferConnection | undefined;
  #isBusy = false;
  #closed = false;
  #files = 0;
  /** Incremented when all received files are deleted, so that writes still in progress do not add files afterwards. */
  #epoch = 0;
  /**
   * The timer that deletes the received files if the transfer is not resumed. It runs while there are files that are
   * not part of a complete store yet.
   */
  #expiry: Timer | undefined;
  /** When something last arrived or was written, monotonic ms. */
  #lastProgressMs = 0;
  /** Buffers for received bytes, kept until the transfer is complete or abandoned. */
  #spareBuffers: Buffer[] = [];
  #writes: DiskThread | undefined;
  /** Syncs have a thread of their own, so that further bytes are written meanwhile. */
  #syncs: DiskThread | undefined;

  constructor(options: StoreTransferInboxOptions) {
    this.#options = options;
    this.#path = `${options.dir}/${partialStoreDirName}`;
    try {
      this.#resume();
    } catch (error) {
      // A disk error while resuming is harmless: the leader resends every file that this member does not report having.
      if (!(error instanceof DiskError)) throw error;
    }
  }

  /**
   * Picks up the complete files received before a restart.
   * @throws DiskError
   */
  #resume(): void {
    const { disk, clock } = this.#options;
    if (disk.stat(this.#path) === undefined) return;
    this.#lastProgressMs = clock.mono();
    this.#expireIn(partialTransferRetentionMs);
    for (const stored of disk.list(this.#path)) {
      const path = `${this.#path}/${stored}`;
      const [, crc, name] = /^([0-9a-f]{8})\.(.+\.seg)$/.exec(stored) ?? [];
      if (name === undefined || crc === undefined || this.#held.has(name)) disk.removeTree(path);
      else this.#held.set(name, { bytes: disk.stat(path)?.bytes ?? 0, crc: Number.parseInt(crc, 16) });
    }
  }

  /**
   * The formats that this member reads and the files that it already has. The leader asks for this before it sends its
   * store.
   */
  get held(): PeerStoreInventory {
    return {
      format: revlogFormatVersion,
      index: indexPageLayout.runs,
      isBusy: this.#isBusy,
      files: Object.fromEntries(this.#held),
    };
  }

  /**
   * Starts a transfer. If another one is running from the same or an earlier raft term, that one is cancelled.
   * @returns false if the new transfer cannot start yet
   */
  begin(delivery: StoreTransferConnection): boolean {
    const former = this.#delivery;
    if (this.#isBusy || this.#closed || (former !== undefined && delivery.term < former.term)) return false;
    this.#delivery = delivery;
    former?.cancel('superseded by another transfer');
    return true;
  }

  /** Called when a transfer has ended before the store was complete. */
  ended(delivery: StoreTransferConnection): void {
    if (this.#delivery === delivery) this.#delivery = undefined;
  }

  /**
   * Prepares for the transfer that the leader's header describes: deletes previously received files that the header
   * does not list as `kept`, and checks the free disk space.
   * @returns the reason to reject the transfer; undefined if it can proceed
   * @throws DiskError
   */
  prepare({
    bytes,
    kept,
  }: StoreTransferHeader): { readonly kind: 'decode' | 'room'; readonly text: string } | undefined {
    const { disk, dir } = this.#options;
    if (!kept.every((name) => this.#held.has(name)))
      return { kind: 'decode', text: 'a file of the resumed transfer is missing' };
    let freeBytes = disk.freeBytes(dir);
    for (const [name, sum] of this.#held) {
      if (kept.includes(name)) continue;
      this.#held.delete(name);
      freeBytes += sum.bytes;
      this.#submit([{ kind: 'unlink', path: `${this.#path}/${storedName(name, sum.crc)}` }], () => undefined);
    }
    const needed = Math.ceil(bytes * (1 + indexShare));
    if (needed > freeBytes)
      return { kind: 'room', text: `${needed} bytes are needed in ${dir}, and ${freeBytes} are free` };
    if (disk.stat(this.#path) === undefined) disk.mkdir(this.#path, 0o700);
    return undefined;
  }

  has(name: string): boolean {
    return this.#held.has(name);
  }

  /**
   * Creates the temporary file for the next incoming store file.
   * @throws DiskError
   */
  create(uncached: boolean, onSynced: IncomingStoreFileOptions['onSynced']): IncomingStoreFile {
    if (this.#expiry === undefined) this.#expireIn(partialTransferRetentionMs);
    const path = `${this.#path}/${++this.#files}.tmp`;
    const file = this.#options.disk.open(path, { write: true, create: true, exclusive: true });
    return new IncomingStoreFile({
      file,
      write: this.#submit,
      sync: this.#submitSync,
      spareBuffers: this.#spareBuffers,
      uncached,
      onSynced,
    });
  }

  /** Call this whenever bytes arrive, so that a slow transfer is not taken for an abandoned one. */
  moved(): void {
    this.#lastProgressMs = this.#options.clock.mono();
  }

  /** Renames a complete file once it is synced. `done` is not called after an error. */
  finish(incoming: IncomingStoreFile, name: string, crc: number, done: () => void): void {
    const { bytes } = incoming;
    const epoch = this.#epoch;
    incoming.finish(`${this.#path}/${storedName(name, crc)}`, () => {
      if (epoch === this.#epoch) this.#held.set(name, { bytes, crc });
      done();
    });
  }

  /**
   * Turns the complete set of files into a store that can be opened, durable under its final name.
   * @throws Error if the store is corrupt or a disk operation fails; the files are then deleted
   */
  async complete(index: number, names: ReadonlySet<string>): Promise<void> {
    const { disk, dir, databasePath, buildIndex } = this.#options;
    this.#delivery = undefined;
    this.#isBusy = true;
    this.#spareBuffers = [];
    this.#expiry?.cancel();
    this.#expiry = undefined;
    try {
      const renames = [...names].map((name) => {
        const stored = storedName(name, this.#held.get(name)?.crc ?? 0);
        return { kind: 'rename', from: `${this.#path}/${stored}`, to: `${this.#path}/${name}` } as const;
      });
      await this.#run(renames);
      // A cancelled transfer may have left other files.
      for (const name of disk.list(this.#path)) if (!names.has(name)) disk.unlink(`${this.#path}/${name}`);
      await this.#run([{ kind: 'syncDir', path: this.#path }]);
      await buildIndex(this.#path);
      const to = databasePath(index);
      // A store for this raft index may already exist, from a transfer whose response was lost. Keep that one: it has
      // the same content, and may be in use.
      if (disk.stat(to) === undefined) disk.rename(this.#path, to);
      await this.#run([{ kind: 'syncDir', path: dir }]);
    } finally {
      this.#isBusy = false;
      this.#drop();
    }
  }

  close(): void {
    this.#closed = true;
    this.#expiry?.cancel();
    this.#delivery?.cancel('the member is stopping');
    this.#writes?.close();
    this.#syncs?.close();
  }

  /** Returns false if the member is shutting down. */
  readonly #submit: SubmitDiskJob = (ops, done) => {
    if (this.#closed) return false;
    this.moved();
    this.#writes ??= this.#options.disk.thread('snapshot');
    this.#writes.submit(ops, done);
    return true;
  };

  readonly #submitSync: SubmitDiskJob = (ops, done) => {
    if (this.#closed) return false;
    this.#syncs ??= this.#options.disk.thread('snapshot-sync');
    this.#syncs.submit(ops, done);
    return true;
  };

  #run(ops: readonly DiskOp[]): Promise<void> {
    return new Promise((resolve, reject) => {
      const taken = this.#submit(ops, (error) => (error === undefined ? resolve() : reject(error)));
      if (!taken) reject(new Error('the member is stopping'));
    });
  }

  /** Keeps the received files for this time, in case the transfer continues. */
  #expireIn(ms: number): void {
    this.#expiry = this.#options.clock.after(ms, () => {
      const idleMs = this.#options.clock.mono() - this.#lastProgressMs;
      if (idleMs < partialTransferRetentionMs) return this.#expireIn(partialTransferRetentionMs - idleMs);
      this.#delivery?.cancel('no data was received for ten minutes');
      this.#drop();
    });
  }

  #drop(): void {
    this.#epoch++;
    this.#spareBuffers = [];
    this.#held.clear();
    this.#expiry = undefined;
    const { disk, dir } = this.#options;
    removeDirInBackground({ disk, dir: this.#path, aside: `${dir}/tmp-removed-store`, submit: this.#submit });
  }
}

function storedName(name: string, crc: number): string {
  return `${crc.toString(16).padStart(8, '0')}.${name}`;
}

/**
 * Finds earlier backups whose rows, users and roles are all still in a snapshot. The snapshot then
 * contains them, even if it is from another cluster.
 */
import { crc32c } from '../../base/crc32c.ts';
import type { BucketName } from '../../store/backend.ts';

interface Backup {
  readonly revision: number;
  readonly trace: { readonly content?: string };
}

/** Users, roles, and whether authentication is enabled. */
const authBuckets: ReadonlySet<BucketName> = new Set(['auth', 'authUsers', 'authRoles']);

/**
 * Input of the checksum for each row: its revision (two numbers of 8 bytes) and its own checksum.
 */
const checksumInputBytes = 20;

export class BackupContainmentChecker<T extends Backup> {
  /** Earlier backups that have not been compared with the snapshot yet, sorted by revision. */
  readonly #earlier: T[];
  readonly #found = new Set<T>();
  readonly #summed = Buffer.alloc(checksumInputBytes);
  #sum = 0;

  constructor(earlier: readonly T[]) {
    this.#earlier = [...earlier].sort((a, b) => a.revision - b.revision);
  }

  /** Adds an entry of a database bucket other than `key`, such as the auth buckets. Must be called before `addRow`. */
  addEntry(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
    if (authBuckets.has(bucket)) this.#add(0, 0, crc32c(crc32c(0, key), value));
  }

  /** @param checksum  checksum of the whole row */
  addRow(main: number, sub: number, checksum: number): void {
    this.#matchEarlierBackups(main);
    this.#add(main, sub, checksum);
  }

  #add(main: number, sub: number, checksum: number): void {
    this.#summed.writeDoubleLE(main, 0);
    this.#summed.writeDoubleLE(sub, 8);
    this.#summed.writeUInt32LE(checksum, 16);
    this.#sum = crc32c(this.#sum, this.#summed);
  }

  /**
   * Compares the running checksum with the content checksum of each earlier backup that ends before revision `main`. A
   * match means that the snapshot contains that backup.
   */
  #matchEarlierBackups(main: number): void {
    for (let one = this.#earlier[0]; one !== undefined && one.revision < main; one = this.#earlier[0]) {
      if (one.trace.content === this.text) this.#found.add(one);
      this.#earlier.shift();
    }
  }

  /** The earlier backups that the snapshot contains. Valid only after the whole snapshot was added. */
  get contained(): ReadonlySet<T> {
    this.#matchEarlierBackups(Infinity);
    return this.#found;
  }

  /** Checksum of everything added so far. */
  get text(): string {
    return this.#sum.toString(16);
  }
}

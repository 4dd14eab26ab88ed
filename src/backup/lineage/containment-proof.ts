/**
 * Proves that a backup contains everything in an earlier one. Only then may the earlier one be
 * removed.
 *
 * After each snapshot, `run` grants a lease through the same member: the mark of that backup. In
 * raft's log, the lease comes after everything in the snapshot. So a later snapshot that has the
 * lease also has everything in the earlier backup. Compactions do not remove leases. A cluster that
 * has lost data does not have the mark: one that was created again, restored from an older backup,
 * or forced to continue with a member that was behind. The lease id is derived from the backup's
 * name. So backups with the same content in two places have different marks, and neither place
 * revokes the mark of the other.
 *
 * If the cluster did not accept the mark, a later snapshot proves it by still having all rows,
 * users and roles of the earlier backup. The last rows alone would not suffice: if a script fills a
 * new cluster after the old one was lost, these can be the same at the same revisions, while other
 * data is gone.
 *
 * Each entry lists all backups that it contains, including those that it contains indirectly, since
 * the ones in between may have been removed when the proof is needed.
 */
import { createHash } from 'node:crypto';

/**
 * A backup may contain more backups than its entry can list. The others are found through the
 * entries of those listed.
 */
const containedMax = 1000;
const idDigits = 16;
/**
 * Longer than a month, for users who make one backup a month. The next backup revokes the lease.
 */
export const markerLeaseTtlSeconds = 40 * 24 * 3600;

export interface ContainmentProofFields {
  readonly sha256?: string;
  /** Lease id, 16 hexadecimal digits. Absent in entries of early versions. */
  readonly mark?: string;
  /** The cluster did not accept the mark. */
  readonly unmarked?: boolean;
  /**
   * The backups that this one contains: the first 16 digits of the SHA-256 of each, separated by
   * commas.
   */
  readonly contains?: string;
  /**
   * The same for whole backups that others need (`difference/`). Older programs would remove what
   * `contains` lists.
   */
  readonly containsNeeded?: string;
}

const idOf = ({ sha256 = '' }: ContainmentProofFields): string => sha256.slice(0, idDigits);
const parseContainedIds = ({ contains = '', containsNeeded = '' }: ContainmentProofFields): string[] =>
  [contains, containsNeeded].flatMap((text) => (text === '' ? [] : text.split(',')));

/**
 * @param name  the backup's file name, which has a random part
 * @returns 16 hexadecimal digits that form a positive int64, as required for lease ids
 */
export function deriveMarkerId(name: string): string {
  const hash = createHash('sha256').update(name).digest('hex');
  const id = BigInt.asUintN(63, BigInt(`0x${hash.slice(0, idDigits)}`)) || 1n;
  return id.toString(16).padStart(idDigits, '0');
}

export const markerToLeaseId = (mark: string): bigint => BigInt(`0x${mark}`);

/** The set of backups that given backups contain. */
export class ContainedBackupSet {
  readonly #ids = new Set<string>();
  readonly #listed: ReadonlyMap<string, ContainmentProofFields>;

  /** @param listed  all backups whose entries may list further ones */
  constructor(listed: readonly ContainmentProofFields[]) {
    this.#listed = new Map(listed.map((one) => [idOf(one), one]));
  }

  /** Adds all backups that this one contains, but not this one itself. */
  addContentOf(backup: ContainmentProofFields): void {
    const open = [backup];
    for (let one = open.pop(); one !== undefined; one = open.pop())
      for (const id of parseContainedIds(one)) {
        if (this.#ids.has(id)) continue;
        this.#ids.add(id);
        const next = this.#listed.get(id);
        if (next !== undefined) open.push(next);
      }
  }

  has(backup: ContainmentProofFields): boolean {
    return this.#ids.has(idOf(backup));
  }
}

/** Whether a backup's own entry lists another one as contained. */
export const manifestListsAsContained = (backup: ContainmentProofFields, other: ContainmentProofFields): boolean =>
  parseContainedIds(backup).includes(idOf(other));

/**
 * Returns the `contains` fields of a new entry.
 * @param found  backups that the snapshot provably contains
 * @param listed  all backups in the place, sorted from newest to oldest
 * @param since  the whole backup that the new one continues
 */
export function buildContainmentFields<
  T extends ContainmentProofFields & { readonly name: string; readonly since?: string },
>(
  found: readonly ContainmentProofFields[],
  listed: readonly T[],
  since?: string,
): Pick<ContainmentProofFields, 'contains' | 'containsNeeded'> {
  const contained = new ContainedBackupSet(listed);
  contained.addContentOf({ contains: found.map(idOf).join(',') });
  const needed = new Set([since, ...listed.map((one) => one.since)]);
  const all = listed.filter((one) => contained.has(one)).slice(0, containedMax);
  const text = (areNeeded: boolean): string =>
    all
      .filter((one) => needed.has(one.name) === areNeeded)
      .map(idOf)
      .join(',');
  return { contains: text(false), ...(text(true) === '' ? {} : { containsNeeded: text(true) }) };
}

/**
 * Proves that a backup contains everything in an earlier one. Only then may the earlier one be removed.
 *
 * After each snapshot, `run` grants a lease through the same member: the marker lease of that backup. In the raft log,
 * the lease comes after everything in the snapshot, so a later snapshot that has the lease also has everything in the
 * earlier backup. Compactions do not remove leases. A cluster that has lost data does not have the marker lease: one
 * that was re-created, restored from an older backup, or forced into a new cluster from a lagging member. The lease id
 * is derived from the backup's name, so identical backups in two locations have different marker leases, and neither
 * location revokes the other's.
 *
 * If the marker lease could not be granted, the proof is that a later snapshot still has all rows, users and roles of
 * the earlier backup. Comparing only the last rows would not suffice: if a script fills a new cluster after the old one
 * was lost, those rows can be identical at the same revisions while other data is missing.
 *
 * Each manifest lists all backups that its backup contains, also transitively, since the intermediate ones may have
 * been removed by the time the proof is needed.
 */
import { createHash } from 'node:crypto';

/**
 * Maximum number of contained backups that one manifest lists. Any others are found through the manifests of the listed
 * backups.
 */
const containedMax = 1000;
const idDigits = 16;
/** The TTL exceeds a month, to support monthly backups. The next backup revokes the lease. */
export const markerLeaseTtlSeconds = 40 * 24 * 3600;

export interface ContainmentProofFields {
  readonly sha256?: string;
  /** Id of the marker lease, 16 hexadecimal digits. Absent in manifests from early releases. */
  readonly mark?: string;
  /** The marker lease could not be granted. */
  readonly unmarked?: boolean;
  /**
   * The backups that this one contains: the first 16 digits of the SHA-256 of each, separated by
   * commas.
   */
  readonly contains?: string;
  /**
   * Contained backups that are still needed because differential backups depend on them, in the format of `contains`.
   * They are listed separately because older releases would remove them if they were in `contains`.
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

export const markerToLeaseId = (marker: string): bigint => BigInt(`0x${marker}`);

/** Collects the earlier backups whose data is fully contained in the backups passed to `addContentOf`. */
export class ContainedBackupSet {
  readonly #ids = new Set<string>();
  /** Backups whose lists are read only when needed, since consecutive manifests list nearly the same backups. */
  readonly #unread: ContainmentProofFields[] = [];
  readonly #listed: ReadonlyMap<string, ContainmentProofFields>;

  /** @param listed  the known backups; their manifests are searched for backups that they contain */
  constructor(listed: readonly ContainmentProofFields[]) {
    this.#listed = new Map(listed.map((one) => [idOf(one), one]));
  }

  /** Adds the backups whose data `backup` contains, directly or transitively. Does not add `backup` itself. */
  addContentOf(backup: ContainmentProofFields): void {
    this.#unread.push(backup);
  }

  has(backup: ContainmentProofFields): boolean {
    while (!this.#ids.has(idOf(backup))) {
      // The last backup of a list is its oldest, whose own list reaches furthest back.
      const one = this.#unread.pop();
      if (one === undefined) return false;
      for (const id of parseContainedIds(one)) {
        if (this.#ids.has(id)) continue;
        this.#ids.add(id);
        const next = this.#listed.get(id);
        if (next !== undefined) this.#unread.push(next);
      }
    }
    return true;
  }
}

/** Whether a backup's own manifest lists another backup as contained. */
export const manifestListsAsContained = (backup: ContainmentProofFields, other: ContainmentProofFields): boolean =>
  parseContainedIds(backup).includes(idOf(other));

/**
 * Returns the `contains` fields of a new manifest.
 * @param found  backups that the snapshot provably contains
 * @param listed  all backups in the location, newest first
 * @param since  the full backup on which the new one is based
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

/**
 * Decides which history a backup belongs to. A history is a sequence of backups of one cluster with no restore or
 * re-creation in between; `containment-proof.ts` has the rules. The cluster id is not enough, since a re-created or
 * restored cluster may have the id of the lost one.
 *
 * Each backup's manifest has a fingerprint (the `trace` field) with the store's position:
 *
 *   term, index   raft term and index in the snapshot
 *   compacted     revision of the last compaction; 0 without any
 *   content       checksum of all rows, users and roles, hexadecimal; absent if the backup is
 *                 encrypted, since guesses of a value could be tested with it
 *   tail          revision of the newest row, hexadecimal. Earlier versions listed the last rows:
 *                 `MAIN.SUB/…`, separated by commas
 *   below, keys   0 and empty. Earlier versions sampled keys there, and require the fields
 */
import { AlarmMember, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { Lease } from '../../api/gen/leasepb.ts';
import { crc32c } from '../../base/crc32c.ts';
import { utf8Text } from '../../base/bytes.ts';
import type { BucketName, RevisionRow } from '../../store/backend.ts';
import { parseRevisionKey } from '../../store/bbolt/revision-key.ts';
import { BackupContainmentChecker } from './containment.ts';
import { markerToLeaseId, markerLeaseTtlSeconds, type ContainmentProofFields } from './containment-proof.ts';

export interface Fingerprint {
  readonly term: number;
  readonly index: number;
  readonly compacted: number;
  readonly content?: string;
  readonly below: number;
  readonly keys: string;
  readonly tail: string;
}

/** The manifest fields needed to decide whether a later backup belongs to the same cluster history. */
export interface FingerprintedBackup extends ContainmentProofFields {
  readonly clusterId: string;
  /** Id of the history, shared by all backups that continue one another. */
  readonly history?: string;
  readonly corrupt?: boolean;
  readonly revision: number;
  readonly trace: Fingerprint;
}

/** The position of a store at one moment. */
export interface StorePosition {
  readonly revision: number;
  readonly trace?: Fingerprint;
}

/** An id that is equal for all backups of one cluster history, in which each backup continues the previous one. */
export function backupHistoryId({
  clusterId,
  history = '',
}: Pick<FingerprintedBackup, 'clusterId' | 'history'>): string {
  return `${clusterId} ${history}`;
}

export function isFingerprint(o: unknown): o is Fingerprint {
  const { term, index, compacted, tail, content = '' } = Object(o) as Partial<Record<keyof Fingerprint, unknown>>;
  return (
    [term, index, compacted].every(Number.isSafeInteger) && typeof tail === 'string' && typeof content === 'string'
  );
}

/** The revision at which the fingerprint was taken: that of the newest row, or of a later compaction. */
export const fingerprintRevision = ({ tail, compacted }: Fingerprint): number =>
  Math.max(1, compacted, parseInt(tail.split(',').at(-1) || '0', 16));

/**
 * Whether one store could have moved from the first position to the second without a restore. Counters such as the raft
 * term and the revision must not decrease. Neither must the number of raft entries that created no revision, which a
 * restore resets.
 */
export function canPositionPrecede(
  { trace: a, ...before }: StorePosition,
  { trace: b, ...after }: StorePosition,
): boolean {
  if (
    a === undefined ||
    b === undefined ||
    a.term > b.term ||
    a.compacted > b.compacted ||
    before.revision > after.revision
  )
    return false;
  // An empty store is at revision 1.
  return a.index - Math.max(1, before.revision) <= b.index - Math.max(1, after.revision);
}

/** Computes the fingerprint of a snapshot while it is read, and finds the earlier backups that it contains. */
export class Fingerprinter {
  readonly #earlier: readonly FingerprintedBackup[];
  readonly #content: BackupContainmentChecker<FingerprintedBackup>;
  readonly #position = { term: 0, index: 0, compacted: 0 };
  readonly #members: string[] = [];
  /** Ids of members with a CORRUPT alarm; `0` if no majority had the same data. */
  readonly #corrupt: string[] = [];
  readonly #markers: ReadonlySet<string>;
  readonly #foundMarkers = new Set<string>();
  #hasMarker = false;
  #lastMain = 0;

  /** @param earlier  backups with the same cluster id */
  constructor(earlier: readonly FingerprintedBackup[] = []) {
    this.#earlier = earlier;
    this.#markers = new Set(earlier.flatMap(({ mark }) => mark ?? []));
    this.#content = new BackupContainmentChecker(earlier);
  }

  /** Adds an entry of a database bucket other than `key`, such as `lease`. Must be called before `addRow`. */
  addEntry(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
    if (bucket === 'lease') {
      const mark = Buffer.from(key).toString('hex');
      if (this.#markers.has(mark)) this.#foundMarkers.add(mark);
      this.#hasMarker ||= Lease.decode(value).TTL === markerLeaseTtlSeconds;
    }
    if (bucket === 'alarm') {
      const { memberID, alarm } = AlarmMember.decode(key);
      if (alarm === AlarmType.CORRUPT) this.#corrupt.push(memberID.toString(16));
    }
    this.#content.addEntry(bucket, key, value);
    const name = utf8Text(key);
    if (bucket === 'members') this.#members.push(name);
    if (bucket !== 'meta') return;
    const position = this.#position;
    if (name === 'term' || name === 'consistent_index')
      position[name === 'term' ? 'term' : 'index'] = Number(Buffer.from(value).readBigUInt64BE());
    else if (name === 'scheduledCompactRev' || name === 'finishedCompactRev')
      position.compacted = Math.max(position.compacted, parseRevisionKey(value)?.main ?? 0);
  }

  addRow({ main, sub, tombstone, value }: RevisionRow): void {
    this.#lastMain = main;
    // A restore that bumps the revision adds an empty row.
    if (value.length > 0) this.#content.addRow(main, sub, crc32c(tombstone ? 1 : 0, value));
  }

  /** Whether the cluster has been backed up before, to any location. */
  get hasMarkerLease(): boolean {
    return this.#hasMarker;
  }

  /** Marker leases of earlier backups that are in the snapshot. */
  get foundMarkerLeases(): bigint[] {
    return [...this.#foundMarkers].map(markerToLeaseId);
  }

  /**
   * Returns the earlier backups whose data the snapshot provably contains: the snapshot has their marker lease, or
   * matches their content checksum (`containment-proof.ts`). The lease of an `unmarked` backup is ignored, since the
   * backup job may have found that lease unreliable and then failed to revoke it.
   */
  contained(): FingerprintedBackup[] {
    const byContent = this.#content.contained;
    return this.#earlier.filter(
      (one) => (one.unmarked !== true && this.#foundMarkers.has(one.mark ?? '')) || byContent.has(one),
    );
  }

  /**
   * Whether the snapshot may come from a corrupt member. This is uncertain because a CORRUPT alarm names a member, but
   * a snapshot does not say which member it is from.
   */
  get mayBeCorrupt(): boolean {
    return this.#corrupt.some((id) => id === '0' || this.#members.includes(id));
  }

  /** Revision of the newest row, or of a compaction that removed that row. */
  get revision(): number {
    return Math.max(this.#lastMain, this.#position.compacted);
  }

  /** @param withoutContent  the backup is encrypted, or the snapshot has only a part of the rows */
  trace(withoutContent: boolean): Fingerprint {
    return {
      ...this.#position,
      below: 0,
      keys: '',
      tail: `${this.#lastMain.toString(16)}.0`,
      ...(withoutContent ? {} : { content: this.#content.text }),
    };
  }

  /**
   * Returns a backup from the history that this snapshot continues; undefined if the snapshot starts a new history. The
   * catalog may already list a later backup, made by a faster machine.
   */
  findPredecessor(revision = this.revision): FingerprintedBackup | undefined {
    const here = { revision, trace: this.trace(true) };
    const isBefore = (one: FingerprintedBackup): boolean => one.trace.index <= here.trace.index;
    const continues = (proven: FingerprintedBackup): boolean =>
      this.#earlier.every((one) => {
        if (backupHistoryId(one) !== backupHistoryId(proven)) return true;
        // Every store contains an empty backup, also one that was wiped after `one`.
        if (!isBefore(one)) return (proven.revision > 1 || one.revision <= 1) && canPositionPrecede(here, one);
        // If `one` is newer than `proven`, this snapshot lacks the marker lease that was granted right after backup
        // `one`. If the raft term has changed since `one`, assume that the cluster has lost that backup's writes.
        // Within one term no writes are lost, so the snapshot was simply taken just before the lease was granted.
        const isLost =
          one.trace.index > proven.trace.index && one.unmarked !== true && one.trace.term !== here.trace.term;
        return canPositionPrecede(one, here) && !isLost;
      });
    return this.contained()
      .sort((a, b) => b.trace.index - a.trace.index)
      .find(continues);
  }
}

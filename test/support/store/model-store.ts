/**
 * A minimal in-memory MVCC store for backup tests. It has key versions, compactions and a raft position, and can be fed
 * to a `Fingerprinter` like a real snapshot.
 */
import { encodeRevisionKey } from '../../../src/store/bbolt/revision-key.ts';
import { AlarmMember } from '../../../src/api/gen/etcdserverpb.ts';
import { Lease } from '../../../src/api/gen/leasepb.ts';
import { KeyValue } from '../../../src/api/gen/mvccpb.ts';
import type { BucketName, RevisionRow } from '../../../src/store/backend.ts';
import type { StoreContent } from '../../../src/store/bbolt/bolt-store.ts';
import { markerLeaseTtlSeconds } from '../../../src/backup/lineage/containment-proof.ts';
import type { Fingerprinter } from '../../../src/backup/lineage/fingerprint.ts';
import { Role, User } from '../../../src/api/gen/authpb.ts';

interface StoredRow {
  readonly main: number;
  readonly key: string;
  readonly tombstone: boolean;
  readonly created: number;
  readonly version: number;
  readonly value: string;
  readonly leased: boolean;
}

/** A linked list of all writes, including compacted ones, from the newest to the oldest. */
interface Writes {
  readonly row: StoredRow;
  readonly before: Writes | undefined;
}

/** The lease id that all leased keys share. */
export const keyLease = 7n;

const u64 = (n: number | bigint): Buffer => {
  const b = Buffer.alloc(8);
  b.writeBigUInt64BE(BigInt(n));
  return b;
};

export class ModelStore {
  term = 2;
  index = 4;
  revision = 1;
  compacted = 0;
  members: readonly string[] = ['a1', 'b1', 'c1'];
  rows: readonly StoredRow[] = [];
  leases: readonly bigint[] = [];
  /** Members with a CORRUPT alarm. */
  alarms: readonly bigint[] = [];
  writes: Writes | undefined;
  /** The users and roles, sorted, such as `role 1` and `user 2`. */
  access: readonly string[] = [];
  accessChanges = 0;

  /** Adds a user or role, or deletes it if it exists. */
  toggleAccess(name: string): void {
    this.index++;
    this.accessChanges++;
    this.access = this.access.includes(name)
      ? this.access.filter((one) => one !== name)
      : [...this.access, name].sort();
  }

  put(key: string, value: string, leased = false): void {
    this.index++;
    this.revision++;
    const last = this.rows.findLast((row) => row.key === key);
    const lives = last !== undefined && !last.tombstone;
    const [created, version] = lives ? [last.created, last.version + 1] : [this.revision, 1];
    this.#add({ main: this.revision, key, tombstone: false, created, version, value, leased });
  }

  #add(row: StoredRow): void {
    this.rows = [...this.rows, row];
    this.writes = { row, before: this.writes };
  }

  delete(key: string): void {
    this.index++;
    const last = this.rows.findLast((row) => row.key === key);
    if (last === undefined || last.tombstone) return;
    this.revision++;
    this.#add({ ...last, main: this.revision, tombstone: true, created: 0, version: 0, value: '' });
  }

  /** Simulates a raft entry that writes no key, such as a lease grant or a membership change. */
  idle(): void {
    this.index++;
  }

  grant(lease: bigint): void {
    this.index++;
    this.leases = [...this.leases, lease];
  }

  revoke(lease: bigint): void {
    this.index++;
    this.leases = this.leases.filter((one) => one !== lease);
  }

  elect(): void {
    this.term++;
    this.index++;
  }

  /** Simulates `--force-new-cluster` on the first member, followed by the addition of two new members. */
  force(): void {
    this.elect();
    this.index += 4;
    this.members = [this.members[0] ?? '', `b${this.index}`, `c${this.index}`];
  }

  compact(): void {
    this.index++;
    this.compacted = this.revision;
    const newest = new Map(this.rows.map((row) => [row.key, row]));
    this.rows = this.rows.filter((row) => newest.get(row.key) === row && !row.tombstone);
  }

  copy(): ModelStore {
    return Object.assign(new ModelStore(), this);
  }

  /** Returns the store as `snapshot restore` would leave it, with the same data and a new raft log. */
  restored(): ModelStore {
    return Object.assign(this.copy(), { term: 2, index: 4 });
  }

  /** Feeds `tracer` the store's metadata, and the key versions written after the revision `after`. */
  show(tracer: Fingerprinter, after = 0): void {
    for (const memberID of this.alarms)
      tracer.addEntry('alarm', AlarmMember.encode({ memberID, alarm: 2 }), Buffer.alloc(0));
    for (const lease of this.leases) tracer.addEntry('lease', u64(lease), Buffer.alloc(0));
    for (const id of this.members) tracer.addEntry('members', Buffer.from(id), Buffer.from('{}'));
    tracer.addEntry('meta', Buffer.from('consistent_index'), u64(this.index));
    if (this.compacted > 0)
      tracer.addEntry('meta', Buffer.from('finishedCompactRev'), encodeRevisionKey(this.compacted, 0));
    tracer.addEntry('meta', Buffer.from('term'), u64(this.term));
    for (const row of this.rowsAfter(after)) tracer.addRow(row);
  }

  rowsAfter(after: number): (RevisionRow & { readonly lease: bigint })[] {
    return this.rows
      .filter(({ main }) => main > after)
      .map(({ main, key, tombstone, created, version, value, leased }) => {
        const lease = leased && !tombstone ? keyLease : 0n;
        const fields = { createRevision: created, modRevision: main, version, value: Buffer.from(value), lease };
        return {
          main,
          sub: 0,
          tombstone,
          lease,
          value: KeyValue.encode({ key: Buffer.from(key), ...(tombstone ? {} : fields) }),
        };
      });
  }

  /** The keys at a revision, each with its value and mod revision, sorted. */
  keysAt(revision: number): string[] {
    const newest = new Map<string, StoredRow>();
    for (let at = this.writes; at !== undefined; at = at.before)
      if (at.row.main <= revision && !newest.has(at.row.key)) newest.set(at.row.key, at.row);
    return [...newest.values()].flatMap((row) => (row.tombstone ? [] : `${row.key}=${row.value}@${row.main}`)).sort();
  }

  /** Returns the content that a snapshot of this store would have. */
  content(): StoreContent {
    const leases = [keyLease, ...this.leases].sort((a, b) => Number(a - b));
    const compactions = this.compacted === 0 ? [] : ['finishedCompactRev', 'scheduledCompactRev'];
    const names = (kind: string): Buffer[] =>
      this.access.filter((name) => name.startsWith(kind)).map((name) => Buffer.from(name));
    const buckets: Partial<Record<BucketName, [Uint8Array, Uint8Array][]>> = {
      lease: leases.map((ID) => [u64(ID), Lease.encode({ ID, TTL: ID === keyLease ? 3600 : markerLeaseTtlSeconds })]),
      authRoles: names('role').map((name) => [name, Role.encode({ name })]),
      authUsers: names('user').map((name) => [name, User.encode({ name })]),
      meta: compactions.map((name) => [Buffer.from(name), encodeRevisionKey(this.compacted, 0)]),
    };
    const rows = (): ReturnType<StoreContent['rows']> => {
      const left = this.rowsAfter(0).values();
      return { next: () => left.next().value, close: () => undefined };
    };
    return {
      path: 'model',
      rows,
      entries: (name) => buckets[name] ?? [],
      walk: (name) => (buckets[name] ?? []).values(),
    };
  }
}

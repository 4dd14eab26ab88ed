/**
 * Decides whether a member starts from its store (`db.store`), from the bbolt file (`db`), or not at all. Pure.
 *
 *   db                              store            choice
 *   placeholder, missing or export  matches the WAL  store
 *   export that matches the WAL     does not         db: a copy was restored over the directory
 *   changed, and matches the WAL    any              db
 *   changed, and corrupt            matches the WAL  store; the file is kept as `db.damaged`
 *
 * Everything else is refused. An I/O or permission error says nothing about a file's content, so it is never a reason
 * to use the other database.
 */
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { decodeConfChangeEntry } from '../../raft/confchange/codec.ts';
import type { Snapshot } from '../../raft/types.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { NewerFormatError } from '../../store/revlog/format-error.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { LocalRaftLog } from './bootstrap-options.ts';
import { UnusableDataError } from './data-dir.ts';
import type { DatabaseFileKind } from './database-file.ts';

/** The last raft entry that a database has applied. The term is 0 if unknown: etcd 3.4 did not store it. */
export interface DatabasePosition {
  readonly path: string;
  readonly index: number;
  readonly term: number;
  /** Only for a bbolt file; see `readKnownMemberIds`. */
  readonly memberIds?: readonly string[];
}

/** What a data directory contains. A part that could not be read is represented by its error. */
export interface DataDirFacts {
  readonly kind: DatabaseFileKind;
  readonly walDir: string;
  /** Undefined if there is no WAL. */
  readonly raft: (LocalRaftLog & { readonly snapshot?: Snapshot | undefined }) | Error | undefined;
  /** Whether the database of the newest raft snapshot was received from a leader, and is ready to be installed. */
  readonly hasReceivedDatabase: boolean;
  /** A missing store is at index 0. */
  readonly store: DatabasePosition | Error;
  readonly hasStore: boolean;
  /** Undefined if `db` is missing or the placeholder. */
  readonly db: DatabasePosition | Error | undefined;
}

export type DatabaseChoice =
  | { readonly use: 'store'; readonly corruptDb?: Error }
  | { readonly use: 'db'; readonly storeProblem?: Error }
  | { readonly use: 'neither'; readonly error: Error };

export function chooseDatabase(facts: DataDirFacts, forcesNewCluster = false): DatabaseChoice {
  const { kind, db, store } = facts;
  if (store instanceof NewerFormatError) return { use: 'neither', error: store };
  const storeProblem = findProblem(facts, store);
  const dbProblem = db && (findProblem(facts, db) ?? (forcesNewCluster ? undefined : findIdentityProblem(facts)));
  if (kind === 'store' || kind === 'none') {
    if (storeProblem === undefined) return { use: 'store' };
    const isStoreWrong = storeProblem instanceof StoreCorruptError || storeProblem instanceof UnusableDataError;
    return isStoreWrong && db !== undefined && dbProblem === undefined
      ? { use: 'db', storeProblem }
      : { use: 'neither', error: storeProblem };
  }
  if (dbProblem === undefined) return { use: 'db' };
  const isStoreCurrent = facts.hasStore && facts.raft !== undefined && storeProblem === undefined;
  const refuse = (message: string): DatabaseChoice => ({
    use: 'neither',
    error: new UnusableDataError(message, { cause: dbProblem }),
  });
  if (dbProblem instanceof BoltFormatError)
    return isStoreCurrent
      ? { use: 'store', corruptDb: dbProblem }
      : refuse(`the bbolt file cannot be imported, and no store matches the WAL: ${dbProblem.message}`);
  if (isStoreCurrent && dbProblem instanceof UnusableDataError && dbProblem.reason === 'storeBehindSnapshot')
    return refuse(`${dbProblem.message}. db.store matches the WAL: to continue with it, move db to another directory`);
  return { use: 'neither', error: dbProblem };
}

function findProblem(facts: DataDirFacts, database: DatabasePosition | Error): Error | undefined {
  const { raft, walDir, hasReceivedDatabase } = facts;
  if (database instanceof Error) return database;
  if (raft instanceof Error) return raft;
  if (hasReceivedDatabase && database.index < (raft?.snapshotIndex ?? 0)) return undefined;
  return findWalMismatch(database, raft, walDir);
}

/** Importing `db` replaces the store, so the file's identity must be checked first. */
function findIdentityProblem({ db, raft, walDir }: DataDirFacts): Error | undefined {
  if (db === undefined || db instanceof Error || raft === undefined || raft instanceof Error) return undefined;
  if (!isOfAnotherCluster(db.memberIds ?? [], db, raft.wal, raft.snapshot)) return undefined;
  return new UnusableDataError(
    `${db.path} belongs to another cluster than the WAL in ${walDir}: check --wal-dir. If the file was copied here, move it to another directory; a snapshot needs \`snapshot restore\``,
    { reason: 'walOfAnotherMember' },
  );
}

/** Whether a database at `index` does not know the WAL's member, although it has applied the entry that adds it. */
export function isOfAnotherCluster(
  memberIds: readonly string[],
  { index, term }: Pick<DatabasePosition, 'index' | 'term'>,
  wal: LocalRaftLog['wal'],
  snapshot: Snapshot | undefined,
): boolean {
  const memberId = Metadata.decode(wal.metadata).NodeID;
  if (memberIds.length === 0 || memberIds.includes(formatIdAsHex(memberId))) return false;
  const { confState, index: snapshotIndex = 0 } = snapshot?.metadata ?? {};
  // etcd 3.4, which stores no term, leaves the former members in a restored database. Its log has one entry per member.
  if (term === 0 && index === snapshotIndex && index === confState?.voters.length) return false;
  if (confState && index >= snapshotIndex && [...confState.voters, ...confState.learners].includes(memberId))
    return true;
  const applied = wal.entries.filter((entry) => entry.Index <= index);
  return applied.some((entry) => decodeConfChangeEntry(entry)?.changes.some(({ nodeId }) => nodeId === memberId));
}

const mismatchAdvice =
  'Check --wal-dir and its mount, and restore a copy of the files only into an empty directory. If the WAL is lost, keep this directory, and replace the member if the cluster has others; otherwise follow docs/runbooks/damaged-data.md';

/** Returns why the WAL cannot bring a database up to date (rules D-6, F-6); undefined if it can. */
export function findWalMismatch(
  { path, index, term }: DatabasePosition,
  raft: LocalRaftLog | undefined,
  walDir: string,
): UnusableDataError | undefined {
  if (raft === undefined)
    return index === 0
      ? undefined
      : new UnusableDataError(
          `${path} holds data up to raft index ${index}, but there is no WAL in ${walDir}: acknowledged writes would be lost. ${mismatchAdvice}`,
          { reason: 'walMissing' },
        );
  if (index < raft.snapshotIndex)
    return new UnusableDataError(
      `failed to find database snapshot file (snap: snapshot file doesn't exist): ${path} reaches raft index ${index}, but the newest snapshot is at index ${raft.snapshotIndex}`,
      { reason: 'storeBehindSnapshot' },
    );
  if (index > raft.wal.lastIndex)
    return new UnusableDataError(
      `the WAL in ${walDir} ends at raft index ${raft.wal.lastIndex}, which is behind the store ${path} (${index}): acknowledged writes would be lost. ${mismatchAdvice}`,
      { reason: 'walBehindStore' },
    );
  const logged = termAtIndex(raft, index);
  if (index === 0 || term === 0 || term === logged) return undefined;
  return new UnusableDataError(
    `${path} and the WAL in ${walDir} do not belong together: raft index ${index} has term ${term} in the store and ${logged} in the WAL. ${mismatchAdvice}`,
    { reason: 'walStoreMismatch' },
  );
}

/** The term of an entry; `index` must be between the log's snapshot and its last entry, inclusive. */
export const termAtIndex = ({ wal, snapshotIndex, snapshotTerm }: LocalRaftLog, index: number): number =>
  wal.entries[index - snapshotIndex - 1]?.Term ?? snapshotTerm;

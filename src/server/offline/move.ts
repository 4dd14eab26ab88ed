/**
 * `migrate-from-etcd` and `migrate-to-etcd`: convert a member's data directory between the two
 * programs. The raft log and snapshot files have the same format in both and are copied; only the
 * store is built anew, at the same raft position. So the member keeps its id, cluster, revision,
 * history, leases and users, and continues as after a restart.
 *
 * The old directory is never changed.
 */
import { tooOldToJoin } from '../membership/remote-cluster.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { utf8, utf8Text } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import { applyChange } from '../../raft/confchange/changer.ts';
import { changeOf } from '../../raft/confchange/codec.ts';
import { confStateOf } from '../../raft/confchange/config.ts';
import { restoreConfig } from '../../raft/confchange/restore.ts';
import { emptyConfState, ConfChangeType, type ConfState, type MemberId, type Snapshot } from '../../raft/types.ts';
import { copyFile, copyTree } from '../bootstrap/copy-tree.ts';
import { type DataPaths, stripped } from '../bootstrap/data-dir.ts';
import { othersRanName } from '../bootstrap/forced.ts';
import { soleByChoiceName } from '../bootstrap/sole-note.ts';
import type { ClusterMember } from '../membership/cluster.ts';
import { confStateOfMembers, membersIn, withoutStrangers } from '../membership/conf-state.ts';
import { forcedOutName } from '../membership/forced-out.ts';
import { decodeMember, decodeMemberContext, memberJson } from '../membership/member-json.ts';
import { goneOnWithoutName, splitOffName } from '../membership/note-names.ts';
import { BoltError, BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { importBolt } from '../../store/bbolt/import-bolt.ts';
import { buildBackend } from '../../store/revlog/build-backend.ts';
import { defaultBackendOptions } from '../../store/revlog/log-backend.ts';
import { confStateJson, decodeMetaIndex, encodeMetaIndex } from '../../store/revlog/meta.ts';
import { isUnknownSnapshot } from '../snap/recover.ts';
import { SnapshotError, Snapshotter } from '../snap/snapshotter.ts';
import { WalError } from '../wal/errors.ts';
import { lostEntriesName } from '../wal/lost-entries.ts';
import { listSegments, readWal, type Replay, segmentsFrom } from '../wal/replay.ts';
import { makeDirs, parentOf } from '../../store/files.ts';
import { offline, OfflineError } from './errors.ts';
import { openMemberDir } from './member-dir.ts';
import { beginDataDir, checkNewDataDir, type NewDataDir } from './new-data-dir.ts';
import { hasFormerRequests, writeShortLog } from './short-log.ts';
import { storageVersion } from './snapshot-status.ts';
import { openStore } from './store.ts';
import type { Tool } from './tool.ts';
import { writeBolt } from './write-bolt.ts';

export interface MoveOptions {
  readonly dataDir: string;
  /** Empty when the log is inside the data directory. */
  readonly walDir: string;
  /** The new directory; must be empty or absent. */
  readonly to: string;
  /** Empty for a log inside the new directory. */
  readonly toWalDir: string;
  /**
   * Whether all members of the cluster are stopped and converted, which is required for clusters of
   * old versions.
   */
  readonly wholeCluster?: boolean;
}

export interface Moved {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly revision: number;
  readonly rows: number;
  /** The store's position in the raft log, where the member continues. */
  readonly consistentIndex: number;
}

/** Length of one slice of the import, ms. */
const importSliceMs = 50;

/** @throws OfflineError */
export function migrateFromEtcd(tool: Tool, options: MoveOptions): Promise<Moved> {
  return move(tool, options, 'etcd', (old, raft, paths) => buildFromEtcd(tool, old, raft, paths.backendDir));
}

/**
 * Refuses to convert a single member of an old cluster. A 3.7 member publishes its name with an
 * entry at which a 3.4 member crashes, again at each start; and 3.7 cannot read the entry with
 * which 3.5 members publish theirs.
 * @throws OfflineError for the database of such a cluster
 */
function refuseOldCluster(tool: Tool, database: string): void {
  const file = tool.disk.open(database, { write: false });
  try {
    const store = new BoltStore(new BoltReader(file, { onDamage: tool.salvage?.leftOut }));
    const version = [...store.entries('cluster')].find(([key]) => utf8Text(key) === 'clusterVersion')?.[1];
    if (version === undefined || tooOldToJoin(utf8Text(version)) === undefined || readMembers(store).length < 2) return;
  } finally {
    file.close();
  }
  throw new OfflineError(
    'this is one of several members of a cluster older than 3.6, which would stop beside it: upgrade the cluster first, or stop and move all members ' +
      'and say so with --whole-cluster',
  );
}

/** Builds a store in `dir` from etcd's database in `old`. @throws OfflineError, BoltError */
export async function buildFromEtcd(
  tool: Tool,
  old: DataPaths,
  raft: RaftState,
  dir: string,
): Promise<{ readonly rows: number; readonly revision: number; readonly consistentIndex: number }> {
  const file = tool.disk.open(databaseOf(tool, old, raft), { write: false });
  try {
    const store = new BoltStore(new BoltReader(file, { onDamage: tool.salvage?.leftOut }));
    const position = positionOf(store, raft);
    const confState = confStateAt(raft, store, position.index);
    const builder = buildBackend({ ...defaultBackendOptions, disk: tool.disk, clock: tool.clock, log: tool.storageLog, dir });
    const { rows, last } = await importBolt(store, builder, {
      clock: tool.clock,
      sliceMs: importSliceMs,
      entry: (bucket, _key, value) => (bucket === 'members' ? withRole(value, confState) : value),
      progress: (bytes) => tool.progress?.({ what: 'copy', bytes, totalBytes: store.reader.sizeBytes }),
    });
    builder.addEntry('meta', utf8('term'), encodeMetaIndex(position.term));
    // After a restore, etcd keeps the former members here until the next change. Our store reads
    // its members from here, so write the current ones.
    builder.addEntry('meta', utf8('confState'), confStateJson(confState));
    await builder.finish();
    return { rows, revision: last?.main ?? 1, consistentIndex: position.index };
  } finally {
    file.close();
  }
}

/** @throws OfflineError */
export function migrateToEtcd(tool: Tool, options: MoveOptions): Promise<Moved> {
  return move(tool, options, 'tsetcd', async (old, raft, paths) => {
    const store = await openStore(tool, old.backendDir, { locked: true });
    try {
      const position = positionOf(store, raft);
      await writeBolt(tool, store, paths.backendDir);
      if (hasFormerRequests(raft.wal, position.index)) await writeShortLog(tool, paths, { wal: raft.wal, store, position });
      let rows = 0;
      let revision = 1;
      const scan = store.rows();
      for (let row = scan.next(); row !== undefined; row = scan.next()) {
        rows++;
        revision = row.main;
      }
      scan.close();
      return { rows, revision, consistentIndex: position.index };
    } finally {
      store.close();
    }
  });
}

/** The raft log and snapshots of the old directory. */
export interface RaftState {
  readonly wal: Replay;
  readonly snapshot: Snapshot | undefined;
  readonly snapshotIndex: number;
  readonly snapshotTerm: number;
}

type StoreMove = (old: DataPaths, raft: RaftState, paths: DataPaths) => Promise<Omit<Moved, 'memberId' | 'clusterId'>>;

function move(tool: Tool, options: MoveOptions, kind: 'etcd' | 'tsetcd', moveStore: StoreMove): Promise<Moved> {
  return offline(async () => {
    const { disk } = tool;
    const to = stripped(options.to);
    const toWalDir = options.toWalDir === '' ? '' : stripped(options.toWalDir);
    const old = await openMemberDir(tool, options.dataDir, options.walDir, { reads: true });
    let made: NewDataDir | undefined;
    try {
      // After a clean stop, tsetcd leaves etcd's file here, and its own store beside it.
      const left = kind === 'tsetcd' && disk.stat(`${old.paths.backendDir}.store`) !== undefined;
      if (old.kind !== kind && !left)
        throw new OfflineError(
          kind === 'etcd'
            ? `${old.paths.dataDir} is a data directory of tsetcd already`
            : `${old.paths.dataDir} is a data directory of etcd already`,
        );
      checkNewDataDir(disk, to, toWalDir);
      const raft = readRaftState(tool, old.paths);
      const { NodeID: memberId, ClusterID: clusterId } = Metadata.decode(raft.wal.metadata);
      if (kind === 'etcd' && options.wholeCluster !== true) refuseOldCluster(tool, databaseOf(tool, old.paths, raft));
      made = beginDataDir(disk, to, toWalDir);
      const { paths } = made;
      const moved = await moveStore(old.paths, raft, paths);
      copyTree(disk, `${old.paths.dataDir}/fixtures`, `${paths.dataDir}/fixtures`);
      if (disk.stat(paths.walDir) === undefined) copyRaft(disk, old.paths, paths, raft.snapshotIndex);
      copyNotes(disk, old.paths, paths);
      made.complete();
      return { memberId, clusterId, ...moved };
    } finally {
      made?.release();
      old.release();
    }
  });
}

/** @throws OfflineError */
export function readRaftState(tool: Pick<Tool, 'disk' | 'storageLog'>, paths: DataPaths): RaftState {
  const { disk, storageLog: log } = tool;
  if (disk.stat(paths.walDir) === undefined || listSegments(disk, paths.walDir).length === 0)
    throw new OfflineError(`stat ${paths.walDir}: no such file or directory`, {
      hint: 'a WAL that lies elsewhere is given with --wal-dir',
    });
  try {
    const snapshotter = new Snapshotter({ disk, dir: paths.snapDir, log });
    for (const name of snapshotter.names()) {
      const wal = readBehind(disk, paths.walDir, name);
      if (wal !== undefined) return { wal, snapshot: snapshotter.read(name), snapshotIndex: name.index, snapshotTerm: name.term };
    }
    return { wal: readWal(disk, paths.walDir, { index: 0, term: 0 }), snapshot: undefined, snapshotIndex: 0, snapshotTerm: 0 };
  } catch (error) {
    if (error instanceof WalError || error instanceof SnapshotError) throw new OfflineError(error.message, { cause: error });
    throw error;
  }
}

/**
 * Reads the log after a snapshot, which is all that a start needs; older segments may be missing or
 * damaged. Undefined when the log does not contain the snapshot's position.
 */
function readBehind(disk: Disk, walDir: string, { index, term }: { readonly index: number; readonly term: number }): Replay | undefined {
  try {
    return readWal(disk, walDir, { index, term });
  } catch (error) {
    if (isUnknownSnapshot(error)) return undefined;
    throw error;
  }
}

/** The store's position in the raft log, verified with the log. @throws OfflineError */
function positionOf(store: StoreContent, raft: RaftState): { readonly index: number; readonly term: number } {
  let index = 0;
  let term = 0;
  for (const [key, value] of store.walk('meta')) {
    if (utf8Text(key) === 'consistent_index' && value.length === 8) index = decodeMetaIndex(value);
    if (utf8Text(key) === 'term' && value.length === 8) term = decodeMetaIndex(value);
  }
  if (index < raft.snapshotIndex)
    throw new OfflineError(
      `failed to find database snapshot file (snap: snapshot file doesn't exist): ${store.path} reaches raft index ${index}, but the newest snapshot is at ${raft.snapshotIndex}`,
    );
  if (index > raft.wal.lastIndex)
    throw new OfflineError(`the raft log ends at index ${raft.wal.lastIndex}, before what ${store.path} holds (${index})`);
  const inLog = index === raft.snapshotIndex ? raft.snapshotTerm : raft.wal.entries[index - raft.snapshotIndex - 1]?.Term;
  // etcd 3.4 and older stored no term.
  if (term !== 0 && inLog !== undefined && inLog !== term)
    throw new OfflineError(`${store.path} and the raft log do not belong together: index ${index} has term ${term} and ${inLog}`);
  return { index, term: inLog ?? term };
}

/**
 * The voters after all entries up to `index`, as far as the store's member list shows them. In
 * stores of etcd 3.5, which name no version, a promoted member may still be a learner, so the log
 * is used, too.
 *
 * @throws OfflineError
 */
function confStateAt(raft: RaftState, store: StoreContent, index: number): ConfState {
  const members = readMembers(store);
  if (members.length > 0 && storageVersion(store.entries('meta')) !== '') return confStateOfMembers(members);
  const logged = loggedConfState(raft, index);
  return members.length === 0 ? logged : withoutStrangers(logged, new Set(members.map((m) => m.id)));
}

/** @throws BoltError  for malformed entries, since the format has no checksums */
function readMembers(store: StoreContent): ClusterMember[] {
  try {
    return membersIn(store);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new BoltError({ path: store.path, what: `bucket members: ${error.message}` });
  }
}

/** A member's entry, with a promotion that etcd 3.5 did not record. */
function withRole(entry: Uint8Array, confState: ConfState): Uint8Array {
  const member = decodeMember(entry);
  return member.isLearner && confState.voters.includes(member.id) ? utf8(memberJson({ ...member, isLearner: false })) : entry;
}

/**
 * The configuration by the log alone. It may contain ids that never became members, since the log
 * does not show whether a change was refused at apply.
 */
function loggedConfState(raft: RaftState, index: number): ConfState {
  const start = restoreConfig(raft.snapshot?.metadata?.confState ?? emptyConfState());
  if (start.config === undefined) throw new OfflineError(`the snapshot's configuration cannot be: ${start.refused}`);
  let { config } = start;
  for (const entry of raft.wal.entries) {
    if (entry.Index > index) break;
    const change = changeOf(entry);
    if (change === undefined) continue;
    // An existing id is never added again; only a learner may be promoted.
    const changes = change.changes.filter(
      ({ type, nodeId }) =>
        !(type === ConfChangeType.ConfChangeAddLearnerNode && config.voters.has(nodeId)) &&
        !(type === ConfChangeType.ConfChangeAddNode && config.learners.has(nodeId) && !isPromotion(change.context)),
    );
    if (changes.length < change.changes.length && changes.length === 0) continue;
    config = applyChange(config, { ...change, changes }).config ?? config;
  }
  return confStateOf(config);
}

function isPromotion(context: Uint8Array): boolean {
  try {
    return decodeMemberContext(context).isPromote;
  } catch {
    return false;
  }
}

/**
 * The path of etcd's database. If a crash happened after a snapshot was received, this is the file
 * that came with it.
 */
function databaseOf(tool: Tool, old: DataPaths, raft: RaftState): string {
  const received = new Snapshotter({ disk: tool.disk, dir: old.snapDir, log: tool.storageLog }).databasePath(raft.snapshotIndex);
  if (tool.disk.stat(received) === undefined) return old.backendDir;
  const file = tool.disk.open(old.backendDir, { write: false });
  try {
    const current = new BoltStore(new BoltReader(file));
    for (const [key, value] of current.walk('meta'))
      if (utf8Text(key) === 'consistent_index' && value.length === 8 && decodeMetaIndex(value) >= raft.snapshotIndex) return old.backendDir;
    return received;
  } finally {
    file.close();
  }
}

/**
 * Copies the snapshots, and the raft log from the newest one on. Older segments are omitted: etcd
 * reads every segment it finds, and these may be damaged or have gaps.
 */
function copyRaft(disk: Disk, from: DataPaths, to: DataPaths, snapshotIndex: number): void {
  for (const name of disk.list(from.snapDir))
    if (/^[0-9a-f]{16}-[0-9a-f]{16}\.snap$/.test(name)) copyFile(disk, `${from.snapDir}/${name}`, `${to.snapDir}/${name}`);
  copyWal(disk, from.walDir, to.walDir, snapshotIndex);
}

/**
 * Copies the notes that decide whether the member may start, and whom it believes after a rescue. An etcd
 * ignores them, but the directory may be converted back.
 */
function copyNotes(disk: Disk, from: DataPaths, to: DataPaths): void {
  for (const name of [forcedOutName, soleByChoiceName, othersRanName, splitOffName, goneOnWithoutName])
    copyTree(disk, `${from.memberDir}/${name}`, `${to.memberDir}/${name}`);
  copyTree(disk, `${from.walDir}/${lostEntriesName}`, `${to.walDir}/${lostEntriesName}`);
  disk.syncDir(to.walDir);
}

/** Copies and syncs the log in a temporary folder, and renames that at the end. */
function copyWal(disk: Disk, from: string, to: string, snapshotIndex: number): void {
  const building = `${to}.tmp`;
  disk.removeTree(building);
  makeDirs(disk, building, 0o700);
  for (const { name } of segmentsFrom(disk, from, snapshotIndex)) copyFile(disk, `${from}/${name}`, `${building}/${name}`);
  disk.syncDir(building);
  disk.rename(building, to);
  disk.syncDir(parentOf(to));
}

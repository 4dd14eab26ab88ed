/**
 * `snapshot restore`: creates the data directory of a member of a new cluster from a snapshot.
 * Revisions, leases, users and alarms come from the snapshot; members, ids and the raft log are new.
 * With N members in the new cluster, the directory contains:
 *
 *   member/snap/db                 a placeholder file without data, or with `exportsBbolt` the store as a bbolt file
 *   member/snap/db.store           the store, at consistent index N and term 1
 *   member/snap/0…1-N.snap         a raft snapshot with the membership at index N
 *   member/wal                     N configuration changes that add the members, a hard state that commits them,
 *                                  and the record of the raft snapshot
 */
import { AlarmMember, AlarmType, Metadata } from '../../api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { ProtoDecodeError } from '../../api/proto-io.ts';
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import {
  type ConfState,
  ConfChangeType,
  type Entry,
  EntryType,
  type HardState,
  type MemberId,
} from '../../raft/types.ts';
import { type DataDirPaths, restoredMarkerFile, stripTrailingSlashes } from '../bootstrap/data-dir.ts';
import {
  createDatabaseLayout,
  exportTransactionId,
  markDatabaseExported,
  resolveDatabasePath,
} from '../bootstrap/database-file.ts';
import { findInitialClusterProblem } from '../bootstrap/initial-cluster.ts';
import { PeerUrlComparer } from '../bootstrap/url-comparer.ts';
import { parseUrlListFlag, FlagValueError } from '../config/flag-values.ts';
import {
  computeClusterId as makeClusterId,
  formatIdAsHex,
  computeMemberId as makeMemberId,
} from '../membership/ids.ts';
import { formatMemberJson, type ClusterMember } from '../membership/member-json.ts';
import { encodeV2StoreSnapshot } from '../membership/v2-snapshot.ts';
import { type BucketName, corruptRowsMetaKey } from '../../store/backend.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { importBolt } from '../../store/bbolt/import-bolt.ts';
import { encodeRevisionKey } from '../../store/bbolt/revision-key.ts';
import { buildBackend } from '../../store/revlog/build-backend.ts';
import { defaultBackendOptions } from '../../store/revlog/log-backend.ts';
import { encodeConfStateJson, encodeMetaIndex } from '../../store/revlog/meta.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import { WAL } from '../wal/wal.ts';
import { badArgsExitCode, withOfflineToolErrors, OfflineToolError } from './errors.ts';
import { createIncompleteDataDir, checkNewDataDir, type IncompleteDataDir } from './new-data-dir.ts';
import { canHashInBackground, readSnapshotFileLayout, verifySnapshotDigest } from './snapshot-file.ts';
import { openReadOnlyStore } from './store.ts';
import { withIncrementalSyncs } from './syncing-disk.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { writeStoreAsBoltFile } from './write-bolt.ts';

export interface SnapshotRestoreOptions {
  /** The path of the snapshot file. With `skipHashCheck`, it may also be a database file or a store directory. */
  readonly path: string;
  readonly name: string;
  /** The new data directory. If empty, `NAME.etcd` is used. */
  readonly dataDir: string;
  /** The WAL directory. If empty, the WAL is inside the data directory. */
  readonly walDir: string;
  /** The members of the new cluster, such as `a=http://10.0.0.1:2380,b=…`. */
  readonly initialCluster: string;
  readonly initialClusterToken: string;
  /** This member's peer URLs, separated by commas. */
  readonly initialAdvertisePeerUrls: string;
  readonly skipHashCheck: boolean;
  /**
   * The number to add to the snapshot's newest revision. This keeps the restored cluster from reusing revision numbers
   * that clients have already seen with different content.
   */
  readonly bumpRevision: number;
  readonly markCompacted: boolean;
  /** Also writes etcd's bbolt file, so that etcd can start on the directory as well. */
  readonly exportsBbolt?: boolean | undefined;
  /** Makes the first start fail if its `--initial-cluster` names members that `initialCluster` does not. */
  readonly checksFirstStart?: boolean;
  /** Maps the snapshot's content to the content to restore, for example to that of a later revision. */
  readonly content?: ((snapshot: StoreContent) => StoreContent) | undefined;
}

export interface SnapshotRestoreResult {
  readonly dataDir: string;
  readonly walDir: string;
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly rows: number;
  /** The size that counts against the quota. */
  readonly sizeBytes: number;
  /** The newest revision, after adding `bumpRevision`. */
  readonly revision: number;
  /**
   * The snapshot's alarms. The new cluster has them, too, and accepts no writes until they are
   * disarmed.
   */
  readonly alarms: readonly AlarmType[];
}

/** The options that describe the member of the new cluster. */
export type RestoredMemberOptions = Omit<SnapshotRestoreOptions, 'path' | 'skipHashCheck'>;

/**
 * How long the import runs before it yields to the event loop, ms. A long time slice is acceptable, since the process
 * has nothing else to do but show progress.
 */
const importSliceMs = 50;
/** etcdutl takes any amount, so `snapshot restore` refuses only what could overflow the store's 48 bits for a revision. */
const restoreBumpMax = 2 ** 47;

/**
 * Creates a new member's data directory from a snapshot. A failed restore may leave a directory that is marked as
 * incomplete; a server refuses to start on it.
 * @throws OfflineToolError with etcdutl's messages and exit codes
 */
export function restoreSnapshot(
  tool: OfflineToolContext,
  options: SnapshotRestoreOptions,
): Promise<SnapshotRestoreResult> {
  return withOfflineToolErrors(async () => {
    const { disk, log } = tool;
    const { founding, dataDir, walDir } = await prepareRestore(tool, options);
    const shownWalDir = walDir === '' ? `${dataDir}/member/wal` : walDir;
    log.info('restoring snapshot', {
      path: options.path,
      'wal-dir': shownWalDir,
      'data-dir': dataDir,
      'snap-dir': `${dataDir}/member/snap`,
    });
    const source = await openSource(tool, options.path);
    let incomplete: IncompleteDataDir | undefined;
    try {
      incomplete = createIncompleteDataDir(disk, dataDir, walDir);
      const { paths } = incomplete;
      // Create the database files before verifying the snapshot, as etcdutl does. If verification fails, these files
      // remain, so another restore into the same directory is refused.
      createDatabaseLayout(disk, paths.snapDir);
      const built = await verifyAndBuildStore(tool, source, paths, founding, options);
      await writeRaftState(tool, paths, founding);
      // Write the bbolt file last, so that etcd cannot start on a half-restored directory. etcd ignores the
      // `incomplete` marker file, and is only stopped by `member/snap/db` not being a bbolt file yet.
      if (options.exportsBbolt === true) await exportRestoredStore(tool, paths);
      if (options.checksFirstStart === true)
        disk.open(`${paths.memberDir}/${restoredMarkerFile}`, { write: true, create: true }).close();
      incomplete.complete();
      for (const m of founding.members)
        log.info('added member', {
          'cluster-id': formatIdAsHex(founding.clusterId),
          'local-member-id': '0',
          'added-peer-id': formatIdAsHex(m.id),
          'added-peer-peer-urls': m.peerUrls,
          'added-peer-is-learner': m.isLearner,
        });
      log.info('restored snapshot', {
        path: options.path,
        'wal-dir': shownWalDir,
        'data-dir': dataDir,
        'snap-dir': `${dataDir}/member/snap`,
      });
      return { dataDir, walDir: shownWalDir, memberId: founding.memberId, clusterId: founding.clusterId, ...built };
    } finally {
      incomplete?.release();
      source.close();
    }
  });
}

/**
 * Runs the checks of `restoreSnapshot` that do not need the snapshot, so that they fail before gigabytes are
 * downloaded.
 * @throws OfflineToolError
 */
export function checkRestorePreconditions(tool: OfflineToolContext, options: RestoredMemberOptions): Promise<void> {
  return withOfflineToolErrors(async () => void (await prepareRestore(tool, options)));
}

async function prepareRestore(
  tool: OfflineToolContext,
  options: RestoredMemberOptions,
): Promise<{ readonly founding: BootstrapState; readonly dataDir: string; readonly walDir: string }> {
  if (options.bumpRevision > 0 !== options.markCompacted)
    throw new OfflineToolError('--mark-compacted required if --revision-bump > 0', { exitCode: badArgsExitCode });
  if (options.bumpRevision > restoreBumpMax)
    throw new OfflineToolError(`--bump-revision must be at most ${restoreBumpMax}`, {
      exitCode: badArgsExitCode,
      reason: 'flagOutOfRange',
    });
  const founding = await resolveBootstrapState(tool, options);
  const dataDir = options.dataDir === '' ? `${options.name}.etcd` : stripTrailingSlashes(options.dataDir);
  const walDir = options.walDir === '' ? '' : stripTrailingSlashes(options.walDir);
  checkNewDataDir(tool.disk, dataDir, walDir);
  return { founding, dataDir, walDir };
}

interface BootstrapState {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  /** Sorted by id. */
  readonly members: readonly ClusterMember[];
  readonly confState: ConfState;
  readonly commit: number;
}

/** Determines the members of the new cluster. @throws OfflineToolError */
async function resolveBootstrapState(
  tool: OfflineToolContext,
  options: RestoredMemberOptions,
): Promise<BootstrapState> {
  const cluster = new Map<string, string[]>();
  let advertised: string[];
  try {
    advertised = parseUrlListFlag(options.initialAdvertisePeerUrls);
    for (const part of options.initialCluster.split(',')) {
      if (part === '') continue;
      const at = part.indexOf('=');
      const name = at < 0 ? part : part.slice(0, at);
      cluster.set(name, [...(cluster.get(name) ?? []), ...parseUrlListFlag(at < 0 ? '' : part.slice(at + 1))].sort());
    }
  } catch (error) {
    if (!(error instanceof FlagValueError)) throw error;
    throw new OfflineToolError(error.message);
  }
  const urls = new PeerUrlComparer(tool.clock, tool.resolveHost);
  const problem = await findInitialClusterProblem({ name: options.name, cluster, advertised }, urls);
  if (problem !== undefined) throw new OfflineToolError(problem);
  const members = [...cluster]
    .map(([name, peerUrls]): ClusterMember => {
      const id = makeMemberId({ peerUrls, clusterToken: options.initialClusterToken });
      return { id, peerUrls, isLearner: false, name, clientUrls: [] };
    })
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  const own = members.find((m) => m.name === options.name) as ClusterMember;
  return {
    memberId: own.id,
    clusterId: makeClusterId(members.map((m) => m.id)),
    members,
    confState: {
      voters: members.map((m) => m.id),
      learners: [],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    },
    commit: members.length,
  };
}

interface Source {
  /** The approximate number of bytes to copy. */
  readonly bytes: number;
  /** Whether `verify` can run while the content is copied. */
  readonly verifiesInBackground: boolean;
  verify(skipHashCheck: boolean): Promise<void>;
  open(): StoreContent;
  close(): void;
}

const missingHash = 'snapshot missing hash but --skip-hash-check=false';

/** @throws OfflineToolError, DiskError */
async function openSource(tool: OfflineToolContext, path: string): Promise<Source> {
  const stat = tool.disk.stat(resolveDatabasePath(tool.disk, path));
  if (stat === undefined) throw new OfflineToolError(`open ${path}: no such file or directory`);
  if (stat.isDirectory) {
    const store = await openReadOnlyStore(tool, path);
    return {
      bytes: store.sizeBytes,
      verifiesInBackground: false,
      async verify(skip) {
        if (!skip)
          throw new OfflineToolError(missingHash, { hint: `${path} is not a saved snapshot: it has no digest` });
      },
      open: () => store,
      close: () => store.close(),
    };
  }
  const file = tool.disk.open(path, { write: false });
  try {
    const parts = readSnapshotFileLayout(file);
    // A salvage reports what it skips at once, which must not precede the refusal of the whole file.
    const inBackground = parts.digest !== undefined && tool.salvage === undefined && canHashInBackground(file, parts);
    return {
      bytes: parts.databaseBytes,
      verifiesInBackground: inBackground,
      async verify(skip) {
        if (skip) return;
        if (parts.digest === undefined)
          throw new OfflineToolError(missingHash, {
            hint: `${path} is truncated, or is a copy of a database file rather than a saved snapshot`,
          });
        await verifySnapshotDigest(tool, file, parts, { inBackground });
      },
      open: () =>
        new BoltStore(new BoltReader(file, { bytes: parts.databaseBytes, onCorruption: tool.salvage?.leftOut })),
      close: () => file.close(),
    };
  } catch (error) {
    file.close();
    throw error;
  }
}

const replacedBuckets: readonly BucketName[] = ['members', 'members_removed'];
const replacedMeta: readonly string[] = ['consistent_index', 'term', 'confState', corruptRowsMetaKey];

/** Decodes an alarm. Returns NONE for an invalid one, so that the rest can be restored. */
function decodeAlarmType(key: Uint8Array): AlarmType {
  try {
    return AlarmMember.decode(key).alarm;
  } catch (error) {
    if (!(error instanceof ProtoDecodeError)) throw error;
    return AlarmType.NONE;
  }
}

type BuiltStore = Pick<SnapshotRestoreResult, 'rows' | 'sizeBytes' | 'revision' | 'alarms'>;

/**
 * Hashing takes about as long as copying, so both run at once where possible. The outcome is the same as if the digest
 * were checked first: its error takes precedence over any other, and leaves no store behind.
 */
async function verifyAndBuildStore(
  tool: OfflineToolContext,
  source: Source,
  { backendDir: dir, snapDir }: DataDirPaths,
  founding: BootstrapState,
  options: SnapshotRestoreOptions,
): Promise<BuiltStore> {
  const verified = source.verify(options.skipHashCheck);
  if (!source.verifiesInBackground) await verified;
  let isRefused = false;
  const settled = verified.catch(() => void (isRefused = true));
  try {
    return await buildStore(tool, source, dir, founding, options, { verified, isRefused: () => isRefused });
  } catch (error) {
    await settled;
    if (isRefused) {
      tool.disk.removeTree(dir);
      createDatabaseLayout(tool.disk, snapDir);
    }
    await verified;
    throw error;
  }
}

async function buildStore(
  tool: OfflineToolContext,
  source: Source,
  dir: string,
  founding: BootstrapState,
  { bumpRevision: bump, content: changed }: SnapshotRestoreOptions,
  digestCheck: { readonly verified: Promise<void>; readonly isRefused: () => boolean },
): Promise<BuiltStore> {
  const { clock, storageLog } = tool;
  const disk = withIncrementalSyncs(tool.disk);
  // Read the source first, so that an invalid one is found before anything is written.
  const snapshot = source.open();
  const content = changed?.(snapshot) ?? snapshot;
  // Check whether the source member had found corrupt rows. The restored store is intact, so the `meta` key and the
  // alarm that record the corruption are not copied.
  const wasCorrupt = [...content.walk('meta')].some(([key]) => utf8Text(key) === corruptRowsMetaKey);
  const alarms = new Set<AlarmType>();
  const builder = buildBackend({ ...defaultBackendOptions, disk, clock, log: storageLog, dir });
  try {
    const { rows, last } = await importBolt(content, builder, {
      cancelled: digestCheck.isRefused,
      clock,
      sliceMs: importSliceMs,
      entry: (bucket, key, value) => {
        const alarm = bucket === 'alarm' ? decodeAlarmType(key) : AlarmType.NONE;
        const replaced =
          replacedBuckets.includes(bucket) ||
          (wasCorrupt && alarm === AlarmType.CORRUPT) ||
          (bucket === 'meta' &&
            (replacedMeta.includes(utf8Text(key)) || (bump > 0 && utf8Text(key) === 'scheduledCompactRev')));
        if (!replaced && alarm !== AlarmType.NONE) alarms.add(alarm);
        return replaced ? undefined : value;
      },
      progress: (bytes) => tool.progress?.({ what: 'copy', bytes, totalBytes: source.bytes }),
    });
    await digestCheck.verified;
    warnOfReusedMemberId(tool, content, founding);
    let revision = last?.main ?? 0;
    if (bump > 0) {
      revision += bump;
      // Write an empty row to carry the bumped revision. Revision 1 needs none, since an empty store starts there.
      if (revision > 1) builder.addRow({ main: revision, sub: 0, tombstone: false, value: new Uint8Array(0) });
      builder.addEntry('meta', utf8Bytes('scheduledCompactRev'), encodeRevisionKey(revision, 0));
      tool.log.info('bumped the revision and marked everything before it as compacted', {
        'latest-revision': revision,
      });
    }
    for (const m of founding.members)
      builder.addEntry('members', utf8Bytes(formatIdAsHex(m.id)), utf8Bytes(formatMemberJson(m)));
    builder.addEntry('meta', utf8Bytes('consistent_index'), encodeMetaIndex(founding.commit));
    builder.addEntry('meta', utf8Bytes('term'), encodeMetaIndex(1));
    builder.addEntry('meta', utf8Bytes('confState'), encodeConfStateJson(founding.confState));
    await builder.finish();
    return { rows, sizeBytes: builder.sizeBytes(), revision, alarms: [...alarms] };
  } finally {
    builder.abandon();
  }
}

function warnOfReusedMemberId(tool: OfflineToolContext, content: StoreContent, founding: BootstrapState): void {
  const former = [...content.walk('members')].map(([key]) => utf8Text(key));
  if (former.length > 1 && former.includes(formatIdAsHex(founding.memberId)))
    tool.log.warn(
      'this member gets the same ID as in the former cluster: if a member of that cluster ever starts with its old data, the two histories may be mixed. ' +
        'To prevent that, restore with another --initial-cluster-token',
    );
}

async function exportRestoredStore(tool: OfflineToolContext, paths: DataDirPaths): Promise<void> {
  const store = await openReadOnlyStore({ ...tool, salvage: undefined }, paths.backendDir, { locked: true });
  try {
    await writeStoreAsBoltFile(tool, store, paths.databaseFile, { transaction: exportTransactionId(tool.clock, 0) });
  } finally {
    store.close();
  }
  markDatabaseExported(tool.disk, paths.snapDir);
}

async function writeRaftState(
  tool: OfflineToolContext,
  paths: { readonly snapDir: string; readonly walDir: string },
  founding: BootstrapState,
): Promise<void> {
  const { disk, clock, storageLog: log } = tool;
  const { members, confState, commit } = founding;
  const metadata = { confState, index: commit, term: 1 };
  // The members have no names yet; each publishes its own when it starts.
  new Snapshotter({ disk, dir: paths.snapDir, log }).saveSync({
    metadata,
    data: encodeV2StoreSnapshot({ members: members.map((m) => ({ ...m, name: '' })), removed: [], version: undefined }),
  });

  const { promise: failure, reject: onFatal } = Promise.withResolvers<never>();
  const wal = WAL.create(
    { disk, clock, dir: paths.walDir, log, onFatal },
    Metadata.encode({ NodeID: founding.memberId, ClusterID: founding.clusterId }),
  );
  const entries = members.map((m, i): Entry => {
    const change = {
      id: 0n,
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: m.id,
      context: utf8Bytes(formatMemberJson(m)),
    };
    return { Type: EntryType.EntryConfChange, Term: 1, Index: i + 1, Data: ConfChangeCodec.encode(change) };
  });
  const state: HardState = { term: 1, vote: members[0]?.id ?? 0n, commit };
  const written = new Promise<void>((resolve) => {
    wal.save(entries, state, true, () => undefined);
    wal.saveSnapshot(metadata, resolve);
  });
  try {
    await Promise.race([written, failure]);
  } finally {
    await wal.close();
  }
}

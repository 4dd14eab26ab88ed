/** Checks etcd's database, and builds a store from it at the same raft position. */
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { importBolt } from '../../store/bbolt/import-bolt.ts';
import { isRevisionKey, readRevisionKeyMain } from '../../store/bbolt/revision-key.ts';
import { buildBackend } from '../../store/revlog/build-backend.ts';
import { defaultBackendOptions } from '../../store/revlog/log-backend.ts';
import { encodeConfStateJson, encodeMetaIndex } from '../../store/revlog/meta.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { inspectBoltFile, type PersistedRaftState } from '../bootstrap/inspect-data-dir.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import { formatMemberJson } from '../membership/member-json.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import { checkConversion, type ConversionPlan } from './conversion-check.ts';
import type { OfflineToolContext } from './tool-context.ts';

export interface EtcdDataDir {
  readonly paths: DataDirPaths;
  readonly raft: PersistedRaftState;
  readonly forcesNewCluster: boolean;
  readonly dropsV2Keys: boolean;
}

export interface ConvertedStore {
  readonly revision: number;
  readonly rows: number;
  /** The store's position in the raft log, where the member resumes. */
  readonly consistentIndex: number;
}

/** How long the import runs before it yields to the event loop, ms. */
const importSliceMs = 50;

/**
 * @param accept  called after the check and before the first write. It may refuse the conversion by throwing, and
 * otherwise returns the directory for the store
 * @throws OfflineToolError, BoltFormatError
 */
export async function convertEtcdDatabase(
  tool: OfflineToolContext,
  { paths, raft, forcesNewCluster, dropsV2Keys }: EtcdDataDir,
  accept: (plan: ConversionPlan) => string | Promise<string>,
): Promise<ConvertedStore> {
  const file = tool.disk.open(findEtcdDatabase(tool, paths, raft), { write: false });
  try {
    const store = new BoltStore(new BoltReader(file, { onCorruption: tool.salvage?.leftOut }));
    const salvages = tool.salvage !== undefined;
    const plan = checkConversion({ store, raft, walDir: paths.walDir, forcesNewCluster, salvages, dropsV2Keys });
    const dir = await accept(plan);
    for (const { event, message } of plan.warnings) tool.log.warn(message, { event });
    return await buildStore(tool, store, plan, dir);
  } finally {
    file.close();
  }
}

async function buildStore(
  tool: OfflineToolContext,
  store: BoltStore,
  { position, membership }: ConversionPlan,
  dir: string,
): Promise<ConvertedStore> {
  const { disk, clock, storageLog: log } = tool;
  const builder = buildBackend({ ...defaultBackendOptions, ...tool.memory, disk, clock, log, dir });
  const { rows, last } = await importBolt(store, builder, {
    clock,
    sliceMs: importSliceMs,
    entry: (bucket, _key, value) => (bucket === 'members' || bucket === 'members_removed' ? undefined : value),
    progress: (bytes) => tool.progress?.({ what: 'copy', bytes, totalBytes: store.reader.sizeBytes }),
  });
  for (const member of membership.members)
    builder.addEntry('members', utf8Bytes(formatIdAsHex(member.id)), utf8Bytes(formatMemberJson(member)));
  for (const id of membership.removed)
    builder.addEntry('members_removed', utf8Bytes(formatIdAsHex(id)), utf8Bytes('removed'));
  builder.addEntry('meta', utf8Bytes('term'), encodeMetaIndex(position.term));
  // After a restore, etcd keeps the old members in `confState` until the next configuration change. tsetcd relies on
  // `confState`, so write the current members.
  builder.addEntry('meta', utf8Bytes('confState'), encodeConfStateJson(membership.confState));
  await builder.finish();
  return { rows, revision: findRevision(store, last?.main), consistentIndex: position.index };
}

/** A store's revision, given that of its newest row. Older etcd versions remove that row if a compaction ends at it. */
export function findRevision(store: Pick<StoreContent, 'entries'>, newestRow = 1): number {
  const compactions = store
    .entries('meta')
    .filter(([key, value]) => utf8Text(key).endsWith('CompactRev') && isRevisionKey(value, 0, value.length));
  return Math.max(newestRow, ...compactions.map(([, value]) => readRevisionKeyMain(value, 0)));
}

/**
 * The path of etcd's database. If the member crashed after receiving a snapshot but before installing it, this is the
 * snapshot's database file.
 */
function findEtcdDatabase(tool: OfflineToolContext, old: DataDirPaths, raft: PersistedRaftState): string {
  const received = new Snapshotter({ disk: tool.disk, dir: old.snapDir, log: tool.storageLog }).databasePath(
    raft.snapshotIndex,
  );
  if (tool.disk.stat(received) === undefined) return old.databaseFile;
  return inspectBoltFile(tool.disk, old.databaseFile).index >= raft.snapshotIndex ? old.databaseFile : received;
}

// Builds etcd data directories in a given state. The database, WAL and snapshots need not be consistent.
import { Metadata } from '../../../../src/api/gen/etcdserverpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Disk } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { type ConfState, emptyConfState, type Entry, EntryType } from '../../../../src/raft/types.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { formatIdAsHex } from '../../../../src/server/membership/ids.ts';
import { formatMemberJson, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import type { RevisionRow } from '../../../../src/store/backend.ts';
import { encodeMetaIndex } from '../../../../src/store/revlog/meta.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { type Content, buildBoltFile } from '../../store/bbolt/harness.ts';
import { writeDiskFile } from './harness.ts';

const clock = new RealClock();
/** The ID of the member that owns the directory. */
const own = 10n;

export const member = (id: bigint, isLearner = false): ClusterMember => ({
  id,
  name: `m${id}`,
  peerUrls: [`http://10.0.0.${id}:2380`],
  clientUrls: [],
  isLearner,
});

export interface DatabaseSpec {
  readonly index: number;
  /** Omit this to simulate etcd 3.4 and older, which stored no term. */
  readonly term?: number;
  /** The storage version. Omit it to simulate etcd 3.5 and older. */
  readonly version?: string;
  readonly members?: readonly ClusterMember[];
  readonly cluster?: string;
  readonly removed?: readonly string[];
  readonly rows?: readonly RevisionRow[];
  /** The content of further buckets. */
  readonly buckets?: Content['entries'];
}

export function database({
  index,
  term,
  version,
  members = [member(own)],
  cluster,
  removed = [],
  rows = [],
  buckets,
}: DatabaseSpec): Content {
  const entry = (key: string, value: Uint8Array | undefined): [Uint8Array, Uint8Array][] =>
    value === undefined ? [] : [[utf8Bytes(key), value]];
  return {
    rows,
    entries: {
      ...buckets,
      cluster: entry('clusterVersion', cluster === undefined ? undefined : utf8Bytes(cluster)),
      members: members.map((m) => [utf8Bytes(formatIdAsHex(m.id)), utf8Bytes(formatMemberJson(m))]),
      members_removed: removed.map((id) => [utf8Bytes(id), utf8Bytes('removed')]),
      meta: [
        ...entry('confState', utf8Bytes('{"voters":[1,2,3],"auto_leave":false}')),
        ...entry('consistent_index', encodeMetaIndex(index)),
        ...entry('storageVersion', version === undefined ? undefined : utf8Bytes(version)),
        ...entry('term', term === undefined ? undefined : encodeMetaIndex(term)),
      ],
    },
  };
}

export interface WalSpec {
  /** The term of each entry, starting at index 1. */
  readonly terms: readonly number[];
  /** The type and data of selected entries, by index. */
  readonly holding?: Readonly<Record<number, Pick<Entry, 'Type' | 'Data'>>>;
  readonly commit?: number;
  readonly snapshots?: readonly {
    readonly index: number;
    readonly term: number;
    readonly confState?: ConfState;
    readonly data?: Uint8Array;
  }[];
  readonly segmentBytes?: number;
  /** Saves each entry separately, so that a small `segmentBytes` produces several segments. */
  readonly oneByOne?: boolean;
}

/** Writes an etcd data directory: the database, the WAL, and the snapshots that the WAL records. */
export async function writeEtcdDir(disk: Disk, dataDir: string, stored: DatabaseSpec, logged: WalSpec): Promise<void> {
  const {
    terms,
    holding = {},
    commit = terms.length,
    snapshots = [],
    segmentBytes = 1 << 20,
    oneByOne = false,
  } = logged;
  const paths = resolveDataDirPaths({ dataDir, walDir: '' });
  disk.mkdir(paths.snapDir, 0o700);
  writeDiskFile(disk, paths.databaseFile, await buildBoltFile(database(stored)));
  const options = { disk, clock, dir: paths.walDir, log: silentLog, onFatal: () => undefined, segmentBytes };
  const wal = WAL.create(options, Metadata.encode({ NodeID: own, ClusterID: 99n }));
  const entries = terms.map((Term, i): Entry => ({
    Type: EntryType.EntryNormal,
    Term,
    Index: i + 1,
    Data: new Uint8Array(0),
    ...holding[i + 1],
  }));
  for (const batch of oneByOne ? entries.map((e) => [e]) : [entries]) {
    const state = { term: batch.at(-1)?.Term ?? 1, vote: own, commit: Math.min(commit, batch.at(-1)?.Index ?? commit) };
    await new Promise<void>((resolve) => wal.save(batch, state, true, resolve));
  }
  const snapshotter = new Snapshotter({ disk, dir: paths.snapDir, log: silentLog });
  for (const { confState = { ...emptyConfState(), voters: [own] }, data = utf8Bytes('{}'), ...place } of snapshots) {
    const metadata = { ...place, confState };
    snapshotter.saveSync({ metadata, data });
    await new Promise<void>((resolve) => wal.saveSnapshot(metadata, resolve));
  }
  await wal.close();
}

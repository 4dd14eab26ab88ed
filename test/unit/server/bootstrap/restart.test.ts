// Tests restarting from existing data. The start fails unless the WAL, snapshot and store belong to the same valid
// member.
import { describe, expect, it } from 'vitest';
import { Metadata } from '../../../../src/api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import type { Entry, HardState, SnapshotMetadata } from '../../../../src/raft/types.ts';
import { bootstrap, type BootstrapResult } from '../../../../src/server/bootstrap/bootstrap.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { PeerUrlComparer } from '../../../../src/server/bootstrap/url-comparer.ts';
import { formatMemberJson, type ClusterMember } from '../../../../src/server/membership/member-json.ts';
import { formatIdAsHex } from '../../../../src/server/membership/ids.ts';
import type { RemoteClusterSource } from '../../../../src/server/membership/remote-cluster.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { openAt } from '../offline/harness.ts';
import { clock, configFromArgs } from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

const paths = resolveDataDirPaths({ dataDir: 'data', walDir: '' });
const ids = { NodeID: 0xan, ClusterID: 0xcn };
const confStateOf = (...voters: bigint[]) => ({
  voters,
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
});
const memberOf = (id: bigint): ClusterMember => ({
  id,
  name: `m${id}`,
  peerUrls: [`http://h${id}:1`],
  clientUrls: [],
  isLearner: false,
});
const entry = (Index: number, Term: number): Entry => ({ Type: 0, Term, Index, Data: new Uint8Array(0) });

/** A raft log with entries 1 to 5, of which the store has applied the first four. */
const log = [entry(1, 1), entry(2, 1), entry(3, 2), entry(4, 2), entry(5, 3)];

interface Former {
  readonly ids?: { readonly NodeID: bigint; readonly ClusterID: bigint };
  readonly entries?: readonly Entry[];
  readonly hardState?: HardState;
  /** The HardState of a WAL that has no entries. */
  readonly vote?: HardState;
  /** A raft snapshot that is recorded in the WAL. */
  readonly snapshot?: SnapshotMetadata;
  readonly store?: (backend: LogBackend) => void;
}

class Directory {
  readonly disk = new FaultyDisk(clock);
  readonly installed: SnapshotMetadata[] = [];
  readonly warnings: string[] = [];
  /** Whether the latest start synced all of its WAL writes before it returned. */
  durable = true;

  constructor() {
    this.disk.mkdir(paths.snapDir, 0o700);
  }

  async leave({
    entries = log,
    hardState = { term: 3, vote: 0xan, commit: 3 },
    snapshot,
    store,
    ...former
  }: Former = {}): Promise<this> {
    const { disk } = this;
    const options = { disk, clock, dir: paths.walDir, log: silentLog, onFatal: () => undefined };
    const wal = WAL.create(options, Metadata.encode(former.ids ?? ids));
    const saved = entries.length > 0 ? hardState : former.vote;
    if (saved !== undefined) await new Promise<void>((resolve) => wal.save(entries, saved, true, resolve));
    if (snapshot !== undefined) {
      new Snapshotter({ disk, dir: paths.snapDir, log: silentLog }).saveSync({
        data: new Uint8Array(0),
        metadata: snapshot,
      });
      await new Promise<void>((resolve) =>
        wal.saveSnapshot({ index: snapshot.index, term: snapshot.term, confState: snapshot.confState }, resolve),
      );
    }
    await wal.close();
    const backend = openAt(disk, paths.backendDir);
    if (store === undefined) {
      backend.put('members', utf8Bytes(formatIdAsHex(0xan)), utf8Bytes(formatMemberJson(memberOf(0xan))));
      backend.setConfState(confStateOf(0xan));
      backend.setConsistentIndex(4, 2);
    } else store(backend);
    await backend.close();
    return this;
  }

  async start(args: readonly string[] = [], remote?: RemoteClusterSource): Promise<BootstrapResult> {
    const { disk } = this;
    const backend = openAt(disk, paths.backendDir);
    let unsynced = false;
    disk.fault = (op, path) => {
      if (path.startsWith(paths.walDir) && (op === 'write' || op === 'sync')) unsynced = op === 'write';
      return undefined;
    };
    try {
      const started = await bootstrap({
        config: configFromArgs(args),
        serverVersion: '3.7.1',
        disk,
        clock,
        log: { ...silentLog, warn: (message) => void this.warnings.push(message) },
        paths,
        backend,
        walObserver: { synced: () => undefined, wrote: () => undefined },
        onDiskError: () => undefined,
        urls: new PeerUrlComparer(clock, () => Promise.resolve(undefined)),
        remote,
        installDatabase: (metadata) => {
          this.installed.push(metadata);
          backend.setConfState(metadata.confState ?? confStateOf());
          backend.setConsistentIndex(metadata.index, metadata.term);
          return Promise.resolve(backend);
        },
      });
      this.durable = !unsynced;
      await started.wal.close();
      return started;
    } finally {
      backend.abandon();
    }
  }
}

const left = (former: Former = {}): Promise<Directory> => new Directory().leave(former);

describe('a restarting member', () => {
  it('raises its commit index to the applied index of its store', async () => {
    const { raftInitial, ...rest } = await (await left()).start();
    expect(rest).toMatchObject({ memberId: 0xan, clusterId: 0xcn, snapshotIndex: 0, repaired: false, remotes: [] });
    expect(raftInitial).toMatchObject({
      hardState: { term: 3, vote: 0xan, commit: 4 },
      confState: confStateOf(0xan),
      applied: 4,
    });
    expect(raftInitial.entries.map((e) => e.Index)).toEqual([1, 2, 3, 4, 5]);
  });

  it('warns if the store is empty but --wal-dir contains a WAL', async () => {
    const [whole, emptied] = [await left(), await left({ store: () => undefined })];
    for (const directory of [whole, emptied]) await directory.start(['--wal-dir', paths.walDir]);
    expect([whole.warnings, emptied.warnings]).toEqual([[], [expect.stringContaining('two empty directories')]]);
  });

  it('keeps a commit index that is ahead of its store', async () => {
    const directory = await left({ hardState: { term: 3, vote: 0n, commit: 5 } });
    expect((await directory.start()).raftInitial).toMatchObject({ hardState: { commit: 5 }, applied: 4 });
  });

  it('keeps its entire log with --force-new-cluster if it is the only voter', async () => {
    for (const snapshot of [undefined, { index: 3, term: 2, confState: confStateOf(0xan) }]) {
      const { raftInitial } = await (
        await left(snapshot === undefined ? {} : { snapshot })
      ).start(['--force-new-cluster']);
      expect(raftInitial.entries.map((e) => e.Index)).toEqual([1, 2, 3, 4, 5].slice(snapshot?.index ?? 0));
      expect(raftInitial.hardState).toEqual({ term: 3, vote: 0xan, commit: 5 });
    }
  });

  it('drops uncommitted entries and durably removes its peers with --force-new-cluster', async () => {
    const directory = await left({
      store: (b) => {
        for (const id of [0xan, 0xbn])
          b.put('members', utf8Bytes(formatIdAsHex(id)), utf8Bytes(formatMemberJson(memberOf(id))));
        b.setConfState(confStateOf(0xan, 0xbn));
        b.setConsistentIndex(4, 2);
      },
    });
    const { raftInitial } = await directory.start(['--force-new-cluster']);
    const change = raftInitial.entries.at(-1);
    expect([change?.Index, change?.Type, directory.durable]).toEqual([5, 1, true]);
    expect(ConfChangeCodec.decode(change?.Data ?? new Uint8Array(0))).toMatchObject({ type: 1, nodeId: 0xbn });
  });

  it('drops voters that are missing from a non-empty member list', async () => {
    const confStateWith = async (members: readonly bigint[]): Promise<unknown> => {
      const directory = await left({
        store: (b) => {
          for (const id of members)
            b.put('members', utf8Bytes(formatIdAsHex(id)), utf8Bytes(formatMemberJson(memberOf(id))));
          b.setConfState(confStateOf(0xan, 0xbn));
          b.setConsistentIndex(4, 2);
        },
      });
      return (await directory.start()).raftInitial.confState?.voters;
    };
    expect(await confStateWith([0xan])).toEqual([0xan]);
    expect(await confStateWith([0xan, 0xbn])).toEqual([0xan, 0xbn]);
    expect(await confStateWith([])).toEqual([0xan, 0xbn]);
  });

  it('keeps its log if the store is empty', async () => {
    const { raftInitial } = await (await left({ store: () => undefined })).start();
    expect(raftInitial).toMatchObject({ hardState: { term: 3, vote: 0xan, commit: 3 }, applied: 0 });
    expect(raftInitial.entries).toHaveLength(5);
  });

  it('keeps its vote if both log and store are empty', async () => {
    const vote = { term: 3, vote: 0xbn, commit: 0 };
    const { memberId, raftInitial } = await (await left({ entries: [], vote, store: () => undefined })).start();
    expect([memberId, raftInitial.hardState, raftInitial.entries]).toEqual([0xan, vote, []]);
  });

  it('asks peers for the member list only if its store has none', async () => {
    const ask = { members: () => Promise.reject(new Error('asked')) } as unknown as RemoteClusterSource;
    const args = ['--initial-cluster-state=existing', '--initial-cluster=default=http://localhost:2380,b=http://hb:1'];
    expect((await (await left()).start(args, ask)).remotes).toEqual([]);
    await expect((await left({ store: () => undefined })).start(args, ask)).rejects.toThrow('asked');
  });
});

describe('restart validation', () => {
  const members = (backend: LogBackend, index = 4, term = 2): void => {
    backend.put('members', utf8Bytes(formatIdAsHex(0xan)), utf8Bytes(formatMemberJson(memberOf(0xan))));
    backend.setConsistentIndex(index, term);
  };
  it.each<[string, Former, string | Error]>([
    [
      'if the member was removed',
      { store: (b) => (members(b), b.put('members_removed', utf8Bytes('a'), utf8Bytes('removed'))) },
      withReason('memberRemoved', 'the member has been permanently removed from the cluster', 'ID a'),
    ],
    [
      'when the log ends before the store',
      { store: (b) => members(b, 6, 3) },
      withReason('walBehindStore', 'data/member/wal', 'index 5', 6),
    ],
    [
      'when the log and the store disagree on a term',
      { store: (b) => members(b, 4, 1) },
      withReason('walStoreMismatch', 'index 4', 'term 1', 'and 2'),
    ],
    [
      'when the log and the store disagree on a term after a snapshot',
      { snapshot: { index: 2, term: 1, confState: confStateOf(0xan) }, store: (b) => members(b, 4, 1) },
      withReason('walStoreMismatch', 'index 4', 'term 1', 'and 2'),
    ],
    [
      'when the store lags behind the snapshot',
      { entries: log, snapshot: { index: 5, term: 3, confState: confStateOf(0xan) } },
      withReason('storeBehindSnapshot', 'index 4', 'index 5'),
    ],
    [
      'on data of a newer cluster version',
      { store: (b) => (members(b), b.put('cluster', utf8Bytes('clusterVersion'), utf8Bytes('3.8.0'))) },
      'invalid downgrade; server version is lower than determined cluster version (server 3.7.1, data 3.8.0)',
    ],
    [
      'on a store of a newer version',
      { store: (b) => (members(b), b.put('meta', utf8Bytes('storageVersion'), utf8Bytes('3.8.0'))) },
      '(server 3.7.1, data 3.8.0)',
    ],
  ])('fails and releases the WAL lock %s', async (_, former, message) => {
    const directory = await left(former);
    // The second attempt must fail with the same error, not because the WAL is still locked.
    for (let i = 0; i < 2; i++) await expect(directory.start()).rejects.toThrow(message);
  });

  it('accepts data of the same version and a store exactly at the snapshot index', async () => {
    const versions = (b: LogBackend): void => {
      for (const [bucket, key] of [
        ['cluster', 'clusterVersion'],
        ['meta', 'storageVersion'],
      ] as const)
        b.put(bucket, utf8Bytes(key), utf8Bytes('3.7.0'));
      b.put('members_removed', utf8Bytes('b'), utf8Bytes('removed'));
    };
    const all = await left({ store: (b) => (members(b, 5, 3), versions(b)) });
    expect((await all.start()).raftInitial.applied).toBe(5);
    const snapshot = { index: 4, term: 2, confState: confStateOf(0xan) };
    const { raftInitial, snapshotIndex } = await (await left({ snapshot })).start();
    expect([snapshotIndex, raftInitial.applied, raftInitial.entries.map((e) => e.Index)]).toEqual([4, 4, [5]]);
  });
});

describe('a restart with a received snapshot pending', () => {
  const snapshot = { index: 5, term: 3, confState: confStateOf(0xan, 0xbn) };
  const withDatabase = async (former: Former): Promise<Directory> => {
    const directory = await left(former);
    const path = new Snapshotter({ disk: directory.disk, dir: paths.snapDir, log: silentLog }).databasePath(
      snapshot.index,
    );
    directory.disk.open(path, { write: true, create: true }).close();
    return directory;
  };

  it('installs the snapshot’s database', async () => {
    const directory = await withDatabase({ snapshot });
    expect((await directory.start()).raftInitial).toMatchObject({ applied: 5, snapshotIndex: 5, snapshotTerm: 3 });
    expect(directory.installed).toMatchObject([{ index: 5, term: 3 }]);
  });

  it('skips the installation if the store has reached the snapshot index', async () => {
    const directory = await withDatabase({ snapshot, store: (b) => b.setConsistentIndex(5, 3) });
    expect((await directory.start()).raftInitial.applied).toBe(5);
    expect(directory.installed).toEqual([]);
  });
});

describe('a bootstrap interrupted before the first entry', () => {
  const nothing = { entries: [], store: () => undefined };

  it('is repeated and produces the same initial raft state', async () => {
    const fresh = await new Directory().start();
    const cutOff = { NodeID: fresh.memberId, ClusterID: fresh.clusterId };
    const directory = await left({ ids: cutOff, ...nothing });
    const again = await directory.start();
    expect(again.raftInitial).toEqual(fresh.raftInitial);
    expect([again.raftInitial.entries.length, directory.durable]).toEqual([1, true]);
    // The initial entries were written to the WAL before any peer could receive them.
    const { entries } = (await directory.start()).raftInitial;
    expect(entries.map((e) => Buffer.from(e.Data))).toEqual(fresh.raftInitial.entries.map((e) => e.Data));
  });

  it('is refused with a configuration for another member or cluster', async () => {
    const { memberId, clusterId } = await new Directory().start();
    for (const other of [
      { NodeID: memberId, ClusterID: 0xcn },
      { NodeID: 0xan, ClusterID: clusterId },
    ])
      await expect((await left({ ids: other, ...nothing })).start()).rejects.toThrow(
        withReason(
          'walOfAnotherMember',
          `member ${formatIdAsHex(other.NodeID)}`,
          `cluster ${formatIdAsHex(other.ClusterID)}`,
        ),
      );
  });

  it('keeps the member ID and cluster ID of a joining member', async () => {
    const remote: RemoteClusterSource = {
      members: () => Promise.resolve({ clusterId: 0xcn, members: [memberOf(0xan), memberOf(0xbn)] }),
      version: () => Promise.reject(new Error('not asked')),
      downgradeEnabled: () => Promise.reject(new Error('not asked')),
    };
    const args = ['--initial-cluster-state=existing', '--initial-cluster=default=http://localhost:2380,b=http://hb:1'];
    const started = await (await left(nothing)).start(args, remote);
    expect(started).toMatchObject({ memberId: 0xan, clusterId: 0xcn, remotes: [{ id: 0xbn }] });
    expect(started.raftInitial).toMatchObject({ entries: [], hardState: { term: 0, vote: 0n, commit: 0 }, applied: 0 });
  });
});

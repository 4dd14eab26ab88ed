// Tests migrating a data directory between etcd and tsetcd: the raft position, the membership, the choice of database,
// the copied files, and durability.
// @module-tag windows-disk
import { describe, expect, it } from 'vitest';
import { Metadata } from '../../../../src/api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { encodeConfChangeV2 } from '../../../../src/raft/confchange/codec.ts';
import {
  type ConfState,
  ConfChangeTransition,
  ConfChangeType,
  emptyConfState,
  type Entry,
  EntryType,
} from '../../../../src/raft/types.ts';
import { resolveDataDirPaths, openDataDir } from '../../../../src/server/bootstrap/data-dir.ts';
import {
  decodeMember,
  encodeMemberContext,
  type ClusterMember,
} from '../../../../src/server/membership/member-json.ts';
import { encodeV2StoreSnapshot } from '../../../../src/server/membership/v2-snapshot.ts';
import { computeOfflineHashKv } from '../../../../src/server/offline/hash-kv.ts';
import { migrateFromEtcd, migrateToEtcd, readRaftState } from '../../../../src/server/offline/migrate-data-dir.ts';
import { walHasV2Requests } from '../../../../src/server/offline/truncated-wal.ts';
import type { OfflineToolProgress } from '../../../../src/server/offline/tool-context.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { readWal } from '../../../../src/server/wal/replay.ts';
import { SimDisk } from '../../../simulation/sim-disk.ts';
import { buildBoltFile } from '../../store/bbolt/harness.ts';
import { database, writeEtcdDir, type WalSpec, member, type DatabaseSpec } from './etcd-dir.ts';
import {
  contentOfBackend,
  readDiskFile,
  newDisk,
  openAt,
  put,
  writeDiskFile,
  toolContext,
  readTree,
} from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

const clock = new RealClock();
const [a, b, c, d] = [10n, 11n, 12n, 13n] as const;
const plain = { walDir: '', toWalDir: '' };
const fromEtcd = { dataDir: '/e', ...plain, to: '/n' };

const terms = [1, 1, 2, 2, 3, 3, 4, 4];
const snapshots = [{ index: 2, term: 1 }];
const rows = [put(2, 0, 'k', 'v'), put(3, 0, 'l', 'w')];

describe('migration of the raft position', () => {
  it.each([
    [2, 1, undefined],
    [5, 3, undefined],
    [5, 3, 3],
    [8, 4, undefined],
  ])('takes index %i with term %i from the WAL, with or without a stored term', async (index, term, named) => {
    const disk = newDisk();
    await writeEtcdDir(
      disk,
      '/e',
      { index, rows, ...(named === undefined ? {} : { term: named }) },
      { terms, snapshots },
    );
    const moved = { memberId: a, clusterId: 99n, revision: 3, rows: 2, consistentIndex: index };
    expect(await migrateFromEtcd(toolContext(disk), fromEtcd)).toEqual(moved);
    const backend = openAt(disk, '/n/member/snap/db.store');
    expect([backend.consistentIndex, backend.consistentTerm]).toEqual([index, term]);
    backend.abandon();
    expect(await migrateToEtcd(toolContext(disk), { ...fromEtcd, dataDir: '/n', to: '/again' })).toEqual(moved);
  });

  it.each([
    [5, 1, withReason('walStoreMismatch', 'index 5', 'term 1', 'and 3')],
    [5, 4, withReason('walStoreMismatch', 'index 5', 'term 4', 'and 3')],
    [1, 1, withReason('storeBehindSnapshot', 'index 1', 2)],
    [9, 4, withReason('walBehindStore', 'index 8', '/e/member/snap/db', 9)],
  ])('rejects a store at index %i and term %i that does not match the WAL', async (index, term, error) => {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', { index, term }, { terms, snapshots });
    await expect(migrateFromEtcd(toolContext(disk), fromEtcd)).rejects.toThrow(error);
  });

  it('reports revision 1 for an empty store', async () => {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', { index: 3 }, { terms, snapshots });
    expect(await migrateFromEtcd(toolContext(disk), fromEtcd)).toMatchObject({ revision: 1, rows: 0 });
    expect(await migrateToEtcd(toolContext(disk), { ...fromEtcd, dataDir: '/n', to: '/again' })).toMatchObject({
      revision: 1,
      rows: 0,
    });
  });
});

describe('migration of the membership', () => {
  const change = (
    type: number,
    nodeId: bigint,
    context: Uint8Array = new Uint8Array(0),
  ): Pick<Entry, 'Type' | 'Data'> => ({
    Type: EntryType.EntryConfChange,
    Data: ConfChangeCodec.encode({ id: 0n, type, nodeId, context }),
  });
  const promotion = (id: bigint): Pick<Entry, 'Type' | 'Data'> =>
    change(ConfChangeType.ConfChangeAddNode, id, encodeMemberContext({ member: member(id), isPromote: true }));
  const added = (id: bigint): Pick<Entry, 'Type' | 'Data'> =>
    change(ConfChangeType.ConfChangeAddNode, id, encodeMemberContext({ member: member(id), isPromote: false }));
  const holding = {
    1: added(a),
    2: change(ConfChangeType.ConfChangeAddLearnerNode, b),
    3: change(ConfChangeType.ConfChangeAddLearnerNode, c),
    4: promotion(b),
    // These changes were rejected on apply: an existing member cannot be added again, and d never became a member.
    5: added(c),
    6: change(ConfChangeType.ConfChangeAddNode, c, utf8Bytes('x')),
    7: change(ConfChangeType.ConfChangeAddLearnerNode, a),
    8: added(d),
    9: promotion(c),
  };
  const logged = { terms: Array<number>(10).fill(1), holding };
  const learners = [member(a), member(b, true), member(c, true)];
  const atThree = [{ index: 3, term: 1, confState: { ...emptyConfState(), voters: [a], learners: [b, c] } }];

  async function moved(
    stored: DatabaseSpec,
    log: WalSpec,
  ): Promise<{ confState: ConfState | undefined; members: ClusterMember[] }> {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', stored, log);
    await migrateFromEtcd(toolContext(disk), fromEtcd);
    const backend = openAt(disk, '/n/member/snap/db.store');
    const members = (contentOfBackend(backend).entries.members ?? []).map(([, value]) => decodeMember(value));
    const { confState } = backend;
    backend.abandon();
    return { confState, members };
  }

  it.each([
    ['before a promotion', 8, [], [a, b], [c]],
    ['at a promotion', 9, [], [a, b, c], []],
    ['before a promotion, after a snapshot', 8, atThree, [a, b], [c]],
    ['after a promotion and a snapshot', 10, atThree, [a, b, c], []],
  ])('takes the voters of an etcd 3.5 store from the WAL: %s', async (_, index, known, voters, rest) => {
    const { confState, members } = await moved({ index, members: learners }, { ...logged, snapshots: known });
    expect(confState).toEqual({ ...emptyConfState(), voters, learners: rest });
    expect(members).toEqual([member(a), member(b), member(c, rest.length > 0)]);
  });

  it('takes voters from the members bucket when the store has a storage version', async () => {
    const { confState, members } = await moved({ index: 8, members: learners, version: '3.7.0' }, logged);
    expect(confState).toEqual({ ...emptyConfState(), voters: [a], learners: [b, c] });
    expect(members).toEqual(learners);
  });

  it.each([undefined, '3.7.0'])(
    'takes voters from the WAL when the store has no members (version %s)',
    async (version) => {
      const { confState } = await moved(
        { index: 4, members: [], ...(version === undefined ? {} : { version }) },
        logged,
      );
      expect(confState).toEqual({ ...emptyConfState(), voters: [a, b], learners: [c] });
    },
  );

  it('leaves a joint configuration only on a leave-joint change, not on a rejected change', async () => {
    const v2 = (transition: number, ...ids: bigint[]): Pick<Entry, 'Type' | 'Data'> => ({
      Type: EntryType.EntryConfChangeV2,
      Data: encodeConfChangeV2({
        transition,
        changes: ids.map((nodeId) => ({ type: ConfChangeType.ConfChangeAddNode, nodeId })),
        context: new Uint8Array(0),
      }),
    });
    const joint = {
      1: added(a),
      2: added(b),
      3: v2(ConfChangeTransition.ConfChangeTransitionJointExplicit, c),
      4: change(ConfChangeType.ConfChangeAddLearnerNode, a),
      5: v2(ConfChangeTransition.ConfChangeTransitionAuto),
    };
    const stored = { members: [member(a), member(b), member(c)] };
    const log = { terms: [1, 1, 1, 1, 1], holding: joint };
    const voters = [a, b, c];
    expect((await moved({ ...stored, index: 4 }, log)).confState).toEqual({
      ...emptyConfState(),
      voters,
      votersOutgoing: [a, b],
    });
    expect((await moved({ ...stored, index: 5 }, log)).confState).toEqual({ ...emptyConfState(), voters });
  });

  it.each([
    ['3.5.0', 1, false],
    ['3.5.0', 2, true],
    ['3.6.0', 2, false],
    // The cluster version is not decided yet, or not stored.
    ['3.0.0', 2, false],
    [undefined, 2, false],
  ])(
    'checks whether one member can migrate alone (version %s, %i members, rejected: %s)',
    async (cluster, count, refused) => {
      const disk = newDisk();
      const members = [member(a), member(b)].slice(0, count);
      await writeEtcdDir(
        disk,
        '/e',
        { index: 2, members, version: '3.7.0', ...(cluster === undefined ? {} : { cluster }) },
        { terms },
      );
      const move = migrateFromEtcd(toolContext(disk), fromEtcd);
      if (refused) await expect(move).rejects.toThrow(withReason('clusterTooOld', '3.6', '--whole-cluster'));
      else expect(await move).toMatchObject({ memberId: a });
    },
  );
});

describe('migrateFromEtcd', () => {
  it.each([
    ['uses a received snapshot database when snap/db is older', 3, 'received'],
    ['uses snap/db when it is at the snapshot index', 5, 'current'],
    ['uses snap/db when it is past the snapshot index', 6, 'current'],
  ])('%s', async (_, index, expected) => {
    const disk = newDisk();
    // Give the outdated database a wrong term (9), to show that its term is not checked when a snapshot replaces it.
    const term = index === 3 ? 9 : 3;
    const log = { terms: [1, 1, 2, 2, 3, 3], snapshots: [{ index: 5, term: 3 }] };
    await writeEtcdDir(disk, '/e', { index, term, rows: [put(2, 0, 'is', 'current')] }, log);
    const received = database({ index: 5, term: 3, rows: [put(2, 0, 'is', 'received')] });
    writeDiskFile(disk, '/e/member/snap/0000000000000005.snap.db', await buildBoltFile(received));
    await migrateFromEtcd(toolContext(disk), fromEtcd);
    const backend = openAt(disk, '/n/member/snap/db.store');
    expect(Buffer.from(contentOfBackend(backend).rows[0]?.value ?? []).toString('latin1')).toContain(expected);
    backend.abandon();
  });

  it('rejects a database with a malformed member record', async () => {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', { index: 2, version: '3.7.0' }, { terms });
    const file = readDiskFile(disk, '/e/member/snap/db');
    file.write('!', file.indexOf('{"id":10'));
    writeDiskFile(disk, '/e/member/snap/db', file);
    await expect(migrateFromEtcd(toolContext(disk), fromEtcd)).rejects.toMatchObject({
      code: 'offline',
      message: expect.stringMatching(/^invalid database: \/e\/member\/snap\/db: bucket members: /) as string,
    });
  });

  it('reports progress while it copies the database', async () => {
    const disk = newDisk();
    const large = [2, 3, 4].map((main) => put(main, 0, 'k', 'x'.repeat(70_000 * main)));
    await writeEtcdDir(disk, '/e', { index: 2, rows: large }, { terms });
    const reported: OfflineToolProgress[] = [];
    // Each clock read advances the time by 100 ms, so the copy yields and reports progress as often as it can.
    let now = 0;
    const hurried = Object.assign(Object.create(clock) as RealClock, {
      mono: () => (now += 100),
      defer: (fn: () => void) => void setImmediate(fn),
    });
    const tool = {
      ...toolContext(disk),
      lockTimeoutMs: 0,
      clock: hurried,
      progress: (p: OfflineToolProgress) => reported.push(p),
    };
    await migrateFromEtcd(tool, fromEtcd);
    const totalBytes = readDiskFile(disk, '/e/member/snap/db').length;
    const sizes = large.map((row) => row.value.length);
    const reached = sizes.map((_, i) => sizes.slice(0, i + 1).reduce((sum, n) => sum + n, 0));
    expect(reported).toEqual(reached.map((bytes) => ({ what: 'copy', bytes, totalBytes })));
  });
});

describe("migration of a stopped member's directory", () => {
  it('migrates to etcd from the bbolt file exported at graceful shutdown', async () => {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', { index: 5, rows }, { terms, snapshots });
    await expect(migrateToEtcd(toolContext(disk), fromEtcd)).rejects.toThrow(
      withReason('alreadyMigrated', '/e ', ' etcd '),
    );
    disk.mkdir('/e/member/snap/db.store', 0o700);
    expect(await migrateToEtcd(toolContext(disk), fromEtcd)).toMatchObject({
      rows: 2,
      revision: 3,
      consistentIndex: 5,
    });
    expect(await computeOfflineHashKv(toolContext(disk), '/n', 0)).toEqual(
      await computeOfflineHashKv(toolContext(disk), '/e', 0),
    );
  });

  it('copies certificates, WAL segments and snapshots, and no other files', async () => {
    const disk = newDisk();
    const large = { Type: EntryType.EntryNormal, Data: Buffer.alloc(70_000, 'x') };
    await writeEtcdDir(disk, '/e', { index: 5 }, { terms, snapshots, holding: { 3: large }, segmentBytes: 65_536 });
    disk.mkdir('/e/fixtures/peer', 0o700);
    writeDiskFile(disk, '/e/fixtures/peer/cert.pem', utf8Bytes('certificate'));
    for (const other of ['0000000000000001-0000000000000001.snap.broken', '0000000000000001.snap.db', 'tmp-1'])
      writeDiskFile(disk, `/e/member/snap/${other}`, utf8Bytes('other'));
    const from = readTree(disk, '/e');
    const segments = disk.list('/e/member/wal').filter((name) => name.endsWith('.wal'));
    expect(segments.length).toBe(2);
    await migrateFromEtcd(toolContext(disk), { dataDir: '/e/', walDir: '/e/member/wal/', to: '/n/', toWalDir: '/w/' });
    const snap = 'member/snap/0000000000000001-0000000000000002.snap';
    const copied = Object.entries({ ...readTree(disk, '/n'), ...readTree(disk, '/w') }).filter(
      ([path]) => !path.startsWith('/n/member/snap/db'),
    );
    expect(Object.fromEntries(copied)).toEqual({
      '/n/fixtures/peer/cert.pem': from['/e/fixtures/peer/cert.pem'],
      [`/n/${snap}`]: from[`/e/${snap}`],
      ...Object.fromEntries(segments.map((name) => [`/w/${name}`, from[`/e/member/wal/${name}`]])),
    });
    expect(disk.list('/')).toEqual(['e', 'n', 'w']);
  });

  it('survives a power loss right after it completes', async () => {
    const disk = new SimDisk({ clock, random: new SeededRandom(1), faults: { crashKeeps: 'nothing' } });
    const tool = toolContext(disk);
    const former = { Type: EntryType.EntryNormal, Data: Buffer.from([0x08, 1, 0x12, 0]) };
    await writeEtcdDir(disk, '/e', { index: 5, rows }, { terms, snapshots });
    await writeEtcdDir(disk, '/old', { index: 5, rows }, { terms, snapshots, holding: { 4: former } });
    disk.mkdir('/old/member/snap/db.store', 0o700);
    disk.settle();
    const hash = await computeOfflineHashKv(tool, '/e', 0);
    const expectIntact = async (dataDir: string, walDir: string): Promise<void> => {
      disk.crash();
      const paths = resolveDataDirPaths({ dataDir, walDir });
      expect(readRaftState(tool, paths).wal.lastIndex).toBe(8);
      expect(await computeOfflineHashKv(tool, dataDir, 0)).toEqual(hash);
      openDataDir(disk, paths, silentLog).release();
    };
    await migrateFromEtcd(tool, { ...fromEtcd, to: '/n/', toWalDir: '/w/' });
    await expectIntact('/n', '/w');
    await migrateToEtcd(tool, { dataDir: '/n', walDir: '/w', to: '/back/', toWalDir: '' });
    await expectIntact('/back', '');
    await migrateToEtcd(tool, { dataDir: '/old', ...plain, to: '/short/', toWalDir: '/short.wal' });
    await expectIntact('/short', '/short.wal');
  });

  it('syncs newly created parent directories and copied certificates', async () => {
    const disk = new SimDisk({ clock, random: new SeededRandom(1), faults: { crashKeeps: 'nothing' } });
    const tool = toolContext(disk);
    await writeEtcdDir(disk, '/e', { index: 5, rows }, { terms, snapshots });
    disk.mkdir('/e/fixtures/peer', 0o700);
    writeDiskFile(disk, '/e/fixtures/peer/cert.pem', utf8Bytes('PEM'));
    disk.settle();
    await migrateFromEtcd(tool, { ...fromEtcd, to: '/a/b/n', toWalDir: '/x/y/w' });
    disk.crash();
    expect(readRaftState(tool, resolveDataDirPaths({ dataDir: '/a/b/n', walDir: '/x/y/w' })).wal.lastIndex).toBe(8);
    expect(Object.keys(readTree(disk, '/a/b/n'))).toContain('/a/b/n/fixtures/peer/cert.pem');
  });

  it('preserves the marker files that control whether the member may start', async () => {
    const disk = newDisk();
    const notes = ['forced-out', 'sole-by-choice', 'others-ran', 'split-off', 'gone-on-without', 'wal/entries-lost'];
    await writeEtcdDir(disk, '/e', { index: 5, rows }, { terms, snapshots });
    for (const name of notes) writeDiskFile(disk, `/e/member/${name}`, utf8Bytes(name));
    await migrateFromEtcd(toolContext(disk), fromEtcd);
    await migrateToEtcd(toolContext(disk), { ...fromEtcd, dataDir: '/n', to: '/again' });
    for (const dir of ['/n', '/again'])
      for (const name of notes)
        expect(readDiskFile(disk, `${dir}/member/${name}`)).toEqual(readDiskFile(disk, `/e/member/${name}`));
  });
});

describe('migration of the WAL', () => {
  it('fails with the path when the WAL directory is missing or empty', async () => {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', { index: 5 }, { terms });
    disk.removeTree('/e/member/wal');
    for (let i = 0; i < 2; i++) {
      await expect(migrateFromEtcd(toolContext(disk), fromEtcd)).rejects.toMatchObject({
        code: 'offline',
        message: 'stat /e/member/wal: no such file or directory',
      });
      disk.mkdir('/e/member/wal', 0o700);
    }
  });

  it('reads the WAL from the newest snapshot recorded in it', async () => {
    const disk = newDisk();
    const known = [
      { index: 2, term: 1 },
      { index: 4, term: 2 },
    ];
    await writeEtcdDir(disk, '/e', { index: 5 }, { terms, snapshots: known });
    const paths = resolveDataDirPaths({ dataDir: '/e', walDir: '' });
    const snapshotter = new Snapshotter({ disk, dir: paths.snapDir, log: silentLog });
    // Snapshot files that the WAL does not record are ignored.
    for (const place of [
      { index: 5, term: 2 },
      { index: 4, term: 3 },
    ])
      snapshotter.saveSync({ metadata: { ...place, confState: emptyConfState() }, data: utf8Bytes('{}') });
    const found = readRaftState(toolContext(disk), paths);
    expect([found.snapshotIndex, found.snapshotTerm, found.snapshot?.metadata?.index]).toEqual([4, 2, 4]);
    expect(found.wal.entries.map((e) => e.Index)).toEqual([5, 6, 7, 8]);
    for (const name of disk.list(paths.snapDir)) if (name.endsWith('.snap')) disk.unlink(`${paths.snapDir}/${name}`);
    const whole = readRaftState(toolContext(disk), paths);
    expect([whole.snapshotIndex, whole.snapshotTerm, whole.snapshot, whole.wal.entries.length]).toEqual([
      0,
      0,
      undefined,
      8,
    ]);
  });

  it.each(['is missing', 'is corrupt'])('succeeds when an obsolete segment %s', async (how) => {
    const disk = newDisk();
    const large = { Type: EntryType.EntryNormal, Data: new Uint8Array(3000) };
    const logged = {
      terms: Array.from({ length: 12 }, () => 1),
      holding: Object.fromEntries(Array.from({ length: 12 }, (_, i) => [i + 1, large])),
    };
    const after = { index: 12, term: 1 };
    await writeEtcdDir(
      disk,
      '/e',
      { index: 12, term: 1, version: '3.7.0' },
      { ...logged, snapshots: [after], segmentBytes: 4096, oneByOne: true },
    );
    const segments = disk.list('/e/member/wal').filter((name) => name.endsWith('.wal'));
    expect(segments.length).toBeGreaterThan(3);
    const old = `/e/member/wal/${segments[1] as string}`;
    if (how === 'is missing') disk.unlink(old);
    else {
      const bytes = readDiskFile(disk, old);
      bytes.fill(0xff, 100, 200);
      writeDiskFile(disk, old, bytes);
    }
    expect(readRaftState(toolContext(disk), resolveDataDirPaths({ dataDir: '/e', walDir: '' }))).toMatchObject({
      snapshotIndex: 12,
    });
    await migrateFromEtcd(toolContext(disk), { ...fromEtcd, to: '/n' });
    await migrateToEtcd(toolContext(disk), { dataDir: '/n', ...plain, to: '/back' });
    // etcd reads all WAL segments at start-up, so the broken one must not be copied.
    const { snapshots: known } = readWal(disk, '/back/member/wal', after);
    expect(known.at(-1)).toMatchObject(after);
    expect(disk.list('/back/member/wal')).not.toContain(segments[1]);
  });

  it('fails with an error message when the WAL or a snapshot file is corrupt', async () => {
    const disk = newDisk();
    await writeEtcdDir(disk, '/e', { index: 5 }, { terms, snapshots });
    const spoil = (path: string, at: number): void => {
      const bytes = readDiskFile(disk, path);
      bytes[at] = (bytes[at] as number) ^ 1;
      writeDiskFile(disk, path, bytes);
    };
    const snapshot = '/e/member/snap/0000000000000001-0000000000000002.snap';
    spoil(snapshot, 12);
    await expect(migrateFromEtcd(toolContext(disk), fromEtcd)).rejects.toMatchObject({
      code: 'offline',
      message: `snap: crc mismatch (${snapshot})`,
    });
    spoil(snapshot, 12);
    spoil(`/e/member/wal/${disk.list('/e/member/wal')[0] as string}`, 36);
    await expect(migrateFromEtcd(toolContext(disk), fromEtcd)).rejects.toMatchObject({
      code: 'offline',
      message: expect.stringMatching(/^wal: /) as string,
    });
  });
});

describe('legacy v2 requests in the WAL', () => {
  const { EntryNormal, EntryConfChange } = EntryType;
  it.each([
    ['has an id and then the request', [0x08, 1, 0x12, 3], EntryNormal, true],
    ['has an id of several bytes', [0x08, 0x92, 0x80, 0x12, 0x12, 0], EntryNormal, true],
    ['has no id', [0x12, 0], EntryNormal, true],
    ['is a v3 request', [0x08, 0x12, 0x1a, 0x12], EntryNormal, false],
    ['begins with another field', [0xa2, 0x06, 0x12], EntryNormal, false],
    ['ends within its id', [0x08, 0x92], EntryNormal, false],
    ['is empty', [], EntryNormal, false],
    ['changes the membership', [0x08, 1, 0x12, 3], EntryConfChange, false],
  ])('walHasV2Requests classifies an entry that %s', (_, bytes, Type, former) => {
    const entries = [{ Type, Term: 1, Index: 7, Data: Uint8Array.from(bytes) }];
    expect([6, 7, 8].map((index) => walHasV2Requests({ entries }, index))).toEqual([false, former, former]);
  });

  it.each([undefined, '3.6.0'])(
    "are dropped by starting the new WAL at the store's index (cluster version %s)",
    async (cluster) => {
      const disk = newDisk();
      const members = [member(a), member(c, true)];
      const former = { Type: EntryNormal, Data: Buffer.from([0x08, 1, 0x12, 0]) };
      const stored = { index: 4, members, removed: ['f'], rows, ...(cluster === undefined ? {} : { cluster }) };
      // The commit index in the WAL lags behind the store's applied index.
      await writeEtcdDir(disk, '/e', stored, { terms, snapshots, holding: { 4: former }, commit: 3 });
      disk.mkdir('/e/member/snap/db.store', 0o700);
      expect(await migrateToEtcd(toolContext(disk), fromEtcd)).toMatchObject({ consistentIndex: 4, rows: 2 });
      const paths = resolveDataDirPaths({ dataDir: '/n', walDir: '' });
      const { wal, snapshot } = readRaftState(toolContext(disk), paths);
      const confState = { ...emptyConfState(), voters: [a], learners: [c] };
      expect(snapshot?.metadata).toEqual({ index: 4, term: 2, confState });
      expect(Buffer.from(snapshot?.data ?? []).toString()).toBe(
        Buffer.from(encodeV2StoreSnapshot({ members, removed: [15n], version: cluster })).toString(),
      );
      expect(wal.entries.map((e) => [e.Index, e.Term])).toEqual([
        [5, 3],
        [6, 3],
        [7, 4],
        [8, 4],
      ]);
      expect(wal.hardState).toEqual({ term: 4, vote: a, commit: 4 });
      expect(Metadata.decode(wal.metadata)).toMatchObject({ NodeID: a, ClusterID: 99n });
      expect(disk.list(paths.snapDir)).toEqual(['0000000000000002-0000000000000004.snap', 'db']);
    },
  );
});

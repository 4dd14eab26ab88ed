// Tests the check before a conversion, by both routes, with directories as etcd 3.4 and 3.5 leave them.
import { beforeEach, describe, expect, it } from 'vitest';
import { Role } from '../../../../src/api/gen/authpb.ts';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { ConfChangeType, emptyConfState, type Entry, EntryType } from '../../../../src/raft/types.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { ClusterMembership } from '../../../../src/server/membership/cluster.ts';
import { type ClusterMember, encodeMemberContext } from '../../../../src/server/membership/member-json.ts';
import { encodeV2StoreSnapshot } from '../../../../src/server/membership/v2-snapshot.ts';
import { convertEtcdDatabaseInPlace } from '../../../../src/server/offline/adopt.ts';
import { migrateFromEtcd, migrateToEtcd, readRaftState } from '../../../../src/server/offline/migrate-data-dir.ts';
import { migrateStorageVersion } from '../../../../src/server/offline/storage-version.ts';
import type { OfflineToolContext } from '../../../../src/server/offline/tool-context.ts';
import { withReason } from '../../../support/error-reason.ts';
import { type DatabaseSpec, member, type WalSpec, writeEtcdDir } from './etcd-dir.ts';
import { newDisk, openAt, readTree, toolContext } from './harness.ts';

type Logged = Pick<Entry, 'Type' | 'Data'>;
const { ConfChangeAddNode, ConfChangeAddLearnerNode, ConfChangeRemoveNode, ConfChangeUpdateNode } = ConfChangeType;
const [a, b, c] = [member(10n), member(11n), member(12n)];
const paths = resolveDataDirPaths({ dataDir: '/e', walDir: '' });
const move = { dataDir: '/e', walDir: '', to: '/n', toWalDir: '' };

const change = (type: number, m: ClusterMember, isPromote = false): Logged => ({
  Type: EntryType.EntryConfChange,
  Data: ConfChangeCodec.encode({ id: 0n, type, nodeId: m.id, context: encodeMemberContext({ member: m, isPromote }) }),
});
const v2 = (...texts: string[]): Logged => ({
  Type: EntryType.EntryNormal,
  Data: Buffer.concat(texts.map((text, i) => Buffer.from([(i + 2) * 8 + 2, text.length, ...utf8Bytes(text)]))),
});

const recursive = ({ Type, Data }: Logged): Logged => ({ Type, Data: Buffer.concat([Data, Buffer.of(0x60, 1)]) });

let disk: MemoryDisk;
let tool: OfflineToolContext;
let events: unknown[];

beforeEach(() => {
  disk = newDisk();
  events = [];
  const record = (_: string, fields?: Readonly<Record<string, unknown>>): void => {
    if (fields?.['event'] !== undefined) events.push(fields['event']);
  };
  tool = { ...toolContext(disk), log: { ...toolContext(disk).log, warn: record, info: record } };
});

/** Writes a directory whose log adds member a, and continues with `entries` from index 2. */
function writeDir(stored: DatabaseSpec, entries: readonly Logged[] = [], more: Partial<WalSpec> = {}): Promise<void> {
  const all = [change(ConfChangeAddNode, a), ...entries];
  const holding = Object.fromEntries(all.map((entry, i) => [i + 1, entry]));
  return writeEtcdDir(disk, '/e', stored, { terms: all.map(() => 2), holding, ...more });
}

async function convertMembership(): Promise<object> {
  await migrateFromEtcd(tool, { ...move, wholeCluster: true });
  const backend = openAt(disk, '/n/member/snap/db.store');
  const cluster = new ClusterMembership(backend, 0n);
  const removed = [a, b, c].filter((m) => cluster.isRemoved(m.id));
  const result = { members: cluster.members(), removed, voters: backend.confState?.voters };
  backend.abandon();
  return result;
}

describe('the members of etcd 3.5 and older', () => {
  it('exclude those that a restore has left in the database, so no --whole-cluster is needed', async () => {
    await writeDir({ index: 1, members: [a, b, c], cluster: '3.4.0' });
    await migrateFromEtcd(tool, { ...move, to: '/alone' });
    expect(events).toEqual(['staleMembersDropped']);
    expect(await convertMembership()).toEqual({ members: [a], removed: [], voters: [a.id] });
  });

  it('exclude changes after the consistent index, which the member applies again', async () => {
    const later = [change(ConfChangeAddNode, b), change(ConfChangeAddNode, c), change(ConfChangeRemoveNode, b)];
    await writeDir({ index: 2, members: [a, c], removed: ['b'], cluster: '3.4.0' }, later);
    expect(await convertMembership()).toEqual({ members: [a, b], removed: [], voters: [a.id, b.id] });
    expect(events).toEqual([]);
  });

  it('count a member that was added after the consistent index as a peer', async () => {
    await writeDir({ index: 1, cluster: '3.4.0' }, [change(ConfChangeAddNode, b)]);
    await expect(migrateFromEtcd(tool, move)).rejects.toThrow(withReason('clusterTooOld', '--whole-cluster'));
  });

  it('have the role, URLs and attributes that the database has missed', async () => {
    const learner = { ...b, isLearner: true };
    const current = { ...b, peerUrls: ['http://new:2380'], name: 'renamed', clientUrls: ['http://new:2379'] };
    await writeDir({ index: 6, members: [a, learner] }, [
      change(ConfChangeAddLearnerNode, learner),
      change(ConfChangeAddNode, b, true),
      change(ConfChangeUpdateNode, current),
      // Rejected, since the URL is in use.
      change(ConfChangeUpdateNode, { ...b, peerUrls: a.peerUrls }),
      v2('PUT', '/0/members/b/attributes', '{"name":"renamed","clientURLs":["http://new:2379"]}'),
    ]);
    expect(await convertMembership()).toEqual({ members: [a, current], removed: [], voters: [a.id, b.id] });
  });

  it('come from the raft snapshot, also if the database lacks one or lists it as removed', async () => {
    const data = encodeV2StoreSnapshot({ members: [a, b], removed: [c.id], version: '3.5.0' });
    const snapshots = [{ index: 1, term: 2, data, confState: { ...emptyConfState(), voters: [a.id, b.id] } }];
    await writeDir({ index: 1, members: [a, c], removed: ['b'] }, [], { snapshots });
    expect(await convertMembership()).toEqual({ members: [a, b], removed: [c], voters: [a.id, b.id] });
  });
});

it.each([
  [5, '"/k3", "/k4"'],
  [6, '"/k4" and 1 more'],
])('the warning about %i v2 keys names five, and counts any others', async (count, ending) => {
  const messages: string[] = [];
  const puts = Array.from({ length: count }, (_, i) => v2('PUT', `/1/k${i}`));
  await writeDir({ index: 1 + count }, puts);
  await migrateFromEtcd(
    { ...tool, log: { ...tool.log, warn: (message) => void messages.push(message) } },
    { ...move, dropsV2Keys: true },
  );
  expect(messages).toEqual([expect.stringContaining(ending)]);
});

describe('a database that does not list the member of its WAL', () => {
  it('is refused with --wal-dir, and at a start', async () => {
    await writeDir({ index: 1, members: [b] });
    const refusal = withReason('walOfAnotherMember', '--wal-dir');
    await expect(migrateFromEtcd(tool, { ...move, walDir: paths.walDir })).rejects.toThrow(refusal);
    await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toThrow(refusal);
  });

  it('is converted with a warning if it was copied in, for --force-new-cluster', async () => {
    await writeDir({ index: 1, members: [b] });
    await migrateFromEtcd(tool, move);
    expect(events).toEqual(['foreignDatabaseConverted']);
  });

  it('gets the members of the raft snapshot if etcd 3.4 has just restored it', async () => {
    const data = encodeV2StoreSnapshot({ members: [a], removed: [], version: '3.4.0' });
    const snapshots = [{ index: 1, term: 2, data, confState: { ...emptyConfState(), voters: [a.id] } }];
    await writeDir({ index: 1, term: 0, members: [b, c] }, [], { snapshots });
    expect(await convertMembership()).toEqual({ members: [a], removed: [], voters: [a.id] });
  });
});

describe.each([
  ['migrate-from-etcd', (options = {}): Promise<unknown> => migrateFromEtcd(tool, { ...move, ...options })],
  ['the automatic conversion', (options = {}): Promise<unknown> => convertEtcdDatabaseInPlace(tool, paths, options)],
])('%s', (_, convert) => {
  const entry = (bytes: Uint8Array): [Uint8Array, Uint8Array][] => [[utf8Bytes('name'), bytes]];
  const truncated = Buffer.of(0x22, 9);

  it.each<[string, DatabaseSpec, Logged[], string]>([
    ['a v2 key', { index: 2 }, [v2('PUT', '/1/key')], 'TSETCD_DROP_V2_KEYS=1'],
    [
      'a v2 key that a failed deletion has left',
      { index: 3 },
      [v2('PUT', '/1/d/key'), v2('DELETE', '/1/d')],
      '"/d/key"',
    ],
    ['a pending v2 write', { index: 1 }, [v2('PUT', '/1/key')], 'put any key with the v3 API'],
    ['a malformed entry', { index: 1 }, [{ Type: EntryType.EntryNormal, Data: truncated }], 'entry 2'],
    ['a malformed user', { index: 1, buckets: { authUsers: entry(truncated) } }, [], 'bucket authUsers'],
  ])('refuses %s, and changes nothing', async (_, stored, entries, advice) => {
    await writeDir(stored, entries);
    const before = { names: disk.list('/'), files: readTree(disk, '/') };
    await expect(convert()).rejects.toThrow(advice);
    expect({ names: disk.list('/'), files: readTree(disk, '/') }).toEqual(before);
  });

  const role = (key: string): DatabaseSpec['buckets'] => ({
    authRoles: entry(Role.encode({ keyPermission: [{ key: utf8Bytes(key), rangeEnd: Buffer.of(0) }] })),
  });

  it.each<[string, DatabaseSpec, Logged[], string[]]>([
    ['pending v2 reads', { index: 1 }, [v2('QGET', ''), v2('SYNC', '')], []],
    ['a deleted v2 directory', { index: 3 }, [v2('PUT', '/1/d/key'), recursive(v2('DELETE', '/1/d'))], []],
    ['a deleted v2 key', { index: 3 }, [v2('PUT', '/1/key'), v2('DELETE', '/1/key')], []],
    ['a grant with an empty key', { index: 1, buckets: role('') }, [], ['grantWithoutEffect']],
    ['a grant of all keys', { index: 1, buckets: role('\0') }, [], []],
    [
      'a removed member',
      { index: 3, members: [b], removed: ['a'] },
      [change(ConfChangeAddNode, b), change(ConfChangeRemoveNode, a)],
      ['removedMemberConverted'],
    ],
  ])('accepts %s', async (_, stored, entries, warnings) => {
    await writeDir(stored, entries);
    await convert();
    expect(events).toEqual(warnings);
  });

  it('leaves v2 keys behind on request, and names them', async () => {
    await writeDir({ index: 2 }, [v2('PUT', '/1/key')]);
    await convert({ dropsV2Keys: true });
    expect(events).toEqual(['v2KeysLeftBehind']);
  });
});

describe('the automatic conversion of a member of a 3.5 cluster', () => {
  const convertBeside = async (...servers: (string | undefined)[]): Promise<void> => {
    await writeDir(
      { index: 3, members: [a, b, c], cluster: '3.5.0' },
      [b, c].map((m) => change(ConfChangeAddNode, m)),
    );
    const version = ([url]: readonly string[]): Promise<{ server: string; cluster: string } | undefined> => {
      const server = servers[[b, c].findIndex((m) => m.peerUrls[0] === url)];
      return Promise.resolve(server === undefined ? undefined : { server, cluster: '3.5.0' });
    };
    await convertEtcdDatabaseInPlace(tool, paths, { remote: { version } });
  };

  it('refuses if one peer reports a server version below 3.6', async () => {
    await expect(convertBeside('3.6.1', '3.5.16')).rejects.toThrow(withReason('clusterTooOld', '10.0.0.12', '3.5.16'));
    expect(disk.list(paths.snapDir)).toEqual(['db']);
  });

  it.each([[[]], [['3.6.0', '3.7.5']]])('proceeds if the peers report the server versions %j', async (servers) => {
    await convertBeside(...servers);
    expect(disk.list(paths.snapDir)).toEqual(['db', 'db.store']);
  });
});

it('a conversion warns if it moves a separate WAL into the new data directory', async () => {
  await writeDir({ index: 1 });
  await migrateFromEtcd(tool, { ...move, walDir: paths.walDir, toWalDir: '/wal' });
  await migrateFromEtcd(tool, { ...move, walDir: paths.walDir, to: '/inside' });
  expect(events).toEqual(['walMovedIntoDataDir']);
});

describe('the way back', () => {
  it.each([
    ['3.7.0', '3.7.0', ['notDowngraded'], 0],
    ['3.6.0', '3.7.0', ['notDowngraded'], 0],
    ['3.6.0', '3.6.0', [], 1],
  ])(
    'migrate-to-etcd handles cluster version %s with storage version %s',
    async (cluster, version, said, snapshotIndex) => {
      await writeDir({ index: 1, cluster, version });
      await migrateFromEtcd(tool, move);
      await migrateToEtcd(tool, { ...move, dataDir: '/n', to: '/back' });
      expect(events).toEqual(said);
      expect(readRaftState(tool, resolveDataDirPaths({ dataDir: '/back', walDir: '' }))).toMatchObject({
        snapshotIndex,
      });
    },
  );

  it.each([
    ['3.7.0', ['notDowngraded']],
    ['3.6.0', []],
  ])('migrate to 3.6 warns only of a higher cluster version (%s)', async (cluster, warnings) => {
    await writeDir({ index: 1, cluster, version: '3.7.0' });
    await migrateStorageVersion(tool, { dataDir: '/e', target: { major: 3, minor: 6 }, force: false });
    expect(events).toEqual(warnings);
  });
});

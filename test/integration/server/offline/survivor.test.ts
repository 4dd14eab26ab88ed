// Tests recovery from quorum loss: inspecting the surviving logs, and forcing a single-member cluster.
import { beforeEach, describe, expect, it } from 'vitest';
import { InternalRaftRequest, PutRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import type { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { ConfChangeType, type Entry, EntryType } from '../../../../src/raft/types.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { defaultRescueCopyPath } from '../../../../src/server/offline/rescue-copy.ts';
import { readRaftState } from '../../../../src/server/offline/migrate-data-dir.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import {
  compareByNewestLog,
  countDivergentEntries,
  forceSingleMemberCluster,
  readSurvivingMember,
  type SurvivingMember,
} from '../../../../src/server/offline/survivor.ts';
import type { OfflineToolContext } from '../../../../src/server/offline/tool-context.ts';
import { markLostEntries, throwIfWalLostEntries } from '../../../../src/server/wal/lost-entries.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import {
  newDisk,
  openAt,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
  readTree,
} from '../../../unit/server/offline/harness.ts';
import { outdatedDataCopyMessage } from '../../../../src/server/fencing/start-checks.ts';
import { withReason } from '../../../support/error-reason.ts';

const url = (name: string): string => `http://10.0.0.${name.slice(1)}:2380`;
const initialCluster = ['m1', 'm2', 'm3'].map((name) => `${name}=${url(name)}`).join(',');
let disk: MemoryDisk;
let tool: OfflineToolContext;

/**
 * Creates the data directory of one member of a three-member cluster, and returns its path. The log starts with a
 * snapshot at index 3 and term 1, followed by one entry for each of `terms`.
 */
async function member(name: string, terms: readonly number[], commit = 3, walDir = ''): Promise<string> {
  const dataDir = `/${name}`;
  await restoreSnapshot(tool, {
    ...restoreDefaults,
    name,
    dataDir,
    walDir,
    initialCluster,
    initialAdvertisePeerUrls: url(name),
  });
  const dir = walDir === '' ? `${dataDir}/member/wal` : walDir;
  const { wal, hardState } = WAL.open(
    { disk, clock: new RealClock(), dir, log: silentLog, onFatal: () => undefined },
    { index: 3, term: 1 },
  );
  const entries = terms.map((Term, i): Entry => ({
    Type: EntryType.EntryNormal,
    Term,
    Index: 4 + i,
    Data: new Uint8Array(0),
  }));
  await new Promise<void>((resolve) =>
    wal.save(entries, { ...hardState, term: terms.at(-1) ?? 1, commit }, true, resolve),
  );
  await wal.close();
  return dataDir;
}

/** Appends a write to the member's WAL, as if it had served a client. */
async function serve(dataDir: string): Promise<void> {
  const { wal, hardState } = WAL.open(
    { disk, clock: new RealClock(), dir: `${dataDir}/member/wal`, log: silentLog, onFatal: () => undefined },
    { index: 3, term: 1 },
  );
  const Data = InternalRaftRequest.encode({ ...InternalRaftRequest.create(), ID: 1n, put: PutRequest.create() });
  const served: Entry = { Type: EntryType.EntryNormal, Term: 3, Index: hardState.commit + 1, Data };
  await new Promise<void>((resolve) =>
    wal.save([served], { ...hardState, term: 3, commit: served.Index }, true, resolve),
  );
  await wal.close();
}

/** Returns the hash of each file in a directory, except the lock file. */
const contentOf = (dir: string): Record<string, string> =>
  Object.fromEntries(
    Object.entries(readTree(disk, dir)).flatMap(([name, hash]) =>
      name.endsWith('/lock') ? [] : [[name.slice(dir.length), hash]],
    ),
  );

beforeEach(async () => {
  disk = newDisk();
  tool = toolContext(disk);
  writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
});

describe('readSurvivingMember', () => {
  it('reports the last index, term and commit index without changing the directory', async () => {
    const dir = await member('m1', [1, 2, 2], 5);
    const before = contentOf(dir);
    const seen = await readSurvivingMember(tool, `${dir}/`, '');
    expect(seen).toMatchObject({ dataDir: dir, lastIndex: 6, lastTerm: 2, commit: 5 });
    expect([2, 3, 4, 5, 6, 7].map((index) => seen.termAt(index))).toEqual([undefined, 1, 1, 2, 2, undefined]);
    expect(seen.members.map((m) => m.peerUrls)).toEqual(
      expect.arrayContaining(['m1', 'm2', 'm3'].map((n) => [url(n)])),
    );
    expect(seen.members.find((m) => m.id === seen.memberId)?.peerUrls).toEqual([url('m1')]);
    expect(contentOf(dir)).toEqual(before);
    // A second read succeeds, so the first has released its lock.
    await readSurvivingMember(tool, dir, '');
  });

  it('reads a WAL that ends at its snapshot, and one in a separate directory', async () => {
    expect(await readSurvivingMember(tool, await member('m1', []), '')).toMatchObject({
      lastIndex: 3,
      lastTerm: 1,
      commit: 3,
    });
    const elsewhere = await member('m2', [4], 3, '/wal');
    expect(await readSurvivingMember(tool, elsewhere, '/wal')).toMatchObject({ lastIndex: 4, lastTerm: 4 });
    await expect(readSurvivingMember(tool, elsewhere, '')).rejects.toThrow('no such file or directory');
    await expect(readSurvivingMember(tool, '/none', '')).rejects.toThrow('no such file or directory');
  });

  it('rejects the WAL of another cluster', async () => {
    const dir = await member('m1', [], 3, '/wal');
    const other = { initialCluster, initialClusterToken: 'other', initialAdvertisePeerUrls: url('m1') };
    await restoreSnapshot(tool, { ...restoreDefaults, ...other, name: 'm1', dataDir: '/other', walDir: '/other-wal' });
    await expect(readSurvivingMember(tool, dir, '/other-wal')).rejects.toThrow(
      withReason('walOfAnotherMember', '/other-wal', '/m1'),
    );
  });

  it.each([
    ['', { index: 6, term: 2 }, withReason('walBehindStore', 'index 5', 6)],
    ['/wal', { index: 6, term: 2 }, withReason('walOfAnotherMember', '--wal-dir')],
    ['/wal', { index: 5, term: 3 }, withReason('walOfAnotherMember', '--wal-dir')],
  ])('rejects a WAL that does not match the store (WAL directory %j, store at %j)', async (walDir, position, error) => {
    const dir = await member('m1', [1, 2], 3, walDir);
    const backend = openAt(disk, `${dir}/member/snap/db.store`);
    backend.setConsistentIndex(position.index, position.term);
    await backend.close();
    const seen = readSurvivingMember(tool, dir, walDir);
    await expect(seen).rejects.toThrow(error);
    await expect(seen).rejects.toThrow('tsetcd util snapshot restore /m1/member/snap/db --skip-hash-check');
  });

  it('names the data directory when a path inside it was given', async () => {
    const dir = await member('m1', []);
    for (const inside of ['member', 'member/snap/db', 'member/wal/'])
      await expect(readSurvivingMember(tool, `${dir}/${inside}`, '')).rejects.toMatchObject({
        hint: expect.stringMatching(/ \/m1$/) as string,
      });
    await expect(readSurvivingMember(tool, '/none', '')).rejects.toMatchObject({
      hint: expect.stringContaining('--data-dir') as string,
    });
  });
});

describe('comparing the raft logs of survivors', () => {
  const log = (...terms: readonly number[]): SurvivingMember => ({
    ...{
      dataDir: '',
      memberId: 1n,
      clusterId: 1n,
      members: [],
      removed: new Set(),
      rescuedFrom: undefined,
      lost: undefined,
      commit: 0,
    },
    lastTerm: terms.at(-1) ?? 0,
    lastIndex: terms.length,
    termAt: (index) => terms[index - 1],
  });

  it('ranks by last term, then by length', () => {
    const [old, short, long] = [log(1, 1, 2, 2, 2, 2), log(1, 1, 3), log(1, 1, 3, 3)];
    for (const order of [
      [old, short, long],
      [long, short, old],
      [short, old, long],
    ])
      expect(order.sort(compareByNewestLog)).toEqual([long, short, old]);
  });

  it('ranks a refused member that never served last, even with the newest log', () => {
    const members = [{ id: 1n, name: 'm1', peerUrls: [], clientUrls: [url('m1')], isLearner: false }];
    const [restored, empty, setBack] = [
      log(1, 3),
      { ...log(1, 4, 4), lost: 'no backup' },
      { ...log(1, 3, 3), members, lost: 'an old copy' },
    ];
    expect([empty, restored, setBack].sort(compareByNewestLog)).toEqual([setBack, restored, empty]);
  });

  it.each([
    [[1, 1, 3, 3], [1, 1, 2, 2, 2, 2], 4],
    [[1, 1, 3, 3], [1, 1, 3], 0],
    [[1, 1, 3, 3], [1, 1, 3, 3], 0],
    [[2, 2], [1], 1],
    [[2], [1, 1], 2],
    [[1, 3], [1, 2], 1],
  ])('counts the entries that a log with terms %j lacks from %j', (newest, other, count) => {
    expect(countDivergentEntries(log(...newest), log(...other))).toBe(count);
  });
});

describe('forceSingleMemberCluster', () => {
  const options = { dataDir: '/m1', walDir: '', copy: '/copy', peerUrls: [url('m1')] };

  it('commits the entire log and removes all other members', async () => {
    await member('m1', [1, 2], 3);
    const before = contentOf('/m1');
    const { memberId, members } = await readSurvivingMember(tool, '/m1', '');
    await forceSingleMemberCluster(tool, options);
    const { wal } = readRaftState(tool, resolveDataDirPaths({ dataDir: '/m1', walDir: '' }));
    expect(wal.entries.map((e) => [e.Index, e.Term])).toEqual([
      [4, 1],
      [5, 2],
      [6, 2],
      [7, 2],
    ]);
    expect(wal.hardState).toMatchObject({ term: 2, commit: 7 });
    const changes = wal.entries.slice(2).map((e) => ConfChangeCodec.decode(e.Data));
    expect(changes.map((c) => c.type)).toEqual([
      ConfChangeType.ConfChangeRemoveNode,
      ConfChangeType.ConfChangeRemoveNode,
    ]);
    expect(new Set(changes.map((c) => c.nodeId))).toEqual(
      new Set(members.map((m) => m.id).filter((id) => id !== memberId)),
    );
    expect(contentOf('/copy')).toEqual(before);
    // The rescued member's log lists the other members as removed, so it can no longer be compared with their logs.
    expect((await readSurvivingMember(tool, '/m1', '')).removed).toEqual(new Set(changes.map((c) => c.nodeId)));
    expect((await readSurvivingMember(tool, '/copy', '')).removed).toEqual(new Set());
    // This read succeeds only if the directory's lock has been released.
    await readSurvivingMember(tool, '/m1', '');
  });

  it('accepts a WAL that is marked as having lost entries', async () => {
    await member('m1', [1, 2], 3);
    const dir = '/m1/member/wal';
    markLostEntries({ disk, dir, log: silentLog }, 'its disk was set back');
    writeDiskFile(disk, '/m1/member/others-ran', Buffer.from('x'));
    expect(await readSurvivingMember(tool, '/m1', '')).toMatchObject({ lost: 'its disk was set back', lastIndex: 5 });
    expect(() => throwIfWalLostEntries(disk, dir)).toThrow('its disk was set back');
    await forceSingleMemberCluster(tool, options);
    expect(() => throwIfWalLostEntries(disk, dir)).not.toThrow();
    expect(disk.stat('/m1/member/sole-by-choice')).toBeDefined();
    expect(disk.stat('/m1/member/others-ran')).toBeUndefined();
    // The backup copy's WAL must still be marked as having lost entries.
    expect(() => throwIfWalLostEntries(disk, '/copy/member/wal')).toThrow('its disk was set back');
  });

  it('reports a failure to write its marker file, with the other members already removed', async () => {
    await member('m1', [1, 2], 3);
    disk.mkdir('/m1/member/sole-by-choice.tmp', 0o700);
    await expect(forceSingleMemberCluster(tool, options)).rejects.toThrow(withReason('rescueMarkerNotWritten'));
    expect((await readSurvivingMember(tool, '/m1', '')).removed.size).toBe(2);
  });

  it('does not overwrite a directory at the backup path, and backs up a separate WAL too', async () => {
    await member('m1', [2], 3, '/wal');
    disk.mkdir('/copy', 0o700);
    writeDiskFile(disk, '/copy/mine', Buffer.from('x'));
    const log = Object.values(readTree(disk, '/wal'));
    expect(await forceSingleMemberCluster(tool, { ...options, walDir: '/wal' })).toBe('/copy.2');
    expect(Object.keys(readTree(disk, '/copy'))).toEqual(['/copy/mine']);
    expect(Object.values(readTree(disk, '/copy.2.wal'))).toEqual(log);
    expect(await readSurvivingMember(tool, '/m1', '/wal')).toMatchObject({ lastIndex: 6, commit: 6 });
    expect(await forceSingleMemberCluster(tool, { ...options, walDir: '/wal' })).toBe('/copy.2');
  });

  it('puts the backup copy inside a data directory that is a mount point', async () => {
    const volume = new FaultyDisk(new RealClock());
    volume.fault = (op, path) => (op === 'rename' && path === '/m1/before-rescue.try' ? 'EXDEV' : undefined);
    [disk, tool] = [volume, toolContext(volume)];
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    await member('m1', [1, 2], 3);
    disk.mkdir('/m1/lost+found', 0o700);
    const before = contentOf('/m1');
    const rescue = { ...options, copy: defaultRescueCopyPath('/m1') };
    expect(await forceSingleMemberCluster(tool, rescue)).toBe('/m1/before-rescue');
    expect(contentOf('/m1/before-rescue')).toEqual(before);
    expect(await forceSingleMemberCluster(tool, rescue)).toBe('/m1/before-rescue');
    expect(await readSurvivingMember(tool, '/m1', '')).toMatchObject({ rescuedFrom: '/m1/before-rescue' });
    await serve('/m1');
    expect(await forceSingleMemberCluster(tool, rescue)).toBe('/m1/before-rescue.2');
    expect(disk.list('/m1/before-rescue.2')).toEqual(['member']);
    expect(disk.list('/')).toEqual(['m1', 's.db']);
    // If the volume is full, the copy goes next to the directory instead.
    await serve('/m1');
    const own = volume.fault;
    volume.fault = (op, path, ...range) =>
      op === 'write' && path.startsWith('/m1/before-rescue') ? 'ENOSPC' : own(op, path, ...range);
    expect(await forceSingleMemberCluster(tool, rescue)).toBe('/m1.before-rescue');
    expect(disk.list('/m1')).toEqual(['before-rescue', 'before-rescue.2', 'lost+found', 'member']);
  });

  it('reuses its backup copy when repeated, and makes a new one after a write', async () => {
    await member('m1', [1, 2], 3);
    const before = contentOf('/m1');
    expect(await forceSingleMemberCluster(tool, options)).toBe('/copy');
    expect(await forceSingleMemberCluster(tool, options)).toBe('/copy');
    expect(contentOf('/copy')).toEqual(before);
    await serve('/m1');
    const since = contentOf('/m1');
    expect(await forceSingleMemberCluster(tool, options)).toBe('/copy.2');
    expect([contentOf('/copy'), contentOf('/copy.2')]).toEqual([before, since]);
    // A deleted copy's name is not reused, since start-up errors recommend the copy with the highest number.
    disk.removeTree('/copy');
    await serve('/m1');
    expect(await forceSingleMemberCluster(tool, options)).toBe('/copy.3');
  });

  it('makes a new backup copy if the member has since run with its old cluster', async () => {
    await member('m1', [1, 2], 3);
    await forceSingleMemberCluster(tool, options);
    disk.removeTree('/m1');
    // Recreate the original log, plus an entry from a later leader's term.
    await member('m1', [1, 2, 4], 3);
    expect(await forceSingleMemberCluster(tool, options)).toBe('/copy.2');
  });

  it.each([[[1, 2, 2]], [[1, 2, 4]], [[1, 2, 4, 4, 4]]])(
    'has its result rejected as outdated once the member ran from the backup copy (terms %j)',
    async (terms) => {
      await member('m1', terms, 3);
      disk.rename('/m1', '/used');
      await member('m1', [1, 2], 3);
      await forceSingleMemberCluster(tool, { ...options, copy: defaultRescueCopyPath('/m1') });
      disk.removeTree('/m1.before-rescue');
      disk.rename('/used', '/m1.before-rescue');
      await expect(readSurvivingMember(tool, '/m1', '')).rejects.toThrow(
        withReason('rescueOutdated', '/m1.before-rescue.'),
      );
      await expect(readSurvivingMember(tool, '/m1', '')).rejects.toThrow(outdatedDataCopyMessage('/m1'));
      expect(await readSurvivingMember(tool, '/m1.before-rescue', '')).toMatchObject({ lastIndex: 3 + terms.length });
      // After this write, the directory and its copy have diverged, so the directory no longer counts as outdated.
      await serve('/m1');
      expect(await readSurvivingMember(tool, '/m1', '')).toMatchObject({ lastIndex: 8 });
    },
  );

  it('leaves the pre-rescue state readable until the first write, so a rescue can be repeated', async () => {
    await member('m1', [1, 2], 3);
    await member('m2', [1], 3);
    const before = await readSurvivingMember(tool, '/m1', '');
    const rescue = { ...options, copy: defaultRescueCopyPath('/m1') };
    await forceSingleMemberCluster(tool, rescue);
    const again = await readSurvivingMember(tool, '/m1', '');
    expect({ ...again, termAt: undefined }).toEqual({ ...before, rescuedFrom: '/m1.before-rescue', termAt: undefined });
    expect(again.termAt(6)).toBeUndefined();
    expect(await forceSingleMemberCluster(tool, rescue)).toBe('/m1.before-rescue');
    expect(await readSurvivingMember(tool, '/m1', '')).toMatchObject({
      rescuedFrom: '/m1.before-rescue',
      lastIndex: 5,
    });
    await serve('/m1');
    expect(await readSurvivingMember(tool, '/m1', '')).toMatchObject({
      rescuedFrom: undefined,
      lastIndex: 8,
      removed: { size: 2 },
    });
  });
});

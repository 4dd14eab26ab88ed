// Tests CurrentStore: the checks when the store is opened, and what happens to its readers when a snapshot replaces it.
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { Snapshot, SnapshotMetadata } from '../../../../src/raft/types.ts';
import type { DataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { ServerMetrics } from '../../../../src/server/observe/server-metrics.ts';
import { CurrentStore, type StoreConsumers } from '../../../../src/server/start/current-store.ts';
import type { Backend, BucketName } from '../../../../src/store/backend.ts';
import { defaultBackendOptions, type LogBackend, openBackend } from '../../../../src/store/revlog/log-backend.ts';
import { clock, configFromArgs } from '../bootstrap/harness.ts';
import { sample, writeDiskFile as write, readDiskFile } from '../offline/harness.ts';
import { buildBoltFile } from '../../store/bbolt/harness.ts';
import { until } from '../../../support/wait.mjs';
import type { ServerOptions } from '../../../../src/server/server-types.ts';

const snapDir = 'data/member/snap';
const paths: DataDirPaths = {
  dataDir: 'data',
  memberDir: 'data/member',
  snapDir,
  backendDir: `${snapDir}/db.store`,
  databaseFile: `${snapDir}/db`,
  walDir: 'data/member/wal',
};

function newDisk(): MemoryDisk {
  const disk = new MemoryDisk(clock);
  disk.mkdir(snapDir, 0o700);
  return disk;
}

function openOn(
  disk: MemoryDisk,
  more: Partial<ServerOptions> = {},
  onFatal: (error: Error) => void = () => {},
): CurrentStore {
  const server = { config: configFromArgs(), disk, clock, log: silentLog, ...more } as ServerOptions;
  return new CurrentStore({ server, paths, metrics: new ServerMetrics('basic', clock), onFatal });
}

describe('--bootstrap-defrag-threshold-megabytes', () => {
  const mib = 1024 * 1024;
  it.each([
    [0, 100 * mib, 0],
    [1, mib - 1, 0],
    [1, mib, 1],
    [2, 2 * mib - 1, 0],
    [2, 2 * mib, 1],
  ])('set to %i with %i reclaimable bytes defragments %i times at start-up', async (megabytes, freeable, times) => {
    const store = openOn(newDisk(), {
      config: configFromArgs([`--bootstrap-defrag-threshold-megabytes=${megabytes}`]),
    });
    let done = 0;
    const inUse = 10 * mib;
    Object.defineProperties(store.backend, {
      sizeBytes: { value: inUse + freeable },
      sizeInUseBytes: { value: inUse },
      defragment: { value: () => Promise.resolve(void done++) },
    });
    await store.maybeDefragment();
    expect(done).toBe(times);
    store.backend.abandon();
  });
});

describe('CurrentStore.close', () => {
  it.each([
    [true, true],
    [false, false],
    [undefined, false],
  ])('exports a bbolt file only on request (databaseFile: %j, exported: %j)', async (databaseFile, isExported) => {
    const disk = newDisk();
    await openOn(disk, { databaseFile }).close();
    expect(disk.stat(paths.databaseFile) !== undefined).toBe(isExported);
  });
});

describe('opening a store with a corrupt bucket entry', () => {
  /**
   * Creates a store with a corrupt bucket entry and no index, so that opening it scans the log and finds the
   * corruption.
   */
  async function damaged(bucket: BucketName, members: number): Promise<MemoryDisk> {
    const disk = newDisk();
    const backend = openBackend({ ...defaultBackendOptions, disk, clock, log: silentLog, dir: paths.backendDir });
    const commit = (): Promise<void> => new Promise((resolve) => backend.commit(resolve));
    for (let id = 1; id <= members; id++)
      backend.put('members', utf8Bytes(String(id)), utf8Bytes(`{"id":${id},"name":"m","peerURLs":["http://m:1"]}`));
    backend.setConsistentIndex(1, 1);
    await commit();
    backend.put(bucket, utf8Bytes('damaged entry'), utf8Bytes('value'));
    backend.setConsistentIndex(2, 1);
    await commit();
    for (let i = 3; i < 20; i++) {
      backend.put('lease', utf8Bytes(`later ${i}`), utf8Bytes('x'.repeat(100)));
      backend.setConsistentIndex(i, 1);
      await commit();
    }
    await backend.close();
    for (const name of disk.list(paths.backendDir)) {
      const path = `${paths.backendDir}/${name}`;
      if (name.startsWith('index')) disk.unlink(path);
      if (!name.endsWith('.seg')) continue;
      const bytes = readDiskFile(disk, path);
      const at = bytes.indexOf('damaged entry');
      if (at < 0) continue;
      bytes[at] = 0;
      write(disk, path, bytes);
    }
    return disk;
  }

  it.each<[BucketName, number, string | undefined]>([
    ['lease', 1, undefined],
    // A member that has lost a lease refuses to start if it has peers, since its state would differ from theirs.
    ['lease', 2, 'bytes that cannot be recognized'],
    ['auth', 1, 'entries of auth, without which'],
    ['authRoles', 1, 'entries of authRoles, auth, authUsers, without which'],
    ['authUsers', 1, 'entries of authUsers, auth, authRoles, without which'],
    ['members_removed', 1, 'entries of members_removed, without which'],
  ])('succeeds only if the loss is tolerable (bucket %s, %i members, error: %s)', async (bucket, members, refusal) => {
    const disk = await damaged(bucket, members);
    if (refusal === undefined) {
      const store = openOn(disk);
      expect(store.corruptAtOpen).toHaveLength(1);
      await store.close();
      return;
    }
    // A failed start writes nothing, so the next one fails in the same way.
    for (let start = 0; start < 2; start++) expect(() => openOn(disk)).toThrow(refusal);
  });
});

describe('installing a received snapshot', () => {
  const confState = { voters: [2748n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const snapshot: Snapshot = { data: new Uint8Array(0), metadata: { index: 900, term: 7, confState } };

  it('leaves the old or the new store intact when the member stops midway', async () => {
    const received = await buildBoltFile(sample);
    for (let turns = 0; turns < 4; turns++) {
      const disk = newDisk();
      write(disk, `${snapDir}/0000000000000384.snap.db`, received);
      const store = openOn(disk);
      // Make the old store's log longer than that of the received store.
      for (let i = 1; i <= 20; i++) store.backend.put('lease', utf8Bytes(`lease ${i}`), utf8Bytes('x'.repeat(1000)));
      store.backend.setConsistentIndex(20, 1);
      void store.swap(snapshot.metadata as SnapshotMetadata);
      for (let i = 0; i < turns; i++) await new Promise((resolve) => setImmediate(resolve));
      const isFormer = store.backend.consistentIndex === 20;
      await store.close();
      for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
      const warnings: string[] = [];
      const next = openOn(disk, { log: { ...silentLog, warn: (message) => void warnings.push(message) } });
      expect([next.backend.consistentIndex, warnings]).toEqual([isFormer ? 20 : 900, []]);
      next.backend.abandon();
    }
  });

  it('replaces the store and reloads all consumers before apply resumes', async () => {
    const disk = newDisk();
    write(disk, `${snapDir}/0000000000000384.snap.db`, await buildBoltFile(sample));
    const store = openOn(disk);
    const former = store.backend;
    const read: string[] = [];
    const waiting: (() => void)[] = [];
    let given: Backend | undefined;
    const at = (what: string) => (): void =>
      void read.push(`${what} of ${store.slot.current === former ? 'the former' : 'the new'}`);
    const watchers = { owesEvents: true };
    const readers: StoreConsumers = {
      lessor: { restore: (done) => (at('leases')(), waiting.push(done ?? (() => {}))) },
      kv: {
        restore: (backend, done) => (
          at(`${backend === former ? 'former' : 'new'} keys`)(),
          waiting.push(done ?? (() => {}))
        ),
        watchers,
      },
      alarms: { restore: at('alarms') },
      auth: { restore: at('users') },
      cluster: { restore: at('members') },
      member: { swapBackend: (backend) => void (given = backend) },
    };
    let next: Backend | undefined;
    store.install(snapshot, readers, (backend) => (next = backend));
    // The installation waits while watchers still need events from the old store.
    for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
    expect([read, disk.stat(`${snapDir}/0000000000000384.snap.db`) !== undefined]).toEqual([[], true]);
    watchers.owesEvents = false;
    await until('the swap', () => given !== undefined);
    expect(read.sort()).toEqual(
      ['alarms', 'leases', 'members', 'new keys', 'users'].map((what) => `${what} of the new`),
    );
    const turns = async (): Promise<void> => {
      for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
    };
    // Leases and watchers each reload asynchronously, and the installation waits for both.
    expect(waiting).toHaveLength(2);
    for (const done of waiting) {
      await turns();
      expect(next).toBeUndefined();
      done();
    }
    await until('the end', () => next !== undefined);
    expect(next).toBe(store.backend);
    expect(given).toBe(next);
    expect(next).not.toBe(former);
    expect((next as LogBackend).consistentIndex).toBe(900);
    await store.close();
  });

  it('is a fatal error when its database file is missing', async () => {
    const fatal: Error[] = [];
    const store = openOn(newDisk(), {}, (error) => fatal.push(error));
    const never = (): never => {
      throw new Error('nothing is read');
    };
    const readers = { restore: never };
    const all: StoreConsumers = {
      lessor: readers,
      kv: { restore: never, watchers: { owesEvents: false } },
      alarms: readers,
      auth: readers,
      cluster: readers,
      member: { swapBackend: never },
    };
    store.install(snapshot, all, never);
    await until('the end to be told', () => fatal.length > 0);
    expect(fatal).toMatchObject([{ code: 'ENOENT' }]);
    store.backend.abandon();
  });
});

// Helpers that build snapshot files on an in-memory disk, and run the offline tools on it.
import { createHash } from 'node:crypto';
import type { Disk } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { encodeKeyValue, encodeTombstone } from '../../../../src/server/mvcc/key-value.ts';
import type { SnapshotRestoreOptions } from '../../../../src/server/offline/restore.ts';
import type { OfflineToolContext } from '../../../../src/server/offline/tool-context.ts';
import type { RevisionRow } from '../../../../src/store/backend.ts';
import { encodeRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import { defaultBackendOptions, type LogBackend, openBackend } from '../../../../src/store/revlog/log-backend.ts';
import { encodeConfStateJson, encodeMetaIndex } from '../../../../src/store/revlog/meta.ts';
import { type Content, buildBoltFile } from '../../store/bbolt/harness.ts';

const clock = new RealClock();

export function toolContext(disk: Disk): OfflineToolContext {
  return { disk, clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 100 };
}

export function newDisk(): MemoryDisk {
  return new MemoryDisk(clock);
}

export function put(main: number, sub: number, key: string, value: string, lease = 0n): RevisionRow {
  return {
    main,
    sub,
    tombstone: false,
    value: encodeKeyValue(Buffer.from(key), main, main, 1, Buffer.from(value), lease),
  };
}

export function del(main: number, sub: number, key: string): RevisionRow {
  return { main, sub, tombstone: true, value: encodeTombstone(Buffer.from(key)) };
}

/** A small etcd store with several versions, a delete, a lease, a user, members, and a compaction at revision 3. */
export const sample: Content = {
  rows: [
    put(2, 0, 'a', '1'),
    put(3, 0, 'a', '2'),
    put(3, 1, 'b', 'x', 77n),
    put(4, 0, 'c', 'gone'),
    del(5, 0, 'c'),
    put(6, 0, 'a', '3'),
    put(6, 1, 'd', 'y'.repeat(5000)),
  ],
  entries: {
    auth: [[utf8Bytes('authRevision'), encodeMetaIndex(4)]],
    authUsers: [[utf8Bytes('root'), Buffer.from([0x0a, 4, ...utf8Bytes('root')])]],
    cluster: [[utf8Bytes('clusterVersion'), utf8Bytes('3.7.0')]],
    lease: [[Buffer.from([0, 0, 0, 0, 0, 0, 0, 77]), Buffer.from([8, 77, 16, 100])]],
    members: [[utf8Bytes('abc'), utf8Bytes('{"id":2748,"peerURLs":["http://old:2380"],"name":"old"}')]],
    members_removed: [[utf8Bytes('def'), utf8Bytes('removed')]],
    meta: [
      [
        utf8Bytes('confState'),
        encodeConfStateJson({ voters: [2748n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }),
      ],
      [utf8Bytes('consistent_index'), encodeMetaIndex(900)],
      [utf8Bytes('finishedCompactRev'), encodeRevisionKey(3, 0)],
      [utf8Bytes('scheduledCompactRev'), encodeRevisionKey(3, 0)],
      [utf8Bytes('storageVersion'), utf8Bytes('3.7.0')],
      [utf8Bytes('term'), encodeMetaIndex(7)],
    ],
  },
};

export async function buildSnapshot(content: Content): Promise<Buffer> {
  const file = await buildBoltFile(content);
  return Buffer.concat([file, createHash('sha256').update(file).digest()]);
}

export function writeDiskFile(disk: Disk, path: string, bytes: Uint8Array): void {
  const file = disk.open(path, { write: true, create: true, truncate: true });
  file.write(bytes, 0);
  file.close();
}

export function readDiskFile(disk: Disk, path: string): Buffer {
  const file = disk.open(path, { write: false });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  file.close();
  return bytes;
}

const emptyBlock = Buffer.alloc(2 ** 16);

/**
 * Hashes a file's size, and the offset and content of each non-zero block. Skipping zeros saves time, since they make
 * up most of a preallocated WAL segment.
 */
function hashSparseFile(disk: Disk, path: string): string {
  const file = disk.open(path, { write: false });
  const size = file.size();
  const buffer = Buffer.alloc(emptyBlock.length);
  const hash = createHash('sha256');
  for (let offset = 0; offset < size; offset += buffer.length) {
    const block = buffer.subarray(0, file.read(buffer, offset));
    if (block.compare(emptyBlock, 0, block.length) !== 0) hash.update(`@${offset} `).update(block);
  }
  file.close();
  return `${size} ${hash.digest('hex')}`;
}

/** The hash of every file under a directory, by path. */
export function readTree(disk: Disk, path: string, into: Record<string, string> = {}): Record<string, string> {
  for (const name of disk.list(path)) {
    const below = path === '/' ? `/${name}` : `${path}/${name}`;
    if (disk.stat(below)?.isDirectory === true) readTree(disk, below, into);
    else into[below] = hashSparseFile(disk, below);
  }
  return into;
}

export const restoreDefaults: SnapshotRestoreOptions = {
  path: '/s.db',
  name: 'm1',
  dataDir: '/out',
  walDir: '',
  initialCluster: 'm1=http://10.0.0.1:2380',
  initialClusterToken: 'token',
  initialAdvertisePeerUrls: 'http://10.0.0.1:2380',
  skipHashCheck: false,
  bumpRevision: 0,
  markCompacted: false,
};

export function openAt(disk: Disk, dir: string): LogBackend {
  return openBackend({ ...defaultBackendOptions, disk, clock, log: silentLog, dir });
}

export function contentOfBackend(backend: LogBackend): Content {
  const view = backend.view();
  const rows: RevisionRow[] = [];
  const scan = view.rows();
  for (let row = scan.next(); row !== undefined; row = scan.next()) rows.push(row);
  scan.close();
  const entries: Record<string, [Uint8Array, Uint8Array][]> = {};
  for (const bucket of [
    'alarm',
    'auth',
    'authRoles',
    'authUsers',
    'cluster',
    'lease',
    'members',
    'members_removed',
    'meta',
  ] as const)
    entries[bucket] = view.entries(bucket);
  view.release();
  return { rows, entries };
}

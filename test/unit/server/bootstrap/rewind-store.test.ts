// Tests after which WAL entries a corrupt store is cut, so that the member applies them again.
import { expect, it } from 'vitest';
import { AlarmType, InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { encodeConfChange } from '../../../../src/raft/confchange/codec.ts';
import { ConfChangeType, type Entry, EntryType } from '../../../../src/raft/types.ts';
import { resolveDataDirPaths } from '../../../../src/server/bootstrap/data-dir.ts';
import { findDatabaseFiles } from '../../../../src/server/bootstrap/database-file.ts';
import { inspectDataDir } from '../../../../src/server/bootstrap/inspect-data-dir.ts';
import { repairStoreFromWal } from '../../../../src/server/bootstrap/rewind-store.ts';
import { kvBytes } from '../../store/revlog/harness.ts';
import { writeEtcdDir } from '../offline/etcd-dir.ts';
import { newDisk, openAt, readDiskFile, writeDiskFile } from '../offline/harness.ts';

type Logged = Pick<Entry, 'Type' | 'Data'>;
const paths = resolveDataDirPaths({ dataDir: '/e', walDir: '' });
const confChange: Logged = {
  Type: EntryType.EntryConfChange,
  Data: encodeConfChange({ id: 1n, type: ConfChangeType.ConfChangeAddNode, nodeId: 11n, context: Buffer.from('{}') }),
};
const alarm = (type: AlarmType): Logged => ({
  Type: EntryType.EntryNormal,
  Data: InternalRaftRequest.encode({ alarm: { action: 1, memberID: 10n, alarm: type } }),
});

it.each([
  { name: 'a configuration change', entry: confChange, isCut: true },
  { name: 'a NOSPACE alarm', entry: alarm(AlarmType.NOSPACE), isCut: true },
  { name: 'a CORRUPT alarm', entry: alarm(AlarmType.CORRUPT), isCut: false },
])('repairStoreFromWal returns $isCut if the entries to apply again include $name', async ({ entry, isCut }) => {
  const disk = newDisk();
  await writeEtcdDir(disk, '/e', { index: 6 }, { terms: [2, 2, 2, 2, 2, 2], holding: { 5: entry } });
  disk.unlink(paths.databaseFile);
  const backend = openAt(disk, paths.backendDir);
  const key = Buffer.from('key');
  for (let main = 2; main <= 6; main++) {
    const kv = kvBytes(key, main, Buffer.from(`value ${main};`), 0n);
    backend.append({ main, sub: 0, tombstone: false, key, kv, lease: 0n });
    backend.setConsistentIndex(main, 2);
    await new Promise<void>((resolve) => backend.commit(resolve));
  }
  backend.abandon();
  const path = `${paths.backendDir}/${disk.list(paths.backendDir).findLast((name) => name.endsWith('.seg'))}`;
  const bytes = readDiskFile(disk, path);
  bytes.write('X', bytes.indexOf('value 4;'));
  writeDiskFile(disk, path, bytes);

  const facts = inspectDataDir(disk, paths, findDatabaseFiles(disk, paths.snapDir));
  expect(repairStoreFromWal({ disk, log: silentLog, paths }, facts)).toBe(isCut);
  if (!isCut) return expect(readDiskFile(disk, path)).toEqual(bytes);
  const cut = openAt(disk, paths.backendDir);
  expect({ index: cut.consistentIndex, revision: cut.lastMain }).toEqual({ index: 3, revision: 3 });
  cut.abandon();
});

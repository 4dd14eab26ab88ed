// Tests pruning many full backups while a differential backup job depends on one of them.
import { expect, it, vi } from 'vitest';
import { BackupError } from '../../../../src/backup/backup-error.ts';
import * as backups from '../../../../src/backup/backups.ts';
import { encodeManifest, parseManifest } from '../../../../src/backup/catalog.ts';
import { pinBaseFullBackup } from '../../../../src/backup/differential/full-backup.ts';
import { removeExpiredFiles } from '../../../../src/backup/retention/prune.ts';
import { BackupRunHeartbeat } from '../../../../src/backup/run-heartbeat.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';

const idOf = (n: number): string => `etcd-20260102T030405Z-${String(n).padStart(8, '0')}`;
const trace = { term: 2, index: 9, below: 0, keys: '', tail: '', compacted: 1 };
const fields = { clusterId: 'c', memberId: 'm', host: 'h', version: '3.7.0', sha256: '', revision: 1, bytes: 0, trace };

/**
 * Creates a backup location with `count` expired full backups. The returned `pin` function reserves the newest one as
 * the base of a new differential backup.
 */
function setUp(count: number) {
  const storage = new MemoryStorage('location', () => 0);
  const entries = Array.from({ length: count }, (_, n) => {
    const manifest = encodeManifest({ ...fields, name: `${idOf(n)}.db`, time: new Date(n).toISOString() });
    storage.put(`${idOf(n)}.db`, new Uint8Array(0));
    storage.put(`${idOf(n)}.json`, manifest);
    return parseManifest(`${idOf(n)}.json`, manifest);
  });
  const report = vi.fn();
  const options = { clusterId: 'c', nowMs: count, everyMs: 3_600_000, note: undefined };
  return {
    storage,
    report,
    prune: (stop?: AbortSignal) =>
      removeExpiredFiles(backups, storage, { known: entries, entries, segments: [] }, { report, stop }),
    pin: () => pinBaseFullBackup(storage, new BackupRunHeartbeat(storage, idOf(count), 1000), options, report),
    atFirstRemoval: (act: () => unknown) =>
      vi.spyOn(storage, 'remove').mockImplementationOnce(async (name) => {
        storage.files.delete(name);
        await act();
      }),
  };
}

it('lists the location once per thousand backups', async () => {
  const { storage, prune } = setUp(1500);
  const list = vi.spyOn(storage, 'list');
  expect(await prune()).toEqual({ removed: 1500, failed: 0 });
  expect(list).toHaveBeenCalledTimes(2);
  expect(storage.files.size).toBe(0);
});

it('frees a disk that is too full for a marker', async () => {
  const { storage, prune, atFirstRemoval } = setUp(20);
  storage.full = true;
  atFirstRemoval(() => (storage.full = false));
  const list = vi.spyOn(storage, 'list');
  expect(await prune()).toEqual({ removed: 20, failed: 0 });
  expect(list).toHaveBeenCalledTimes(2);
});

it('keeps the backup on which a running job builds', async () => {
  const { storage, prune, pin } = setUp(3);
  await pin();
  await prune();
  expect([...storage.files.keys()]).toEqual([`${idOf(2)}.db`, `${idOf(2)}.json`, `${idOf(3)}.run`]);
});

it.each([
  { marker: 'exists', base: undefined, removed: 3 },
  { marker: 'was cleaned up', base: `${idOf(2)}.db`, removed: 2 },
])(
  'removes $removed of 3 backups if a job starts after the listing, and the marker $marker',
  async ({ marker, ...expected }) => {
    const { storage, prune, pin, atFirstRemoval } = setUp(3);
    let base: string | undefined;
    atFirstRemoval(async () => {
      if (marker !== 'exists') storage.files.delete(`${idOf(2)}.run`);
      base = (await pin())?.name;
    });
    const { removed } = await prune();
    expect({ base, removed }).toEqual(expected);
  },
);

it('leaves no marker when it is stopped', async () => {
  const { storage, prune, atFirstRemoval } = setUp(2);
  const stop = new AbortController();
  atFirstRemoval(() => stop.abort());
  await expect(prune(stop.signal)).rejects.toThrow('aborted');
  expect([...storage.files.keys()]).toEqual([`${idOf(1)}.db`, `${idOf(1)}.json`]);
});

it('a job that cannot replace its heartbeat file takes a full backup, and warns', async () => {
  const { storage, pin, report } = setUp(1);
  vi.spyOn(storage, 'write').mockRejectedValue(new BackupError('the object is retained'));
  expect(await pin()).toBeUndefined();
  expect(report).toHaveBeenCalledWith(expect.stringMatching(/full backup.*the object is retained/));
});

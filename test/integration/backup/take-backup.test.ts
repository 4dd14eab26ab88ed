// Tests backups that are killed at each storage operation, and backups that run concurrently.
import fs, { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { BackupError } from '../../../src/backup/backup-error.ts';
import { readBackupCatalog } from '../../../src/backup/catalog.ts';
import { DirectoryStorage } from '../../../src/backup/storage/directory-storage.ts';
import { hashBackupFile, makeBackup, type MakeBackupOptions } from '../../../src/backup/take-backup.ts';
import type { BackupStorage } from '../../../src/backup/storage/storage.ts';
import { StorageRefusedError } from '../../../src/backup/storage/storage-errors.ts';
import { BackupSecretKey } from '../../../src/backup/crypto/encrypted-file.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import { stubModule } from '../../support/stub-module.ts';
import { scratch } from '../../support/member.ts';
import { chooseBase, findHigherRevisionBase } from '../../support/backup/restore-plans.ts';
import { sleep } from '../../support/wait.mjs';
import { withReason } from '../../support/error-reason.ts';

const tmp = scratch();
const disk = new RealDisk();
let count = 0;
const newFolder = (): { dir: string; storage: DirectoryStorage } => {
  const dir = join(tmp.dir, String(count++));
  return { dir, storage: new DirectoryStorage(dir, disk, true) };
};
const text = Buffer.alloc(200_000, 'snapshot');
const member = { clusterId: 'c1', memberId: 'a', version: '3.7.1' };

function options(storage: BackupStorage, more: Partial<MakeBackupOptions> = {}): MakeBackupOptions {
  return {
    storage,
    key: undefined,
    timeMs: Date.now(),
    silenceMs: 600_000,
    take: async (write) => {
      write(text);
      return member;
    },
    check: async (file) => {
      const whole = Buffer.alloc(file.size());
      file.read(whole, 0);
      if (!whole.equals(text)) throw new Error('not whole');
      return { revision: 7 };
    },
    ...more,
  };
}

it('DirectoryStorage names the file in an ENOSPC error', async () => {
  const { dir, storage } = newFolder();
  const full = Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC', syscall: 'write' });
  const restore = stubModule(fs, {
    writeFileSync: () => {
      throw full;
    },
  });
  try {
    await expect(storage.write('etcd-0a1b2c3d.line', Buffer.alloc(1))).rejects.toMatchObject({
      path: join(dir, 'etcd-0a1b2c3d.line'),
    });
  } finally {
    restore();
  }
});

it('DirectoryStorage allows two concurrent writes of the same file', async () => {
  const { dir, storage } = newFolder();
  const { fsyncSync } = fs;
  let other: Promise<void> | undefined;
  const undo = stubModule(fs, {
    fsyncSync: (fd) => {
      undo();
      other = storage.write('etcd-1.changes', Buffer.from('the same'));
      fsyncSync(fd);
    },
  });
  await storage.write('etcd-1.changes', Buffer.from('the same'));
  await other;
  expect(readdirSync(dir)).toEqual(['etcd-1.changes']);
});

it('makeBackup succeeds and closes the staged file when the storage has the backup but refuses a retry', async () => {
  const { dir, storage } = newFolder();
  const stage = storage.stage.bind(storage);
  let isClosed = false;
  storage.stage = async (name) => {
    const staged = await stage(name);
    const close = staged.file.close.bind(staged.file);
    staged.file.close = () => {
      isClosed = true;
      close();
    };
    const keep = async (): Promise<void> => {
      fs.writeFileSync(join(dir, name), text);
      throw new StorageRefusedError('the file exists');
    };
    return { ...staged, keep };
  };
  const { entry } = await makeBackup(options(storage));
  expect({ bytes: entry.bytes, isClosed }).toEqual({ bytes: text.length, isClosed: true });
});

class Killed extends Error {}

/** Wraps a storage to simulate a killed process: after `changes` modifications, all further ones fail. */
function dying(storage: BackupStorage, changes: number): { storage: BackupStorage; dead(): boolean } {
  let left = changes;
  const step = <T>(change: () => Promise<T>): Promise<T> => (left-- > 0 ? change() : Promise.reject(new Killed()));
  const seen: BackupStorage = {
    name: storage.name,
    list: () => storage.list(),
    stat: (name) => storage.stat(name),
    read: (name) => storage.read(name),
    open: (name) => storage.open(name),
    write: (name, bytes) => step(() => storage.write(name, bytes)),
    remove: (name) => step(() => storage.remove(name)),
    stage: (name) =>
      step(async () => {
        const stage = await storage.stage(name);
        return { file: stage.file, keep: () => step(() => stage.keep()), abandon: () => step(() => stage.abandon()) };
      }),
  };
  return { storage: seen, dead: () => left < 0 };
}

/** Wraps a storage so that its existing files appear an hour old. */
function anHourLater(storage: BackupStorage, dir: string): BackupStorage {
  const before = new Set(readdirSync(dir));
  return {
    name: storage.name,
    list: async () =>
      (await storage.list()).map((f) => (before.has(f.name) ? { ...f, changedMs: f.changedMs - 3_600_000 } : f)),
    stat: (name) => storage.stat(name),
    read: (name) => storage.read(name),
    open: (name) => storage.open(name),
    write: (name, bytes) => storage.write(name, bytes),
    remove: (name) => storage.remove(name),
    stage: (name) => storage.stage(name),
  };
}

it('two backups with identical content get different marker leases', async () => {
  const timeMs = Date.now();
  const left: bigint[] = [];
  const take: MakeBackupOptions['take'] = async (write, _restart, mark) => {
    left.push(mark);
    write(text);
    return member;
  };
  const [one, other] = [
    await makeBackup(options(newFolder().storage, { timeMs, take })),
    await makeBackup(options(newFolder().storage, { timeMs, take })),
  ];
  expect(one.entry.sha256).toBe(other.entry.sha256);
  expect(one.entry.mark).not.toBe(other.entry.mark);
  expect([one, other].map(({ entry }) => BigInt(`0x${entry.mark}`))).toEqual(left);
});

describe('makeBackup', () => {
  it('writes a manifest with the member, revision, size and checksum', async () => {
    const { dir, storage } = newFolder();
    const { entry } = await makeBackup(options(storage));
    expect(entry).toMatchObject({ ...member, revision: 7, bytes: text.length });
    expect(await hashBackupFile(await storage.open(entry.name))).toEqual({ bytes: entry.bytes, sha256: entry.sha256 });
    expect((await readBackupCatalog(storage)).entries).toEqual([entry]);
    expect(readdirSync(dir)).toHaveLength(2);
  });

  it('records the time of the snapshot, not the start of the run', async () => {
    const timeMs = Date.UTC(2026, 0, 2);
    const take: MakeBackupOptions['take'] = async (write) => {
      await sleep(50);
      write(text);
      return member;
    };
    const { entry } = await makeBackup(options(newFolder().storage, { timeMs, take }));
    expect(entry.timeMs).toBeGreaterThan(timeMs + 45);
    expect(Date.parse(entry.time)).toBe(entry.timeMs);
  });

  it("warns when the local clock differs from the storage's clock", async () => {
    const { dir, storage } = newFolder();
    const timeMs = Date.now() - 3_600_000;
    const { notes } = await makeBackup(options(storage, { timeMs }));
    const here = new Date(timeMs).toISOString();
    expect(notes).toEqual([
      expect.stringMatching(
        `^the clock of this machine says ${here}, but the clock of ${dir} says 2.*: \`restore --at\` uses this machine's clock`,
      ),
    ]);
    expect((await makeBackup(options(storage))).notes).toEqual([]);
  });

  it('leaves no files when the snapshot fails verification', async () => {
    const { dir, storage } = newFolder();
    const check = (): Promise<never> => Promise.reject(new Error('damaged'));
    await expect(makeBackup(options(storage, { check }))).rejects.toThrow('damaged');
    expect(readdirSync(dir)).toEqual([]);
  });

  it('completes an encrypted backup when the download restarts midway', async () => {
    const { storage } = newFolder();
    const key = new BackupSecretKey(Buffer.alloc(32, 1));
    const take: MakeBackupOptions['take'] = async (write, restart) => {
      write(Buffer.alloc(150_000));
      restart();
      write(text);
      return member;
    };
    const { entry } = await makeBackup(options(storage, { take, key }));
    expect(entry.keyId).toBe(key.id);
    expect((await readBackupCatalog(storage)).entries).toEqual([entry]);
  });

  it('never lists a partial backup when killed at any step, and the next run cleans up', async () => {
    let finished = false;
    for (let changes = 0; !finished; changes++) {
      const { dir, storage } = newFolder();
      const { storage: seen, dead } = dying(storage, changes);
      const left: bigint[] = [];
      const take: MakeBackupOptions['take'] = async (write, _restart, mark) => {
        left.push(mark);
        write(text);
        return member;
      };
      await makeBackup(options(seen, { take })).catch((error: unknown) => {
        if (!(error instanceof Killed)) throw error;
      });
      finished = !dead();
      const before = await readBackupCatalog(storage);
      expect(before.problems).toEqual([]);
      for (const e of before.entries)
        expect(await hashBackupFile(await storage.open(e.name))).toMatchObject({ sha256: e.sha256 });
      const { markersServed: marksServed } = await makeBackup(options(anHourLater(storage, dir)));
      // If the killed job left no backup, the next job must report the lease that it left behind, to be revoked.
      expect(marksServed).toEqual(before.entries.length === 0 ? left : []);
      expect((await readBackupCatalog(storage)).entries).toHaveLength(before.entries.length + 1);
      expect(readdirSync(dir).sort(), `killed before change ${changes}`).toHaveLength(2 * (before.entries.length + 1));
    }
  });

  it('does not clean up files that a concurrent run is still writing', async () => {
    const { dir, storage } = newFolder();
    const silenceMs = 2000;
    // On a busy disk, one sync can block the heartbeat for longer than this short limit allows.
    onTestFinished(stubModule(fs, { fsyncSync() {}, fdatasyncSync() {} }));
    let go = (): void => undefined;
    const slow = makeBackup(
      options(storage, {
        silenceMs,
        take: async (write) => {
          write(text);
          await new Promise<void>((resolve) => (go = resolve));
          return member;
        },
      }),
    );
    for (const until = Date.now() + 1.5 * silenceMs; Date.now() < until;) {
      await makeBackup(options(storage, { silenceMs }));
      await sleep(100);
    }
    go();
    const { entry } = await slow;
    expect((await readBackupCatalog(storage)).entries).toContainEqual(entry);
    expect(readdirSync(dir).filter((name) => !/\.(db|json)$/.test(name))).toEqual([]);
  });

  it('fails and leaves no files when it stalls until its heartbeat expires', async () => {
    const { dir, storage } = newFolder();
    const silenceMs = 200;
    const check = async (): Promise<{ revision: number }> => {
      for (const until = Date.now() + silenceMs; Date.now() < until;);
      return { revision: 7 };
    };
    await expect(makeBackup(options(storage, { silenceMs, check }))).rejects.toThrow(withReason('heartbeatExpired'));
    expect(readdirSync(dir)).toEqual([]);
  });
});

describe('makeBackup after writing the manifest', () => {
  /**
   * Wraps a storage so that the calls selected by `fails` throw once a manifest has been written. From that moment,
   * another process may rely on the new backup and prune older ones.
   */
  const withFaults = (
    storage: BackupStorage,
    fails: (call: 'write' | 'stat' | 'list', name: string) => boolean,
  ): BackupStorage => {
    let isListed = false;
    const reach = (call: 'write' | 'stat' | 'list', name = ''): void => {
      if (isListed && fails(call, name)) throw new BackupError('the place does not answer');
    };
    return {
      name: storage.name,
      list: async () => (reach('list'), storage.list()),
      stat: async (name) => (reach('stat', name), storage.stat(name)),
      read: (name) => storage.read(name),
      open: (name) => storage.open(name),
      write: async (name, bytes) => {
        await storage.write(name, bytes);
        isListed ||= name.endsWith('.json');
        reach('write', name);
      },
      remove: (name) => storage.remove(name),
      stage: (name) => storage.stage(name),
    };
  };

  it.each(['stat', 'list'])("succeeds even if the storage's %s fails", async (which) => {
    const { storage } = newFolder();
    const { entry } = await makeBackup(options(withFaults(storage, (call) => call === which)));
    expect((await readBackupCatalog(storage)).entries).toEqual([entry]);
  });

  it('fails but keeps the backup when the storage stops responding', async () => {
    const { dir, storage } = newFolder();
    await expect(makeBackup(options(withFaults(storage, () => true)))).rejects.toThrow('the place does not answer');
    const [made] = (await readBackupCatalog(storage)).entries;
    expect(made).toBeDefined();
    await makeBackup(options(anHourLater(storage, dir)));
    expect((await readBackupCatalog(storage)).entries).toContainEqual(made);
    expect(readdirSync(dir)).toHaveLength(4);
  });

  it('fails and removes the manifest when another process deleted the data file', async () => {
    const { dir, storage } = newFolder();
    const seen = withFaults(storage, () => false);
    const stat: BackupStorage['stat'] = async (name) => (name.endsWith('.db') ? undefined : storage.stat(name));
    await expect(makeBackup(options({ ...seen, stat }))).rejects.toThrow(/was deleted from .* by another process/);
    expect(readdirSync(dir)).toEqual([]);
  });
});

describe('choosing the backup to restore', () => {
  const entry = (name: string, timeMs: number, clusterId = 'c1'): never =>
    ({ name, timeMs, clusterId, time: new Date(timeMs).toISOString() }) as never;
  const wanted = { atMs: undefined, clusterId: '', nowMs: Infinity };
  const of = (...entries: never[]): { entries: never[]; problems: never[] } => ({ entries, problems: [] });

  it('selects the newest backup at or before the requested time', () => {
    const all = of(entry('c', 30), entry('b', 20), entry('a', 10));
    expect(chooseBase(all, 'x', wanted).name).toBe('c');
    expect(chooseBase(all, 'x', { ...wanted, atMs: 20 }).name).toBe('b');
    expect(chooseBase(all, 'x', { ...wanted, atMs: 19 }).name).toBe('a');
    expect(() => chooseBase(all, 'x', { ...wanted, atMs: 9 })).toThrow(withReason('noBackupOldEnough', 1970));
    expect(() => chooseBase(of(), 'x', wanted)).toThrow(withReason('noBackups', ' x'));
  });

  it('detects an older backup that has a higher revision', () => {
    const at = (name: string, timeMs: number, revision: number): never =>
      ({ ...(entry(name, timeMs) as object), revision }) as never;
    const all = of(at('d', 40, 5), at('c', 30, 9), at('b', 20, 8), at('a', 10, 1));
    expect(findHigherRevisionBase(all, all.entries[0] as never)?.name).toBe('c');
    expect(findHigherRevisionBase(all, all.entries[1] as never)).toBeUndefined();
  });

  it('requires --cluster-id when the location holds backups of several clusters', () => {
    const all = of(entry('c', 30, 'c2'), entry('b', 20), entry('a', 10));
    expect(() => chooseBase(all, 'x', wanted)).toThrow(withReason('ambiguousCluster', 2));
    expect(() => chooseBase(all, 'x', wanted)).toThrow(/--cluster-id=c2 \(c .*--cluster-id=c1 \(b /);
    expect(chooseBase(all, 'x', { ...wanted, clusterId: 'c1' }).name).toBe('b');
  });
});

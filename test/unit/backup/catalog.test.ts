// Tests the backup catalog: listing backups, choosing one to restore, and cleaning up after killed backup jobs.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { BackupError } from '../../../src/backup/backup-error.ts';
import {
  type BackupCatalog,
  backupDataFileName,
  type Manifest,
  manifestFileName,
  encodeManifest,
  readManifestByName,
  newBackupId,
  parseManifest,
  parseBackupFileName,
  readBackupCatalog,
  removeBackup,
} from '../../../src/backup/catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../../../src/backup/storage/storage.ts';
import { BackupRunHeartbeat, cleanUpKilledBackupRuns } from '../../../src/backup/run-heartbeat.ts';
import { chooseBase, findDivergedFrom, findHigherRevisionBase } from '../../support/backup/restore-plans.ts';
import { mentioning, withReason } from '../../support/error-reason.ts';

const stems = [
  'etcd-20260102T030405Z-0000000a',
  'etcd-20260102T040405Z-0000000b',
  'etcd-20260103T030405Z-0000000c',
] as const;
const [a, b, c] = stems;
const entry = (stem: string, more: Partial<Manifest> = {}): Omit<Manifest, 'format' | 'timeMs'> => ({
  name: backupDataFileName(stem),
  time: `${stem.slice(5, 9)}-${stem.slice(9, 11)}-${stem.slice(11, 13)}T${stem.slice(14, 16)}:00:00.000Z`,
  clusterId: 'c1',
  memberId: 'm1',
  host: 'here',
  revision: 7,
  version: '3.7.0',
  bytes: 100,
  sha256: 'ab',
  ...more,
});

/** A fake backup location that holds files in memory and records deletions. */
class Listed {
  readonly files = new Map<string, { readonly stored: StorageFileInfo; readonly text: Uint8Array }>();
  readonly removed: string[] = [];
  written = 0;
  broken = false;
  readonly storage = {
    name: 'the place',
    list: async () => [...this.files.values()].map((f) => f.stored),
    read: async (name: string) => this.files.get(name)?.text,
    stat: async (name: string) => this.files.get(name)?.stored,
    remove: async (name: string) => {
      this.files.delete(name);
      this.removed.push(name);
    },
    write: async (name: string, bytes: Uint8Array) => {
      this.written++;
      if (this.broken) throw new Error('no');
      this.add(name, bytes, 1);
    },
  } as unknown as BackupStorage;

  add(name: string, text: Uint8Array | string | number, changedMs = 0): this {
    const bytes = typeof text === 'number' ? text : text.length;
    this.files.set(name, {
      stored: { name, bytes, changedMs },
      text: typeof text === 'number' ? Buffer.alloc(0) : Buffer.from(text),
    });
    return this;
  }
}

it('backup IDs contain their time, and backup file names parse back to their ID', () => {
  const stem = newBackupId(Date.UTC(2026, 0, 2, 3, 4, 5, 678));
  expect(stem).toMatch(/^etcd-20260102T030405Z-[0-9a-f]{8}$/);
  expect(newBackupId(0)).not.toBe(newBackupId(0));
  expect([`${a}.db`, `${a}.json`, `${a}.run`, `${a}.db.part`].map((name) => parseBackupFileName(name)?.kind)).toEqual([
    'db',
    'json',
    'run',
    'db.part',
  ]);
  expect(parseBackupFileName(manifestFileName(a))?.backupId).toBe(a);
  for (const other of [`x${a}.db`, `${a}.db.part.part`, `${a}.txt`, `${a}.dbx`, `${a}0.db`, a])
    expect(parseBackupFileName(other), other).toBeUndefined();
});

it.each([
  ['removed', (held: Listed) => held],
  ['marked as complete', (held: Listed) => held.add(`${a}.run`, 'whole\n')],
])('a backup that was finished during the listing is no problem if its run file was %s', async (_, finish) => {
  const held = finish(new Listed().add(`${a}.db`, 100));
  const files = await held.storage.list();
  expect((await readBackupCatalog(held.storage, files)).problems).toMatchObject([{ backupId: a }]);
  held.add(`${a}.json`, encodeManifest(entry(a)));
  expect((await readBackupCatalog(held.storage, files)).problems).toEqual([]);
});

describe('parseManifest', () => {
  const parsed = (more: object): unknown => {
    try {
      return parseManifest(manifestFileName(a), Buffer.from(JSON.stringify({ format: 1, ...entry(a), ...more })));
    } catch (error) {
      return error;
    }
  };
  const none = withReason('invalidManifest', `${a}.json`);

  it('round-trips a manifest, including unknown fields', () => {
    const whole = { format: 1, timeMs: Date.UTC(2026, 0, 2, 3), ...entry(a) };
    expect(parseManifest(manifestFileName(a), encodeManifest(entry(a)))).toEqual(whole);
    expect(parsed({ keyId: 'k', more: 1 })).toEqual({ ...whole, keyId: 'k', more: 1 });
  });

  it('flags a manifest whose content was altered', () => {
    const text = Buffer.from(encodeManifest(entry(a))).toString('utf8');
    expect(
      parseManifest(manifestFileName(a), Buffer.from(text.replace('"revision": 7', '"revision": 5'))),
    ).toMatchObject({
      revision: 5,
      isAltered: true,
    });
    // Reformatting the JSON does not count as altering the manifest.
    expect(parseManifest(manifestFileName(a), Buffer.from(JSON.stringify(JSON.parse(text))))).not.toHaveProperty(
      'isAltered',
    );
  });

  it('rejects a newer format version', () => {
    expect(parsed({ format: 3 })).toEqual(withReason('unsupportedBackupFormat', `${a}.json`));
  });

  it.each([
    { format: 0 },
    { format: '2' },
    { name: 1 },
    { name: `${b}.db` },
    { time: 'soon' },
    { time: 5 },
    { clusterId: null },
    { memberId: 2 },
    { host: 3 },
    { version: 3.7 },
    { sha256: 0 },
    { bytes: 0.5 },
    { revision: '7' },
    { keyId: 1 },
  ])('rejects a manifest with %j', (wrong) => {
    expect(parsed(wrong)).toEqual(none);
  });

  it('rejects text that is not a JSON object', () => {
    for (const text of ['', 'null', '1', '{'])
      expect(() => parseManifest(manifestFileName(a), Buffer.from(text)), text).toThrow(none);
  });
});

const listMessages = (problems: readonly { message: string }[]): string[] => problems.map(({ message }) => message);

it('readBackupCatalog lists complete backups newest first, and reports incomplete ones', async () => {
  const held = new Listed();
  for (const stem of [a, c, b])
    held.add(manifestFileName(stem), encodeManifest(entry(stem))).add(backupDataFileName(stem), 100);
  held.add('etcd-notes.json', '{').add(`${a}.json.part`, '{');
  expect((await readBackupCatalog(held.storage)).entries.map((e) => e.name)).toEqual([c, b, a].map(backupDataFileName));
  held.add(backupDataFileName(a), 99).add(manifestFileName(b), '{');
  held.files.delete(backupDataFileName(c));
  const { entries, problems } = await readBackupCatalog(held.storage);
  expect(entries).toEqual([]);
  expect(listMessages(problems).sort()).toEqual([
    `${a}.db is 99 bytes long instead of 100`,
    `${b}.json is not a valid backup manifest`,
    `${c}.db is missing`,
  ]);
  // Files that are deleted after the listing are not reported as problems.
  const files = await held.storage.list();
  held.files.clear();
  expect(await readBackupCatalog(held.storage, files)).toEqual({ entries: [], problems: [] });
});

it('readBackupCatalog omits a differential backup whose full backup is corrupt', async () => {
  const held = new Listed();
  held.add(manifestFileName(a), encodeManifest(entry(a))).add(backupDataFileName(a), 100);
  held.add(manifestFileName(b), encodeManifest(entry(b))).add(backupDataFileName(b), 99);
  held
    .add(manifestFileName(c), encodeManifest(entry(c, { since: backupDataFileName(b) })))
    .add(backupDataFileName(c), 100);
  const { entries, problems, incomplete } = await readBackupCatalog(held.storage);
  expect([entries, incomplete].map((of) => of?.map((e) => e.name))).toEqual([
    [backupDataFileName(a)],
    [backupDataFileName(c)],
  ]);
  expect(problems).toMatchObject([
    { backupId: b, manifest: entry(b), message: `${b}.db is 99 bytes long instead of 100` },
    { backupId: c, manifest: entry(c), message: `${c}.db needs ${b}.db, which is 99 bytes long instead of 100` },
  ]);
  // If several differential backups need the corrupt full backup, the message names only the newest of them.
  const d = 'etcd-20260104T030405Z-0000000d';
  held
    .add(manifestFileName(d), encodeManifest(entry(d, { since: backupDataFileName(b) })))
    .add(backupDataFileName(d), 100);
  expect((await readBackupCatalog(held.storage)).problems[1].message).toMatch(
    `${d}.db and 1 earlier backups need ${b}.db, which is 99 bytes long`,
  );
  for (const name of [manifestFileName(d), backupDataFileName(d)]) held.files.delete(name);
  // A differential backup is still usable if only the manifest of its full backup is missing.
  held.files.delete(manifestFileName(b));
  expect((await readBackupCatalog(held.storage)).entries).toHaveLength(2);
  const slow = { name: backupDataFileName(b), bytes: 100, changedMs: 0, fault: 'it was archived' };
  held.files.set(backupDataFileName(b), { stored: slow, text: Buffer.alloc(0) });
  expect(listMessages((await readBackupCatalog(held.storage)).problems)).toContain(
    `${c}.db needs ${b}.db, which cannot be read: it was archived`,
  );
});

it('readBackupCatalog still lists other backups when a manifest is unreadable', async () => {
  const held = new Listed();
  for (const stem of stems)
    held.add(manifestFileName(stem), encodeManifest(entry(stem))).add(backupDataFileName(stem), 100);
  const refusals: Record<string, Error> = {
    [manifestFileName(a)]: new BackupError(`s3://b, ${manifestFileName(a)}: InvalidObjectState`),
    [manifestFileName(b)]: Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO', syscall: 'read' }),
  };
  const read = async (name: string): Promise<Uint8Array | undefined> => {
    if (refusals[name] !== undefined) throw refusals[name];
    return held.storage.read(name);
  };
  const storage = { ...held.storage, read } as BackupStorage;
  const { entries, problems } = await readBackupCatalog(storage);
  expect(entries.map((e) => e.name)).toEqual([backupDataFileName(c)]);
  expect(listMessages(problems).sort()).toEqual([
    `${manifestFileName(b)} cannot be read: EIO: i/o error, read`,
    `s3://b, ${manifestFileName(a)}: InvalidObjectState`,
  ]);
  for (const name of [backupDataFileName(c), manifestFileName(c), c, `/mnt/backups/${backupDataFileName(c)}`])
    expect((await readManifestByName(storage, name)).name).toBe(backupDataFileName(c));
  await expect(readManifestByName(storage, backupDataFileName(a))).rejects.toThrow('InvalidObjectState');
  // A programming error is thrown, not reported as a storage problem.
  refusals[manifestFileName(a)] = new TypeError('no');
  await expect(readBackupCatalog(storage)).rejects.toThrow(TypeError);
});

it('readBackupCatalog reports a backup without a manifest, unless it is in progress', async () => {
  const held = new Listed().add(backupDataFileName(a), 100).add(backupDataFileName(b), 100).add(`${b}.run`, 1);
  const why = `${backupDataFileName(a)} has no ${manifestFileName(a)}; \`backup relist\` rebuilds it`;
  expect(await readBackupCatalog(held.storage)).toEqual({ entries: [], problems: [{ backupId: a, message: why }] });
  await expect(readManifestByName(held.storage, backupDataFileName(a))).rejects.toThrow(
    withReason('manifestMissing', 'the place', 'backup relist'),
  );
  await expect(readManifestByName(held.storage, backupDataFileName(c))).rejects.toThrow(withReason('backupNotFound'));
  await expect(readManifestByName(held.storage, 'notes')).rejects.toThrow(
    withReason('backupNotFound', 'notes', 'the place', 'backup list'),
  );
});

it('readBackupCatalog lists all backups of a location that has many', async () => {
  const held = new Listed();
  const many = Array.from({ length: 33 }, (_, i) => `etcd-20260102T030405Z-000000${(i + 16).toString(16)}`);
  for (const stem of many)
    held.add(manifestFileName(stem), encodeManifest(entry(stem))).add(backupDataFileName(stem), 100);
  expect((await readBackupCatalog(held.storage)).entries.map((e) => e.name)).toEqual(
    many.reverse().map(backupDataFileName),
  );
});

describe('backup selection', () => {
  const of = (...all: Omit<Manifest, 'format' | 'timeMs'>[]): BackupCatalog => ({
    entries: all.map((e) => ({ ...e, format: 1, timeMs: Date.parse(e.time) })),
    problems: [],
  });
  const wanted = { atMs: undefined, nowMs: Infinity, clusterId: '' };

  it('fails with a specific error when no backup matches the cluster or time', () => {
    const all = of(entry(c), entry(a));
    expect(() => chooseBase(all, 'x', { ...wanted, clusterId: 'c2' })).toThrow(withReason('noBackups', 'c2', ' x'));
    expect(() => chooseBase(all, 'x', { ...wanted, atMs: 0 })).toThrow(
      withReason('noBackupOldEnough', ' x', '2026-01-02T03:00:00.000Z'),
    );
  });

  it('picks the newest backup, unless an earlier-dated one contains it', () => {
    const [latest, middle, further] = [
      entry(c, { sha256: 'c'.repeat(64) }),
      entry(b, { sha256: 'b'.repeat(64), revision: 8, contains: 'c'.repeat(16) }),
      entry(a, { sha256: 'a'.repeat(64), revision: 9, contains: 'b'.repeat(16) }),
    ];
    expect(chooseBase(of(latest, middle, further), 'x', wanted).name).toBe(backupDataFileName(a));
    expect(chooseBase(of(latest, middle, further), 'x', { ...wanted, atMs: Date.parse(latest.time) }).name).toBe(
      backupDataFileName(c),
    );
    // The cluster was restored from an older backup and kept running, so its newest backup is the right choice.
    expect(
      chooseBase(of({ ...latest, contains: 'b'.repeat(16) }, { ...middle, contains: '' }, further), 'x', wanted).name,
    ).toBe(backupDataFileName(c));
  });

  it('picks a backup that contains the newest one, even at the same revision', () => {
    const latest = entry(c, { sha256: 'c'.repeat(64) });
    const users = entry(b, { sha256: 'b'.repeat(64), contains: 'c'.repeat(16) });
    const more = entry(a, { sha256: 'a'.repeat(64), contains: `${'b'.repeat(16)},${'c'.repeat(16)}` });
    expect(chooseBase(of(latest, users), 'x', wanted).name).toBe(backupDataFileName(b));
    expect(chooseBase(of(latest, users, more), 'x', wanted).name).toBe(backupDataFileName(a));
    // Two identical backups (of a cluster that is out of space, for example) each appear to contain the other. The
    // newer backup is then chosen.
    const same = { sha256: 'd'.repeat(64), contains: 'd'.repeat(16) };
    expect(chooseBase(of(entry(c, same), entry(b, same)), 'x', wanted).name).toBe(backupDataFileName(c));
  });

  it("prefers the replacement cluster's backup to a misdated one of the lost cluster", () => {
    const latest = entry(c, { sha256: 'c'.repeat(64), history: 'lost' });
    const lost = entry(a, { sha256: 'a'.repeat(64), history: 'lost', revision: 9, contains: 'c'.repeat(16) });
    const now = entry(b, { sha256: 'b'.repeat(64), history: 'now', revision: 3 });
    expect(chooseBase(of(latest, now, lost), 'x', wanted).name).toBe(backupDataFileName(b));
    // The result is the same if the replacement cluster was restored from a backup that includes the data of `latest`.
    expect(chooseBase(of(latest, { ...now, contains: 'c'.repeat(16) }, lost), 'x', wanted).name).toBe(
      backupDataFileName(b),
    );
  });

  it('skips a future-dated backup if one of the same history has a higher revision', () => {
    // The manifests below have no `contains` field, like those that early versions wrote.
    const trace = { term: 2, index: 9, compacted: 0, below: 0, keys: '', tail: '' };
    const [ahead, now] = [
      entry(c, { sha256: 'c'.repeat(64) }),
      entry(b, { sha256: 'b'.repeat(64), revision: 8, trace }),
    ];
    const nowMs = Date.parse(now.time);
    expect(chooseBase(of(ahead, now), 'x', { ...wanted, nowMs }).name).toBe(backupDataFileName(b));
    expect(chooseBase(of(ahead, now), 'x', wanted).name).toBe(backupDataFileName(c));
    // If no other backup has a higher revision, the future-dated one is chosen, since the local clock may be wrong.
    expect(chooseBase(of({ ...ahead, revision: 8 }, now), 'x', { ...wanted, nowMs }).name).toBe(backupDataFileName(c));
    const { trace: _trace, ...early } = now;
    expect(chooseBase(of(ahead, early), 'x', { ...wanted, nowMs }).name).toBe(backupDataFileName(c));
    expect(chooseBase(of(ahead, { ...now, history: 'other' }), 'x', { ...wanted, nowMs }).name).toBe(
      backupDataFileName(c),
    );
    expect(chooseBase(of(ahead, { ...now, corrupt: true }), 'x', { ...wanted, nowMs }).name).toBe(
      backupDataFileName(c),
    );
    expect(chooseBase(of(ahead, now), 'x', { ...wanted, nowMs: 0 }).name).toBe(backupDataFileName(c));
  });

  it("lists each cluster's latest backup in the error when the cluster is ambiguous", () => {
    const [latest, further] = [
      entry(c, { sha256: 'c'.repeat(64) }),
      entry(a, { sha256: 'a'.repeat(64), contains: 'c'.repeat(16) }),
    ];
    const all = of(latest, entry(b, { sha256: 'b'.repeat(64), clusterId: 'c2' }), further);
    const offered = (atMs?: number): unknown => {
      try {
        return chooseBase(all, 'x', { ...wanted, atMs }).name;
      } catch (error) {
        expect(error).toEqual(withReason('ambiguousCluster'));
        return String(error).match(/--cluster-id=\S+ \(.*?\)/g);
      }
    };
    const of1 = mentioning('=c1 ', backupDataFileName(a), 'here');
    expect(offered()).toEqual([mentioning('=c2 ', backupDataFileName(b), 'here'), of1]);
    // At the requested time, cluster c2 had no backup yet, so the error lists only c1.
    expect(offered(Date.parse(further.time))).toEqual([of1]);
    expect(() => chooseBase(all, 'x', { ...wanted, atMs: 0 })).toThrow(withReason('noBackupOldEnough'));
  });

  it('is not ambiguous when backups of a corrupt member alternate with healthy ones', () => {
    const entries = [0, 1, 2, 3, 4, 5, 6, 7].map((i) =>
      entry(`etcd-20260102T${23 - i}0000Z-0000000${i}`, {
        sha256: `${i}`.repeat(64),
        history: i % 2 === 0 ? 'sound' : 'other',
        ...(i % 2 === 0 ? {} : { corrupt: true }),
      }),
    );
    expect(chooseBase(of(...entries), 'x', wanted).history).toBe('sound');
    expect(chooseBase(of(...entries.slice(1)), 'x', wanted).corrupt).toBe(true);
  });

  it('fails when backups of two clusters with the same ID alternate', () => {
    const turns = (histories: string): BackupCatalog =>
      of(
        ...[...histories].map((history, i) => {
          const hour = String(23 - i).padStart(2, '0');
          return entry(`etcd-20260102T${hour}0000Z-0000000${i}`, {
            history,
            host: `host-${history}`,
            sha256: `${i}`.repeat(64),
          });
        }),
      );
    expect(() => chooseBase(turns('xyxyxy'), 'x', wanted)).toThrow(
      withReason('ambiguousHistory', 'c1', '--backup', 'host-x', 'etcd-20260102T22', 'host-y'),
    );
    expect(chooseBase(turns('xxxyyy'), 'x', wanted).history).toBe('x');
    // A single misdated backup of the lost cluster `y` does not make the choice ambiguous.
    expect(chooseBase(turns('xxyxyy'), 'x', wanted).history).toBe('x');
  });

  it('finds an older backup with a higher revision only within the same cluster', () => {
    const further = (...more: Partial<Manifest>[]): string | undefined => {
      const all = of(entry(c), ...more.map((m, i) => entry([b, a][i] ?? '', m)));
      return findHigherRevisionBase(all, all.entries[0] as Manifest)?.name;
    };
    expect(further({ revision: 8 }, { revision: 9 })).toBe(backupDataFileName(a));
    expect(further({ revision: 9 }, { revision: 8 })).toBe(backupDataFileName(b));
    expect(further({ revision: 7 }, { revision: 9, clusterId: 'c2' })).toBeUndefined();
    expect(further({ revision: 9, time: entry(c).time })).toBeUndefined();
    // A higher revision in a lost cluster's backup must not hide the current cluster's older backup.
    expect(further({ revision: 8 }, { revision: 9, history: 'lost' })).toBe(backupDataFileName(b));
  });
});

it('removeBackup deletes the manifest before the data file', async () => {
  const held = new Listed();
  await removeBackup(held.storage, { ...entry(a), format: 1, timeMs: 0 });
  expect(held.removed).toEqual([manifestFileName(a), backupDataFileName(a), `${a}.run`]);
});

it('lastBefore finds the last backup of a lost cluster among those of its replacement', () => {
  const all = (...entries: Partial<Manifest>[]): BackupCatalog => ({
    entries: entries.map((more, i) => ({ ...entry(stems[2 - i] ?? ''), format: 1, timeMs: 10 - i, ...more })),
    problems: [],
  });
  const before = (catalogue: BackupCatalog): string | undefined =>
    findDivergedFrom(catalogue, catalogue.entries[0] as Manifest)?.entry.name;
  expect(before(all({ history: 'x' }, { history: 'x' }, { history: 'y' }))).toBe(backupDataFileName(a));
  expect(before(all({ history: 'x' }, { history: 'x' }))).toBeUndefined();
  expect(before(all({ history: 'x' }, { history: 'y', clusterId: 'c2' }))).toBeUndefined();
  // Because of a wrong clock, `further` has an earlier timestamp than `later`, although it has the newer data.
  const [later, further] = [
    { history: 'y', sha256: 'b'.repeat(64) },
    { history: 'y', sha256: 'a'.repeat(64), contains: 'b'.repeat(16) },
  ];
  expect(before(all({ history: 'x' }, later, further))).toBe(backupDataFileName(a));
  // Two machines began their backups at the same moment, and gave the same history two different IDs.
  const trace = { term: 2, index: 9, compacted: 0, below: 0, keys: '', tail: '' };
  expect(before(all({ history: 'x', trace, contains: 'ab' }, { history: 'y', trace }))).toBeUndefined();
  expect(before(all({ history: 'x', trace: { ...trace, index: 5 } }, { history: 'y', trace }))).toBe(
    backupDataFileName(b),
  );
  const forced = { history: 'x', trace: { ...trace, term: 3 } };
  expect(before(all(forced, { history: 'y', trace: trace }))).toBe(backupDataFileName(b));
});

it('removeBackup leaves a backup intact if its manifest cannot be deleted', async () => {
  const held = new Listed().add(backupDataFileName(a), 1).add(manifestFileName(a), 1);
  const remove = async (name: string): Promise<void> => {
    if (name === manifestFileName(a)) throw new BackupError('AccessDenied');
    await held.storage.remove(name);
  };
  await expect(removeBackup({ ...held.storage, remove }, { ...entry(a), format: 1, timeMs: 0 })).rejects.toThrow(
    'AccessDenied',
  );
  expect([...held.files.keys()]).toEqual([backupDataFileName(a), manifestFileName(a)]);
});

it('a backup whose removal was interrupted is cleaned up later', async () => {
  const held = new Listed().add(backupDataFileName(a), 1).add(manifestFileName(a), 1).add(backupDataFileName(b), 1);
  const remove = async (name: string): Promise<void> => {
    if (name === backupDataFileName(a)) throw new BackupError('killed');
    await held.storage.remove(name);
  };
  await expect(removeBackup({ ...held.storage, remove }, { ...entry(a), format: 1, timeMs: 0 })).rejects.toThrow(
    'killed',
  );
  expect(listMessages((await readBackupCatalog(held.storage)).problems)).toEqual([
    expect.stringContaining(backupDataFileName(b)),
  ]);
  expect(await cleanUpKilledBackupRuns(held.storage, await held.storage.list(), 5000, 1000)).toHaveLength(1);
  expect([...held.files.keys()]).toEqual([backupDataFileName(b)]);
});

describe('cleanUpKilledBackupRuns', () => {
  it('removes the files of runs that have no manifest and a stale heartbeat', async () => {
    const held = new Listed()
      .add(`${a}.run`, 1, 100)
      .add(`${a}.db.part`, 1, 200)
      .add(`${b}.json`, 1, 100)
      .add(`${b}.db`, 1, 100)
      .add(`${b}.run`, 1, 100)
      .add(`${c}.run`, 1, 201)
      .add(`${c}.db`, 1, 100)
      .add('etcd-notes', 1, 0);
    const at = async (nowMs: number): Promise<unknown> => [
      await cleanUpKilledBackupRuns(held.storage, await held.storage.list(), nowMs, 1000),
      held.removed.splice(0),
    ];
    expect(await at(1100)).toEqual([[], []]);
    // Backup `a` is unfinished and is removed. Backup `b` has a manifest, so only its heartbeat file is removed.
    expect(await at(1201)).toEqual([[backupDataFileName(a)], [`${a}.db.part`, `${a}.run`, `${b}.run`]]);
    expect(await at(1202)).toEqual([[backupDataFileName(c)], [`${c}.db`, `${c}.run`]]);
    expect([...held.files.keys()]).toEqual([`${b}.json`, `${b}.db`, 'etcd-notes']);
    held.add(`${a}.run`, 1, 0);
    expect(await at(5000)).toEqual([[], [`${a}.run`]]);
  });

  it('removes the partial files of a killed run', async () => {
    const line = 'etcd-0a1b2c3d';
    const left = [`${a}.json.0a1b2c3d.part`, `${a}.5-7.changes.0a1b2c3d.part`, `${line}.line.0a1b2c3d.part`];
    const held = new Listed();
    for (const name of [...left, `${a}.5-7.changes`, `${line}.line`, 'etcd-notes.part']) held.add(name, 1, 0);
    for (const nowMs of [1000, 1001])
      expect(await cleanUpKilledBackupRuns(held.storage, await held.storage.list(), nowMs, 1000)).toEqual([]);
    expect(held.removed.sort()).toEqual(left.sort());
  });

  it('keeps a backup that was copied in without its manifest, or is being copied', async () => {
    const held = new Listed()
      .add(backupDataFileName(a), 1, 0)
      .add(`${backupDataFileName(b)}.part`, 1, 0)
      .add(`${c}.json.part`, 1, 0);
    expect(await cleanUpKilledBackupRuns(held.storage, await held.storage.list(), 5000, 1000)).toEqual([]);
    expect(held.removed.splice(0)).toEqual([`${c}.json.part`]);
    // A copy tool brought the job's heartbeat file (`.run`) first, and the finished backup much later. Only the
    // heartbeat file may be removed.
    held.add(`${a}.run`, 1, 0).add(backupDataFileName(a), 1, 1001);
    expect(await cleanUpKilledBackupRuns(held.storage, await held.storage.list(), 5000, 1000)).toEqual([]);
    expect(held.removed).toEqual([`${a}.run`]);
  });

  it('tolerates denied deletions, and reports them only if backup data remains', async () => {
    const held = new Listed();
    for (let i = 10; i < 60; i++) held.add(`${a.slice(0, -2)}${i}.run`, 1, 0);
    const reported: string[] = [];
    let asked = 0;
    const remove = async (): Promise<never> => {
      asked++;
      throw new BackupError('AccessDenied');
    };
    const clear = async (): Promise<unknown> =>
      cleanUpKilledBackupRuns(
        { ...held.storage, remove } as BackupStorage,
        await held.storage.list(),
        5000,
        1000,
        (line) => reported.push(line),
      );
    // Leftover heartbeat files are harmless, so a failure to delete them is not reported.
    expect([await clear(), reported, asked]).toEqual([[], [], 3]);
    held.add(`${b}.run`, 1, 0).add(backupDataFileName(b), 1, 0);
    expect([await clear(), reported]).toEqual([
      [],
      ['the files of 1 unfinished backup could not be removed: AccessDenied'],
    ]);
  });
});

describe('BackupRunHeartbeat', () => {
  afterEach(() => void vi.useRealTimers());
  const begun = async (held: Listed): Promise<BackupRunHeartbeat> => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'Date', 'performance'], now: 1_000_000 });
    const hold = new BackupRunHeartbeat(held.storage, a, 10_000);
    expect(await hold.begin()).toBe(1);
    return hold;
  };

  it('writes its file ten times per expiry period, and removes it at the end', async () => {
    const held = new Listed();
    const hold = await begun(held);
    expect(Buffer.from(held.files.get(`${a}.run`)?.text ?? '').toString()).toBe(`${process.pid}\n`);
    await vi.advanceTimersByTimeAsync(100_000);
    expect(held.written).toBe(101);
    hold.check();
    await hold.end();
    expect(held.removed).toEqual([`${a}.run`]);
    await vi.advanceTimersByTimeAsync(100_000);
    expect(held.written).toBe(101);
  });

  it('does not rewrite its file continuously if the expiry period is a year', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const held = new Listed();
    const hold = new BackupRunHeartbeat(held.storage, a, 365 * 86_400_000);
    await hold.begin();
    await vi.advanceTimersByTimeAsync(1_000);
    expect(held.written).toBe(1);
    await hold.end();
  });

  it('expires after its writes have failed for half the expiry period', async () => {
    const held = new Listed();
    const hold = await begun(held);
    held.broken = true;
    await vi.advanceTimersByTimeAsync(5000);
    expect(held.written).toBe(6);
    hold.check();
    await vi.advanceTimersByTimeAsync(600);
    const why = withReason('heartbeatExpired', 'the place', '6 s');
    expect(() => hold.check()).toThrow(why);
    held.broken = false;
    await vi.advanceTimersByTimeAsync(20_000);
    expect(() => hold.check()).toThrow(why);
    await hold.end();
  });

  it('expires when the machine was suspended for over half the expiry period', async () => {
    const hold = await begun(new Listed());
    vi.setSystemTime(1_005_000);
    hold.check();
    vi.setSystemTime(1_005_001);
    expect(() => hold.check()).toThrow('for 5 s');
    await hold.end();
  });

  it('fails to begin if the storage does not show its file', async () => {
    const held = new Listed();
    const blind = { ...held.storage, stat: async () => undefined } as BackupStorage;
    await expect(new BackupRunHeartbeat(blind, a, 10_000).begin()).rejects.toThrow(
      withReason('heartbeatNotListed', 'the place'),
    );
  });
});

// Tests the choice of a differential backup's full backup, and that pruning keeps that full backup.
import { expect, it } from 'vitest';
import * as backups from '../../../../src/backup/backups.ts';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import type { DecryptedBackup } from '../../../../src/backup/backup-file.ts';
import { encodeDifferentialHeader } from '../../../../src/backup/differential/differential-backup.ts';
import { RetainedRowSet } from '../../../../src/backup/differential/retained-rows.ts';
import { filterRemovableBackups, chooseBaseFullBackup } from '../../../../src/backup/differential/full-backup.ts';
import type { BackupStorage } from '../../../../src/backup/storage/storage.ts';
import type { Fingerprinter } from '../../../../src/backup/lineage/fingerprint.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';
import { ModelStore } from '../../../support/store/model-store.ts';
import { random } from '../../../support/random.ts';
import { pruneBackups } from '../../../../src/backup/retention/prune.ts';

const hourMs = 3_600_000;
const trace = { term: 2, index: 9, below: 0, keys: '', tail: '' };
const megabytes = 10 * 2 ** 20;

function entry(n: number, more: Partial<Manifest> = {}): Manifest {
  const name = `etcd-20260102T0${n}0000Z-0000000${n}.db`;
  const timeMs = n * hourMs;
  const fixed = {
    format: 1,
    time: '',
    host: 'h',
    memberId: 'm',
    version: '3.7.1',
    sha256: String(n).repeat(64),
    clusterId: 'c',
  };
  return {
    ...fixed,
    name,
    timeMs,
    revision: n,
    bytes: megabytes,
    mark: String(n),
    trace: { ...trace, compacted: n },
    ...more,
  };
}

it('a differential backup builds on the last full one, unless that is old or the delta is large', () => {
  const whole = entry(1);
  const small = entry(2, { since: whole.name, bytes: 4 * 2 ** 20 });
  const options = { clusterId: 'c', nowMs: 3 * hourMs, everyMs: 3 * hourMs, note: undefined };
  const chosen = (entries: readonly Manifest[], more: Partial<typeof options> = {}): string | undefined =>
    chooseBaseFullBackup({ entries, problems: [] }, { ...options, ...more })?.name;
  expect([chosen([whole]), chosen([small, whole])]).toEqual([whole.name, whole.name]);
  expect([chosen([]), chosen([whole], { clusterId: 'other' }), chosen([whole], { everyMs: hourMs })]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  expect(chosen([entry(2, { since: whole.name, bytes: 6 * 2 ** 20 }), whole])).toBeUndefined();
  expect(chosen([entry(2, { corrupt: true }), whole])).toBe(whole.name);
  // A full backup whose manifest has the wrong revision is not used, since the differential backup would miss rows.
  expect(chosen([{ ...whole, revision: 2 }])).toBeUndefined();
  expect(chosen([{ ...whole, isAltered: true }])).toBeUndefined();
  expect(chosen([{ ...whole, revision: 7, trace: { ...trace, compacted: 1, tail: '6.0/1/0/0,7.1/1/0/0' } }])).toBe(
    whole.name,
  );
  // A backup that is dated in the future is ignored.
  expect(chosen([entry(9), small, whole])).toBe(whole.name);
  // The full backup must be encrypted with the same key.
  const sealed = entry(1, { keyId: 'k1' });
  const withKey = (keyId: string, recipients?: readonly string[]): string | undefined =>
    chooseBaseFullBackup(
      { entries: [sealed], problems: [] },
      { ...options, note: { keyId, ...(recipients && { recipients }) } },
    )?.name;
  expect([withKey('k1'), withKey('k2'), withKey('age', [])]).toEqual([sealed.name, undefined, undefined]);
});

it('retention keeps a full backup as long as a differential backup needs it', () => {
  const whole = entry(1);
  const [one, other] = [entry(2, { since: whole.name }), entry(3, { since: whole.name })];
  const last = entry(4);
  const all = [last, other, one, whole];
  const files = all.map(({ name, bytes }) => ({ name, bytes, changedMs: 0 }));
  const names = (gone: readonly Manifest[], there = files): string[] =>
    filterRemovableBackups(gone, all, there).map((e) => e.name);
  expect(names([whole, one])).toEqual([one.name]);
  expect(names([whole, one, other])).toEqual([one.name, other.name, whole.name]);
  // A backup without a manifest may depend on any earlier full backup, so those are kept.
  const lone = { name: 'etcd-20260102T013000Z-0000000a.db', bytes: 1, changedMs: 0 };
  expect(names([whole, one, other, last], [...files, lone])).toEqual([one.name, other.name, last.name]);
  const reported: string[] = [];
  filterRemovableBackups([whole, one, other, last], all, [...files, lone], (line) => reported.push(line));
  filterRemovableBackups([last], all, [...files, lone], (line) => reported.push(line));
  expect(reported).toEqual([
    `kept 1 old backup: ${lone.name} has no manifest, and may be a differential backup that needs one of them\n`,
  ]);
});

/** Adds random delays to the storage, so that two concurrent backup jobs can interleave at any point. */
function slow(storage: BackupStorage, next: () => number): BackupStorage {
  const slowness = 1 + 9 * next();
  const pause = async (): Promise<void> => {
    for (let n = Math.floor(next() * slowness); n > 0; n--) await new Promise((resolve) => setImmediate(resolve));
  };
  const after =
    <A extends unknown[], T>(f: (...args: A) => Promise<T>) =>
    async (...args: A): Promise<T> => {
      await pause();
      const result = await f(...args);
      await pause();
      return result;
    };
  return {
    name: storage.name,
    list: after(() => storage.list()),
    stat: after((name) => storage.stat(name)),
    read: after((name) => storage.read(name)),
    write: after((name, bytes) => storage.write(name, bytes)),
    remove: after((name) => storage.remove(name)),
    stage: after((name) => storage.stage(name)),
    open: after((name) => storage.open(name)),
  };
}

it('concurrent pruning never leaves a differential backup without its full backup', { timeout: 60_000 }, async () => {
  const counts = { continued: 0, removed: 0 };
  for (let seed = 1; seed <= 150; seed++) {
    const next = random(seed);
    let nowMs = Date.UTC(2026, 0, 5);
    const storage = new MemoryStorage('place', () => nowMs);
    const store = new ModelStore();
    const states: ModelStore[] = [];
    const check = async (file: DecryptedBackup, tracer: Fingerprinter): Promise<{ readonly revision: number }> => {
      const text = Buffer.alloc(file.size());
      file.read(text, 0);
      const [number, after] = text.toString('latin1').trim().split(' ').map(Number);
      states[number ?? 0]?.show(tracer, after);
      return { revision: 0 };
    };
    const run = async (at: BackupStorage, everyMs: number): Promise<Manifest> => {
      const { entry: made, markersServed: marksServed = [] } = await backups.makeBackup({
        storage: at,
        key: undefined,
        timeMs: nowMs,
        silenceMs: 600_000,
        fullEveryMs: everyMs,
        take: async (write, _restart, mark, wholeOf) => {
          const since = await wholeOf('c');
          if (since !== undefined) write(encodeDifferentialHeader(since, 0, new RetainedRowSet()));
          write(Buffer.from(`${states.push(store.copy()) - 1} ${since?.revision ?? 0}`));
          store.grant(mark);
          return { clusterId: 'c', memberId: 'm', version: '3.7.1', since };
        },
        check,
      });
      for (const lease of marksServed) store.revoke(lease);
      return made;
    };
    store.put('a', '1');
    const whole = await run(storage, 0);
    nowMs += 60_000;
    store.put('b', '1');
    const making = run(slow(storage, next), hourMs).catch((error: unknown) => {
      if (!(error instanceof backups.BaseMismatch)) throw error;
    });
    const clearing = (async () => {
      // A second job takes a new full backup, and then tries to prune the first one.
      const at = slow(storage, next);
      const made = await run(at, 0);
      await pruneBackups(backups, at, backups.parseRetentionRules(['1h']), {
        clusterId: 'c',
        made,
        report: () => undefined,
      });
    })();
    await Promise.all([making, clearing]);
    const { entries, problems } = await backups.readBackupCatalog(storage);
    expect(problems, `seed ${seed}`).toEqual([]);
    if (entries.some((e) => e.since === whole.name)) counts.continued++;
    if (!entries.some((e) => e.name === whole.name)) counts.removed++;
  }
  expect(counts.continued).toBeGreaterThan(10);
  expect(counts.removed).toBeGreaterThan(10);
});

// Tests that pruning follows `--keep`, and removes a backup only if a later one provably contains its history.
import { beforeEach, expect, it } from 'vitest';
import * as backups from '../../../../src/backup/backups.ts';
import {
  chainStateFileName,
  formatChainState,
  buildChainState,
} from '../../../../src/backup/continuous/chain-state.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import type { MakeBackupOptions } from '../../../../src/backup/take-backup.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';
import { ModelStore } from '../../../support/store/model-store.ts';
import { pruneBackups } from '../../../../src/backup/retention/prune.ts';

const hourMs = 3_600_000;
const clusterId = 'c';

let nowMs: number;
let storage: MemoryStorage;
let snapshots: ModelStore[];
let reported: string[];
beforeEach(() => {
  // Start on a Monday.
  nowMs = Date.UTC(2026, 0, 5);
  storage = new MemoryStorage('place', () => nowMs);
  snapshots = [];
  reported = [];
});

const check: MakeBackupOptions['check'] = async (file, tracer) => {
  const number = Buffer.alloc(file.size());
  file.read(number, 0);
  const snapshot = snapshots[Number(number.toString())] as ModelStore;
  snapshot.show(tracer);
  return { revision: snapshot.rows.at(-1)?.main ?? 0 };
};

/** Takes a backup and prunes, as `backup run --keep` does. @returns the name of the backup */
async function run(store: ModelStore, keep: string, takesMarks = true, corrupt = false): Promise<string> {
  const {
    entry,
    markersServed: marksServed = [],
    notes = [],
  } = await backups.makeBackup({
    storage,
    key: undefined,
    timeMs: nowMs,
    silenceMs: 600_000,
    take: async (write, _restart, mark) => {
      write(Buffer.from(String(snapshots.push(store.copy()) - 1)));
      if (takesMarks) store.grant(mark);
      return { clusterId, memberId: 'm', version: '3.7.1', unmarked: !takesMarks, corrupt };
    },
    check,
  });
  reported.push(...notes);
  for (const lease of marksServed) store.revoke(lease);
  await pruneBackups(backups, storage, backups.parseRetentionRules(keep.split(',')), {
    clusterId,
    made: entry,
    report: (line) => reported.push(line),
  });
  nowMs += hourMs;
  return entry.name;
}

/** Overwrites a few keys repeatedly, then compacts away their earlier versions. */
function use(store: ModelStore, word = 'x'): void {
  for (let i = 0; i < 20; i++) store.put(`counter/${i % 3}`, `${word} ${i}`);
  store.compact();
}

const names = (): string[] => [...storage.files.keys()].filter((name) => name.endsWith('.db')).sort();

it(
  'pruning keeps exactly the backups that --keep selects, across compactions and elections',
  { timeout: 60_000 },
  async () => {
    const store = new ModelStore();
    const made: { readonly name: string; readonly day: string; readonly weekday: number }[] = [];
    while (made.length < 8 * 37) {
      use(store);
      if (made.length % 50 === 0) store.elect();
      const time = new Date(nowMs);
      made.push({
        name: await run(store, '24h,7d,4w'),
        day: time.toISOString().slice(0, 10),
        weekday: time.getUTCDay(),
      });
      // Backups are three hours apart, and `run()` has already advanced the clock by one hour.
      nowMs += 2 * hourMs;
    }
    const lastOfDay = made.filter(({ day }, i) => made[i + 1]?.day !== day);
    // The current week has no Sunday backup yet, so its newest backup is kept.
    const lastOfWeek = [...lastOfDay.filter(({ weekday }) => weekday === 0), made.at(-1)];
    const stay = new Set([...made.slice(-24), ...lastOfDay.slice(-7), ...lastOfWeek.slice(-4)].map((one) => one?.name));
    expect(names()).toEqual([...stay].sort());
    expect(stay.size).toBe(24 + 4 + 2);
    expect(reported.filter((line) => !line.startsWith('removed'))).toEqual([]);
    // Each backup creates a marker lease in the cluster. Only one such lease may remain.
    expect(store.leases).toHaveLength(1);
  },
);

it('pruning keeps a backup with writes that were lost when a lagging member took over', async () => {
  const store = new ModelStore();
  use(store);
  await run(store, '1h');
  const behind = store.copy();
  store.put('counter/1', 'lost');
  const last = await run(store, '1h');
  expect(names()).toEqual([last]);
  behind.elect();
  for (let i = 0; i < 10; i++) use(behind);
  const next = await run(behind, '1h');
  expect(names()).toEqual([last, next]);
  expect(reported.at(-1)).toContain(`continues the history of ${last}, `);
  // Later pruning must also keep `last`, the backup with the lost writes.
  use(behind);
  expect([await run(behind, '1h')].concat(last).sort()).toEqual(names());
});

it('pruning keeps the backup of a first restore after the same backup is restored again', async () => {
  const store = new ModelStore();
  use(store);
  await run(store, '1h');
  const [from] = snapshots as [ModelStore];
  const first = from.restored();
  use(first, 'first');
  const attempt = await run(first, '1h');
  const second = from.restored();
  for (let i = 0; i < 3; i++) use(second, 'second');
  await run(second, '1h');
  expect(names()).toContain(attempt);
});

it.each([
  ['with', true],
  ['without', false],
])(
  "pruning keeps a lost cluster's backup (%s a marker lease) if its rebuild differs in a value",
  async (_with, marked) => {
    const filled = (password: string): ModelStore => {
      const store = new ModelStore();
      store.put('password', password);
      for (let i = 0; i < 2000; i++) store.put(`app/${i}`, `value ${i}`);
      return store;
    };
    const last = await run(filled('old'), '1h', marked);
    const anew = filled('new');
    for (let i = 0; i < 3; i++) await run(anew, '1h');
    expect(names()).toHaveLength(2);
    expect(names()).toContain(last);
  },
);

it('pruning still removes old backups when all keys are replaced between backups', async () => {
  const store = new ModelStore();
  const made: string[] = [];
  for (let i = 0; i < 5; i++) {
    for (let k = 0; k < 5; k++) store.put(`job/${i}/${k}`, 'x');
    made.push(await run(store, '2h'));
    for (let k = 0; k < 5; k++) store.delete(`job/${i}/${k}`);
    store.compact();
  }
  expect(names()).toEqual(made.slice(-2));
});

it('pruning removes old backups of an out-of-space cluster with large values', async () => {
  const store = new ModelStore();
  for (let i = 0; i < 5; i++) store.put(`large/${i}`, String(i).repeat(100_000));
  for (let i = 0; i < 3; i++) await run(store, '1h', false);
  store.delete('large/1');
  const last = await run(store, '1h', false);
  expect(names()).toEqual([last]);
  // In the second store, one value differs only in its last byte, which the fingerprint of a record does not cover.
  const other = new ModelStore();
  for (let i = 0; i < 5; i++) other.put(`large/${i}`, `${String(i).repeat(99_999)}${i === 3 ? 'x' : i}`);
  other.delete('large/1');
  other.put('more', '');
  expect([last, await run(other, '1h')]).toEqual(names());
});

it('pruning removes a superseded backup with a rebuilt manifest and no marker lease', async () => {
  const store = new ModelStore();
  use(store);
  const first = await run(store, '1y', false);
  storage.files.delete(first.replace(/db$/, 'json'));
  const keys = await backups.DecryptionKeyRing.of({
    key: undefined,
    identities: [],
    passphrase: undefined,
    allowUnencrypted: false,
  });
  await backups.rebuildManifest(storage, first, { keys, clusterId, check });
  store.put('a', 'b');
  expect(names()).toEqual([first]);
  const next = await run(store, '1y', false);
  expect(names()).toEqual([next]);
});

it("rebuildManifest does not attach a substituted backup file to the original's chain", async () => {
  const keys = await backups.DecryptionKeyRing.of({
    key: undefined,
    identities: [],
    passphrase: undefined,
    allowUnencrypted: false,
  });
  const [store, other] = [new ModelStore(), new ModelStore()];
  use(store);
  use(other, 'y');
  const foreign = await run(other, '1y');
  const name = await run(store, '1y');
  const entry = (await backups.readBackupCatalog(storage)).entries.find((e) => e.name === name);
  const state = {
    ...buildChainState(new ChainTailChecksums(99), false, {
      clusterId,
      nonRevisionEntries: 0,
      timeMs: nowMs,
      authRevision: 0,
    }),
    bases: [name],
  };
  storage.put(
    chainStateFileName('0a1b2c3d'),
    Buffer.from(formatChainState({ ...state, sums: { [name]: entry?.sha256 } })),
  );
  const relist = async (): Promise<string | undefined> => {
    storage.files.delete(name.replace(/db$/, 'json'));
    return (await backups.rebuildManifest(storage, name, { keys, clusterId, check })).line;
  };
  expect(await relist()).toBe('0a1b2c3d');
  storage.put(name, storage.files.get(foreign)?.bytes ?? Buffer.alloc(0));
  expect(await relist()).toBeUndefined();
});

it('without marker leases, pruning removes a backup only if a newer one has all its records', async () => {
  const store = new ModelStore();
  use(store);
  await run(store, '1h', false);
  for (let i = 0; i < 50; i++) store.put('counter/1', `later ${i}`);
  const second = await run(store, '1h', false);
  expect(names()).toEqual([second]);
  use(store);
  const third = await run(store, '1h', false);
  expect(names()).toEqual([second, third]);
  expect(reported.at(-1)).toContain(`continues the history of ${second}, `);
});

it('pruning applies --keep separately to backups written by early versions', async () => {
  const store = new ModelStore();
  const early: string[] = [];
  for (let i = 0; i < 5; i++) {
    use(store);
    early.push(await run(store, '9h', false));
  }
  for (const name of early) {
    const file = name.replace(/db$/, 'json');
    const {
      mark: _mark,
      contains: _contains,
      ...rest
    } = JSON.parse(Buffer.from((await storage.read(file)) ?? []).toString()) as Record<string, unknown>;
    // Imitate early releases, which gave backups the same `history` id without proving that one continues another.
    await storage.write(file, Buffer.from(JSON.stringify({ ...rest, history: 'early' })));
  }
  const made: string[] = [];
  for (let i = 0; i < 3; i++) {
    use(store);
    made.push(await run(store, '2h'));
  }
  // Nothing proves that the new backups continue the early ones, so `--keep` retains two of each group.
  expect(names()).toEqual([...early.slice(-2), ...made.slice(-2)]);
});

it("a corrupt member's backup supersedes no healthy one, but the next healthy backup does", async () => {
  const store = new ModelStore();
  use(store);
  const intact = await run(store, '1y');
  const differs = store.copy();
  use(differs, 'wrong');
  await run(differs, '1y', false, true);
  const corrupt = await run(differs, '1y', false, true);
  expect(names()).toEqual([intact, corrupt]);
  use(store);
  reported = [];
  const next = await run(store, '1y');
  expect(names()).toEqual([corrupt, next]);
  expect(reported).toEqual(['removed 1 old backup\n']);
});

it("daily retention keeps a healthy backup despite a corrupt member's later one that day", async () => {
  const store = new ModelStore();
  use(store);
  const intact = await run(store, '7d');
  const differs = store.copy();
  for (let i = 0; i < 3; i++) use(differs, 'wrong');
  const corrupt = await run(differs, '7d', false, true);
  nowMs += 24 * hourMs;
  use(store);
  const next = await run(store, '7d');
  expect(names()).toEqual([intact, corrupt, next]);
});

it('rebuildManifest marks a backup as corrupt again if its member had a CORRUPT alarm', async () => {
  const store = new ModelStore();
  use(store);
  const intact = await run(store, '1y');
  const differs = store.copy();
  differs.alarms = [0xa1n];
  use(differs, 'wrong');
  const corrupt = await run(differs, '1y', false, true);
  storage.files.delete(corrupt.replace(/db$/, 'json'));
  const keys = await backups.DecryptionKeyRing.of({
    key: undefined,
    identities: [],
    passphrase: undefined,
    allowUnencrypted: false,
  });
  expect(await backups.rebuildManifest(storage, corrupt, { keys, clusterId, check })).toMatchObject({ corrupt: true });
  await pruneBackups(backups, storage, backups.parseRetentionRules(['1y']), {
    clusterId,
    report: (line) => reported.push(line),
  });
  expect(names()).toEqual([intact, corrupt]);
  // An alarm for a removed member does not mark the backup as corrupt.
  differs.alarms = [0xffn];
  storage.files.delete(corrupt.replace(/db$/, 'json'));
  snapshots[1] = differs;
  expect(await backups.rebuildManifest(storage, corrupt, { keys, clusterId, check })).not.toHaveProperty('corrupt');
});

it('cleanup keeps a backup that lost its manifest in storage that had refused deletes', async () => {
  storage.locked = true;
  const store = new ModelStore();
  use(store);
  const first = await run(store, '1y');
  use(store);
  // Take a second backup while the storage still refuses deletions.
  await run(store, '1y');
  storage.files.delete(first.replace(/db$/, 'json'));
  const problem = `${first} has no ${first.replace(/db$/, 'json')}; \`backup relist\` rebuilds it`;
  expect((await backups.readBackupCatalog(storage)).problems).toMatchObject([{ message: problem }]);
  storage.locked = false;
  await run(new ModelStore(), '1y');
  expect(names()).toContain(first);
  expect(await backups.findBackupsWithoutManifest(storage, await storage.list())).toEqual([first]);
  // The `.run` files, which mark backups in progress, have now been cleaned up.
  expect([...storage.files.keys()].filter((name) => name.endsWith('.run'))).toEqual([]);
});

it('among legacy manifests, backup warns only about the one from a different history', async () => {
  const lost = new ModelStore();
  for (let i = 0; i < 3; i++) use(lost);
  const last = await run(lost, '9h');
  const store = new ModelStore();
  use(store);
  await run(store, '9h');
  for (const name of names()) {
    const file = name.replace(/db$/, 'json');
    const entry = JSON.parse(Buffer.from((await storage.read(file)) ?? []).toString()) as Record<string, unknown>;
    for (const field of ['mark', 'contains', 'trace', 'history']) delete entry[field];
    await storage.write(file, Buffer.from(JSON.stringify(entry)));
  }
  reported = [];
  await run(store, '9h');
  expect(reported).toEqual([
    expect.stringContaining(`this cluster does not continue the history of ${last}, revision `),
  ]);
});

it('backup reports unproven, not different, history after an out-of-space cluster replaces all keys', async () => {
  const store = new ModelStore();
  store.put('large', 'x');
  const full = await run(store, '1h', false);
  store.delete('large');
  store.compact();
  store.put('small', 'x');
  await run(store, '1h');
  expect(reported).toEqual([
    expect.stringContaining(`there is no proof that this cluster continues the history of ${full}, revision 2: `),
  ]);
  const anew = new ModelStore();
  anew.put('small', 'x');
  await run(anew, '1h');
  expect(reported.at(-1)).toContain('this cluster does not continue the history of ');
});

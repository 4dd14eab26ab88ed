// Tests which changes a restore replays to reach its target, including with wrong clocks and corrupt or missing
// segments.
import { readdirSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, onTestFinished, vi, expect, it } from 'vitest';
import { Lease } from '../../../../src/api/gen/leasepb.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import {
  backupDataFileName,
  type Manifest,
  manifestFileName,
  encodeManifest,
  newBackupId,
  readBackupCatalog,
} from '../../../../src/backup/catalog.ts';
import { buildChainState } from '../../../../src/backup/continuous/chain-state.ts';
import { readChangesToTarget } from '../../../../src/backup/restore/read-changes.ts';
import { type ReplayTarget, ReplayedStore } from '../../../../src/backup/restore/replayed-store.ts';
import {
  compressSegmentRecords,
  encodeSegmentFile,
  formatSegmentName,
} from '../../../../src/backup/continuous/segment.ts';
import { SegmentRecordType, SegmentRecordWriter } from '../../../../src/backup/continuous/segment-records.ts';
import { clockSkewWarnings } from '../../../../src/backup/restore/restore-warnings.ts';
import { readWholeDiskFile, SegmentScratchFile } from '../../../../src/backup/restore/scratch-file.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import { DirectoryStorage } from '../../../../src/backup/storage/directory-storage.ts';
import { DecryptionKeyRing } from '../../../../src/backup/crypto/key-ring.ts';
import { markerLeaseTtlSeconds } from '../../../../src/backup/lineage/containment-proof.ts';
import { findFallbackBase } from '../../../../src/backup/restore/restore-advice.ts';
import { planRestore, RestoreGraph } from '../../../../src/backup/restore/restore-planner.ts';
import { BackupSecretKey } from '../../../../src/backup/crypto/encrypted-file.ts';
import { createOfflineToolContext } from '../../../../src/commands/util/offline.ts';
import type { StoreContent } from '../../../../src/store/bbolt/bolt-store.ts';
import { openRestorePoint } from '../../../../src/backup/restore/restore-point.ts';
import type { StorageContext } from '../../../../src/backup/storage-context.ts';
import { random } from '../../../support/random.ts';
import { scratch } from '../../../support/member.ts';
import { withReason } from '../../../support/error-reason.ts';

const line = '0a1b2c3d';
const start = Date.UTC(2026, 5, 1);
const minute = 60_000;
/** The base backup, taken at revision 10 and minute 0. */
const base = { name: 'etcd-base.db', line, revision: 10, timeMs: start } as unknown as Manifest;
const { disk } = createOfflineToolContext(0);
const there = scratch();
const storage = new DirectoryStorage(there.dir, disk, false);
const keys = await DecryptionKeyRing.of({
  key: undefined,
  identities: [],
  passphrase: undefined,
  allowUnencrypted: false,
});
beforeEach(() => {
  for (const name of readdirSync(there.dir)) rmSync(join(there.dir, name));
});

/** Writes a change segment with consecutive revisions starting at `from`, one for each timestamp in `minutes`. */
const piece = (from: number, ...minutes: number[]): Promise<string> => pieceAfter(undefined, from, ...minutes);

/** Like `piece`. `gap` describes a backup outage that began at minute `since`, and lasted up to revision `until`. */
async function pieceAfter(
  gap: { since: number; until: number } | undefined,
  from: number,
  ...minutes: number[]
): Promise<string> {
  const writer = new SegmentRecordWriter();
  if (gap !== undefined)
    writer.add({ type: SegmentRecordType.late, sinceMs: start + gap.since * minute, until: gap.until });
  const rows = [{ tombstone: false, value: KeyValue.encode({ key: Buffer.from('k') }) }];
  for (const [i, at] of minutes.entries())
    writer.add({ type: SegmentRecordType.revision, main: from + i, timeMs: start + at * minute, rows });
  const timeMs = start + (minutes.at(-1) ?? 0) * minute;
  const name = formatSegmentName({ chainId: line, from, to: from + minutes.length - 1, timeMs });
  const note = buildChainState(new ChainTailChecksums(from + minutes.length - 1), false, {
    clusterId: 'c',
    timeMs,
    nonRevisionEntries: 0,
  });
  await storage.write(name, encodeSegmentFile([await compressSegmentRecords(writer.take())], note, undefined));
  return join(there.dir, name);
}

async function at(moment: ReplayTarget | number): Promise<number> {
  const files = new SegmentScratchFile(disk);
  const wanted = typeof moment === 'number' ? { atMs: start + moment * minute } : moment;
  try {
    return (
      await readChangesToTarget(base, {
        storage,
        files: await storage.list(),
        keys,
        scratch: files,
        target: wanted,
      })
    ).revision;
  } finally {
    files.close();
  }
}

it("restore finds a compaction at a segment's last revision recorded two segments later", async () => {
  await piece(11, 1, 2);
  await piece(13, 3);
  const writer = new SegmentRecordWriter();
  const timeMs = start + 4 * minute;
  const rows = [{ tombstone: false, value: KeyValue.encode({ key: Buffer.from('k') }) }];
  writer.add({ type: SegmentRecordType.revision, main: 14, timeMs, rows });
  writer.add({ type: SegmentRecordType.compaction, compacted: 11, revision: 12 });
  const note = buildChainState(new ChainTailChecksums(14), false, { clusterId: 'c', timeMs, nonRevisionEntries: 0 });
  const bytes = encodeSegmentFile([await compressSegmentRecords(writer.take())], note, undefined);
  await storage.write(formatSegmentName({ chainId: line, from: 14, to: 14, timeMs }), bytes);
  const options = { storage, files: await storage.list(), keys, scratch: new SegmentScratchFile(disk) };
  const compactedAt = async (revision: number): Promise<number> =>
    (await readChangesToTarget(base, { ...options, target: { revision } })).compacted;
  expect([await compactedAt(11), await compactedAt(12), await compactedAt(13)]).toEqual([0, 11, 11]);
  options.scratch.close();
});

it('restore reaches targets before a corrupt segment, and rejects later ones', async () => {
  await piece(11, 1, 2);
  await piece(13, 3, 4);
  truncateSync(await piece(15, 5, 6), 100);
  await piece(17, 7, 8);
  expect(await at(2.5)).toBe(12);
  expect(await at({ revision: 13 })).toBe(13);
  const told = withReason('backupFileCorrupt', '15-16.changes', '--backup=etcd-base.db --revision=14');
  for (const moment of [{}, 7, { revision: 16 }, { revision: 17 }]) await expect(at(moment)).rejects.toThrow(told);
});

it('restore replaces a corrupt segment with overlapping segments from another run', async () => {
  truncateSync(await piece(11, 1, 2, 3, 4), 100);
  await piece(11, 1, 2);
  await piece(13, 3);
  await expect(at({})).rejects.toThrow('--revision=13');
  await piece(14, 4, 5);
  expect(await at({})).toBe(15);
});

it('restore rejects a target beyond a gap in the change segments', async () => {
  await piece(11, 1, 2);
  await piece(15, 5, 6);
  expect(await at(1.5)).toBe(11);
  for (const moment of [{}, 5]) await expect(at(moment)).rejects.toThrow('changes from revision 13 to 14 are missing');
});

it('restore needs no key for encrypted segments after the target time', async () => {
  await piece(11, 1, 2);
  await piece(13, 3, 4);
  const seal = await new BackupSecretKey(Buffer.alloc(32, 'k')).begin();
  const note = buildChainState(new ChainTailChecksums(15), true, {
    clusterId: 'c',
    timeMs: start,
    nonRevisionEntries: 0,
  });
  await storage.write(
    formatSegmentName({ chainId: line, from: 15, to: 15, timeMs: start + 9 * minute }),
    encodeSegmentFile([await compressSegmentRecords(Buffer.alloc(0))], note, seal),
  );
  expect([await at(1), await at(3), await at(8)]).toEqual([11, 13, 14]);
  for (const moment of [9, {}]) await expect(at(moment)).rejects.toThrow(/is encrypted; .*--revision=14$/);
});

it.each([false, true])(
  'restore keeps the leases of live keys, with 60 s if the TTL is unknown; recorded as ended: %s',
  async (haveEnded) => {
    const writer = new SegmentRecordWriter();
    const rows = [1n, 2n, 3n, 0n].map((lease) => ({
      tombstone: false,
      value: KeyValue.encode({ key: Buffer.from(`k${lease}`), lease }),
    }));
    writer.add({ type: SegmentRecordType.revision, main: 11, timeMs: start, rows });
    writer.add({ type: SegmentRecordType.lease, id: 2n, ttlSeconds: 200 });
    // This lease has no key.
    writer.add({ type: SegmentRecordType.lease, id: 4n, ttlSeconds: 400 });
    for (const id of haveEnded ? [1n, 2n, 3n, 4n] : [4n])
      writer.add({ type: SegmentRecordType.lease, id, ttlSeconds: 0 });
    const note = buildChainState(new ChainTailChecksums(11), false, {
      clusterId: 'c',
      timeMs: start,
      nonRevisionEntries: 0,
    });
    await storage.write(
      formatSegmentName({ chainId: line, from: 11, to: 11, timeMs: start }),
      encodeSegmentFile([await compressSegmentRecords(writer.take())], note, undefined),
    );
    const known: [Uint8Array, Uint8Array] = [
      Buffer.from('0000000000000001', 'hex'),
      Lease.encode({ ID: 1n, TTL: 100 }),
    ];
    const snapshot = {
      path: 'base',
      entries: () => [known],
      walk: () => [known].values(),
      rows: () => ({ next: () => undefined, close: () => undefined }),
    };
    const files = new SegmentScratchFile(disk);
    const changes = await readChangesToTarget(base, {
      storage,
      files: await storage.list(),
      keys,
      scratch: files,
      target: {},
    });
    const leases = new ReplayedStore(snapshot as unknown as StoreContent, changes)
      .entries('lease')
      .map(([, value]) => Lease.decode(value));
    files.close();
    expect(leases.map(({ ID, TTL }) => [ID, TTL])).toEqual([
      [1n, 100],
      [2n, 200],
      [3n, 60],
    ]);
  },
);

it('restore uses a lease TTL that was recorded after the target revision', async () => {
  const write = async (main: number, ttlSeconds?: number): Promise<void> => {
    const writer = new SegmentRecordWriter();
    const rows = [{ tombstone: false, value: KeyValue.encode({ key: Buffer.from('k'), lease: 7n }) }];
    writer.add({ type: SegmentRecordType.revision, main, timeMs: start, rows });
    if (ttlSeconds !== undefined) writer.add({ type: SegmentRecordType.lease, id: 7n, ttlSeconds });
    const note = buildChainState(new ChainTailChecksums(main), false, {
      clusterId: 'c',
      timeMs: start,
      nonRevisionEntries: 0,
    });
    await storage.write(
      formatSegmentName({ chainId: line, from: main, to: main, timeMs: start }),
      encodeSegmentFile([await compressSegmentRecords(writer.take())], note, undefined),
    );
  };
  await write(11);
  await write(12);
  await write(13, 3600);
  for (const revision of [11, 12, 13]) {
    const files = new SegmentScratchFile(disk);
    const { leases, untimed } = await readChangesToTarget(base, {
      storage,
      files: await storage.list(),
      keys,
      scratch: files,
      target: { revision },
    });
    files.close();
    expect([[...leases], [...untimed]]).toEqual([[[7n, 3600]], []]);
  }
});

it('restore rejects a revision that is compacted in the backup', async () => {
  const trace = { term: 2, index: 30, compacted: 8, below: 0, keys: '', tail: '' };
  const files = new SegmentScratchFile(disk);
  const read = (revision: number, of: Manifest): Promise<{ readonly revision: number }> =>
    readChangesToTarget(of, { storage, files: [], keys, scratch: files, target: { revision } });
  expect(await read(8, { ...base, trace })).toMatchObject({ revision: 8 });
  for (const of of [{ ...base, trace }, base])
    await expect(read(7, of)).rejects.toThrow(
      withReason('revisionCompactedInBackup', 'etcd-base.db', 7, '--revision', '--backup'),
    );
  files.close();
});

it('restoring an earlier revision omits the marker leases of later backups', async () => {
  const lease = (id: bigint, TTL: number): [Uint8Array, Uint8Array] => [
    Buffer.from(id.toString(16).padStart(16, '0'), 'hex'),
    Lease.encode({ ID: id, TTL }),
  ];
  const rows = [5, 9].map((main) => ({
    main,
    sub: 0,
    tombstone: false,
    value: KeyValue.encode({ key: Buffer.from('k'), lease: BigInt(main) }),
  }));
  const leases = [lease(1n, 100), lease(2n, markerLeaseTtlSeconds), lease(5n, markerLeaseTtlSeconds)];
  const snapshot = {
    path: 'base',
    walk: () => leases.values(),
    rows: () => {
      const left = [...rows];
      return { next: () => left.shift(), close: () => undefined };
    },
  };
  const files = new SegmentScratchFile(disk);
  const trace = { term: 2, index: 30, compacted: 0, below: 0, keys: '', tail: '' };
  const idsAt = async (revision: number): Promise<bigint[]> => {
    const changes = await readChangesToTarget(
      { ...base, trace },
      { storage, files: [], keys, scratch: files, target: { revision } },
    );
    return new ReplayedStore(snapshot as unknown as StoreContent, changes)
      .entries('lease')
      .map(([, value]) => Lease.decode(value).ID);
  };
  expect([await idsAt(8), await idsAt(10)]).toEqual([
    [1n, 5n],
    [1n, 2n, 5n],
  ]);
  files.close();
});

it('hasTimeOf is false for changes made while continuous backup was not running', async () => {
  const writer = new SegmentRecordWriter();
  const rows = [{ tombstone: false, value: KeyValue.encode({ key: Buffer.from('k') }) }];
  const late = (sinceMs: number, until: number): void => writer.add({ type: SegmentRecordType.late, sinceMs, until });
  for (let main = 11; main < 20; main++) {
    if (main === 12) late(start + minute - 11_000, 14);
    if (main === 17) late(start + minute - 5000, 18);
    writer.add({ type: SegmentRecordType.revision, main, timeMs: start + minute, rows });
  }
  const note = buildChainState(new ChainTailChecksums(19), false, {
    clusterId: 'c',
    timeMs: start,
    nonRevisionEntries: 0,
  });
  await storage.write(
    formatSegmentName({ chainId: line, from: 11, to: 19, timeMs: start + minute }),
    encodeSegmentFile([await compressSegmentRecords(writer.take())], note, undefined),
  );
  const files = new SegmentScratchFile(disk);
  const changes = await readChangesToTarget(base, {
    storage,
    files: await storage.list(),
    keys,
    scratch: files,
    target: {},
  });
  expect([...changes.records()].filter((one) => !changes.hasTimeOf(one)).map(({ main }) => main)).toEqual([12, 13, 14]);
  files.close();
});

const ambiguous = (from: number, to: number): ReturnType<typeof withReason> =>
  withReason('revisionTimeAmbiguous', `--revision=${from} to --revision=${to}`);

it('restore by time distrusts change timestamps that predate the backup', async () => {
  await piece(11, 1, 2);
  await piece(13, 3, -100_000, -99_999);
  await piece(16, -99_998);
  await piece(17, 8, 9);
  expect([await at(0.5), await at(2), await at(8), await at(9)]).toEqual([10, 12, 17, 18]);
  await expect(at(3)).rejects.toThrow(ambiguous(13, 16));
});

it('restore rejects a time that occurred twice, and names the candidate revisions', async () => {
  await piece(11, 1, 2, 3);
  await piece(14, 2, 3, 4);
  await expect(at(2)).rejects.toThrow(ambiguous(12, 14));
});

/** Prepares a restore to the time `minutes`, and returns a summary of each warning about inconsistent clocks. */
async function doubts(minutes: number): Promise<string[]> {
  const scratchFiles = new SegmentScratchFile(disk);
  const [files, atMs] = [await storage.list(), start + minutes * minute];
  const changes = await readChangesToTarget(base, {
    storage,
    files,
    keys,
    scratch: scratchFiles,
    target: { atMs },
  });
  scratchFiles.close();
  return clockSkewWarnings(base, files, changes, atMs).map((text) =>
    text.replace(/^.*?(revision \d+).*(--revision=\d+) .*$/, '$1 $2'),
  );
}

it('restore by time prefers live timestamps to those of a run that caught up later', async () => {
  await piece(11, 1);
  for (const at of [2, 3, 4, 5, 6, 7]) await piece(10 + at, at);
  await pieceAfter({ since: 1, until: 16 }, 12, 7, 7, 7);
  await piece(15, 7, 7, 7, 8);
  expect([await at(1), await at(3), await at(6), await at(7), await at(8)]).toEqual([11, 13, 16, 17, 18]);
  expect(await doubts(5)).toEqual([]);
  const files = new SegmentScratchFile(disk);
  const changes = await readChangesToTarget(base, {
    storage,
    files: await storage.list(),
    keys,
    scratch: files,
    target: {},
  });
  expect([...changes.records()].every((one) => changes.hasTimeOf(one))).toBe(true);
  files.close();
});

it('restore by time uses the timestamps consistent with the backup when two hosts recorded', async () => {
  await piece(11, 1, 2);
  await piece(11, -5, -4, -3);
  await piece(13, 3, 4);
  await piece(14, -2, -1);
  expect([await at(1), await at(2), await at(3.5)]).toEqual([11, 12, 13]);
  expect(await at({})).toBe(15);
  expect(await doubts(2)).toEqual([]);
});

it('restore by time warns and names the alternative revision when recorded clocks disagree', async () => {
  await piece(11, 1, 2, 3);
  await piece(14, 2, 3, 4);
  expect([await at(1), await doubts(1)]).toEqual([11, []]);
  await piece(17, 11, 12);
  await piece(17, 6, 7, 8);
  expect([await at(8), await doubts(8)]).toEqual([19, ['revision 17 --revision=16']]);
  // Add an overlapping segment with revisions 17 to 20, whose timestamps are later than those of the previous segment.
  await piece(17, 21, 22, 23, 24);
  expect([await at(9), await doubts(9)]).toEqual([16, ['revision 19 --revision=19']]);
  // Revision 21 is dated 500 minutes before the base backup, so its real time is unknown and the restore is refused.
  await piece(21, -500);
  await expect(at(30)).rejects.toThrow(ambiguous(20, 21));
});

it('restore by revision selects a usable backup, or suggests one from another history', () => {
  const trace = { term: 2, index: 30, compacted: 8, below: 0, keys: '', tail: '' };
  const made = (name: string, revision: number, more: Partial<Manifest> = {}): Manifest =>
    ({ ...base, name, revision, line: undefined, ...more }) as Manifest;
  const [corrupt, later, lost] = [
    made('corrupt', 12, { corrupt: true }),
    made('later', 15, { trace }),
    made('lost', 12, { history: 'lost' }),
  ];
  const found = (...entries: Manifest[]): (string | undefined)[] => {
    const [{ base: one }, ...others] = planRestore(new RestoreGraph(entries, []), { revision: 12, clusterId: '' }, 'x');
    return [one.name, others.find((plan) => plan.base.history !== one.history)?.base.name];
  };
  expect(found(later, corrupt)).toEqual(['later', undefined]);
  expect(found(corrupt)).toEqual(['corrupt', undefined]);
  expect(found(later, corrupt, lost)).toEqual(['later', 'lost']);
  expect(() => found(corrupt, made('another', 15, { trace, clusterId: 'another' }))).toThrow(
    withReason('ambiguousCluster', 2, 12, '--cluster-id=another '),
  );
  // The error suggests only the cluster whose backups reach the revision.
  const oneIsBehind = (): unknown => found(later, made('behind', 5, { clusterId: 'another' }));
  expect(oneIsBehind).toThrow(withReason('ambiguousCluster', 2, 12, '--cluster-id=', '(later '));
  expect(oneIsBehind).not.toThrow('--cluster-id=another');
});

it('an earlier backup that reaches the same revision is found as fallback for a corrupt one', async () => {
  const listed = async (revision: number, since?: string): Promise<Manifest> => {
    const stem = newBackupId(start + revision * minute);
    const [name, ids] = [backupDataFileName(stem), { clusterId: 'c', memberId: 'm', host: 'h', version: 'v' }];
    const entry = {
      name,
      time: new Date(start).toISOString(),
      ...ids,
      revision,
      bytes: 1,
      sha256: name,
      line,
      ...(since !== undefined && { since }),
    };
    await storage.write(name, Buffer.from('x'));
    await storage.write(manifestFileName(stem), encodeManifest(entry));
    return { format: 1, ...entry, timeMs: start };
  };
  const otherWay = async (failed: Manifest, revision: number, damaged = failed.name): Promise<Manifest | undefined> => {
    const files = await storage.list();
    const { entries } = await readBackupCatalog(storage, files);
    const graph = new RestoreGraph(
      entries.toSorted((a, b) => b.revision - a.revision),
      files,
    );
    return findFallbackBase(graph, failed, revision, (e) => e.name !== damaged && e.since !== damaged);
  };
  await piece(11, 1, 2, 3);
  await piece(20, 4);
  const [first, second, third] = [await listed(10), await listed(12), await listed(19)];
  expect((await otherWay(second, 13))?.name).toBe(first.name);
  expect(await otherWay(first, 10)).toBeUndefined();
  expect(await otherWay(third, 20)).toBeUndefined();
  // A backup that depends on the corrupt full backup cannot be the fallback.
  const last = await listed(13, second.name);
  expect((await otherWay(last, 13))?.name).toBe(second.name);
  expect((await otherWay(last, 13, second.name))?.name).toBe(first.name);
});

it('restore reads change segments when TMPDIR does not exist', async () => {
  await piece(11, 1, 2);
  vi.stubEnv('TMPDIR', join(there.dir, 'missing'));
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await at({})).toBe(12);
});

it('SegmentScratchFile keeps segments readable when they exceed the memory limit', () => {
  const files = new SegmentScratchFile(disk);
  const parts = [20 << 20, 20 << 20, 5].map((bytes, i) => Buffer.alloc(bytes, i + 1));
  const added = parts.map((part) => ({ part, file: files.add(part, 'segment') }));
  for (const { part, file } of added) expect(readWholeDiskFile(file).equals(part)).toBe(true);
  files.close();
});

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'restore by time selects the right revision or refuses when the clock jumps: seed %i',
  async (seed) => {
    const next = random(seed);
    const pick = (below: number): number => Math.floor(next() * below);
    const [from, count] = [5 + pick(8), seed <= 4 ? 1 : 2 + pick(4)];
    const offset = (seed % 2 === 0 ? 1 : -1) * (8 + pick(10 ** pick(6)));
    const isWrong = (i: number): boolean => i >= from && i < from + count;
    for (let i = 1; i < 24; i += 3) await piece(10 + i, ...[i, i + 1, i + 2].map((n) => (isWrong(n) ? n + offset : n)));
    for (let i = 1; i <= 24; i++) {
      const mayRefuse = count > 1 || isWrong(i) || isWrong(i + 1);
      const selected = await at(i + 0.5).catch(({ reason }: { reason: string }) => reason);
      expect(mayRefuse ? [10 + i, 'revisionTimeAmbiguous'] : [10 + i]).toContain(selected);
    }
  },
);

it('restore ignores a backup from a slow clock that contains changes after the target time', async () => {
  for (const { minutes, ...fields } of [
    { minutes: 0, revision: 10, line },
    { minutes: 30, revision: 13 },
  ]) {
    const id = newBackupId(start + minutes * minute);
    const [name, time] = [backupDataFileName(id), new Date(start + minutes * minute).toISOString()];
    const ids = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v' };
    await storage.write(name, Buffer.from('x'));
    await storage.write(
      manifestFileName(id),
      encodeManifest({ name, time, bytes: 1, sha256: name, ...ids, ...fields }),
    );
  }
  for (const i of [1, 2, 3]) await piece(10 + i, 60 + i);
  const log = vi.fn();
  const context = { storage, tool: createOfflineToolContext(0), reporter: { log }, quiet: vi.fn() };
  const target = { atMs: start + 61.5 * minute, clusterId: '' };
  const point = await openRestorePoint({ target, backupName: '', keys }, context as unknown as StorageContext);
  point.close();
  expect(point.changes.revision).toBe(11);
  expect(log).toHaveBeenCalledWith(expect.stringContaining('the clock of h was wrong'));
});

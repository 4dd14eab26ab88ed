// Tests writing change segments and merging them into larger ones. A killed writer must leave no gap in the chain.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { BackupError } from '../../../../src/backup/backup-error.ts';
import { backupDataFileName, manifestFileName, encodeManifest, newBackupId } from '../../../../src/backup/catalog.ts';
import {
  groupSegmentsByChain,
  contiguousSegmentsAfter,
  readChainStates,
  readStoredUntilMs,
} from '../../../../src/backup/continuous/chain.ts';
import { SegmentWriter } from '../../../../src/backup/continuous/segment-writer.ts';
import { readWholeStorageFile } from '../../../../src/backup/restore/replayed-store.ts';
import {
  decryptSegment,
  parseSegmentFile,
  parseSegmentName,
  decompressSegmentRecords,
} from '../../../../src/backup/continuous/segment.ts';
import { decodeSegmentRecords, SegmentRecordType } from '../../../../src/backup/continuous/segment-records.ts';
import { SegmentScratchFile } from '../../../../src/backup/restore/scratch-file.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import { DecryptionKeyRing } from '../../../../src/backup/crypto/key-ring.ts';
import { createOfflineToolContext } from '../../../../src/commands/util/offline.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';
import { random } from '../../../support/random.ts';
import { withReason } from '../../../support/error-reason.ts';

const line = '0a1b2c3d';
const pieceMs = 4000;
beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

const rowsOf = (main: number): { tombstone: boolean; value: Uint8Array }[] => [
  {
    tombstone: false,
    value: KeyValue.encode({ key: Buffer.from('k'), value: Buffer.from(String(main)), modRevision: main }),
  },
];

/** Reads the revisions after 10 as a restore would, and checks the value of each. */
async function restorable(storage: MemoryStorage): Promise<number> {
  const keys = await DecryptionKeyRing.of({
    key: undefined,
    identities: [],
    passphrase: undefined,
    allowUnencrypted: false,
  });
  const scratch = new SegmentScratchFile(createOfflineToolContext(0).disk);
  let last = 10;
  for (const { name } of contiguousSegmentsAfter(groupSegmentsByChain(await storage.list()).get(line) ?? [], last))
    for (const record of decodeSegmentRecords(
      decompressSegmentRecords(
        await decryptSegment(parseSegmentFile(await readWholeStorageFile(storage, name), name), name, keys, scratch),
      ),
      name,
    )) {
      if (record.type !== SegmentRecordType.revision || record.main <= last) continue;
      if (
        record.main !== last + 1 ||
        !Buffer.from(record.rows[0]?.value ?? []).equals(rowsOf(record.main)[0]?.value ?? Buffer.alloc(0))
      )
        throw new Error(`revision ${last + 1} is not in ${name}`);
      last = record.main;
    }
  scratch.close();
  return last;
}

it('SegmentWriter loses no written revision when it is killed repeatedly', { timeout: 60_000 }, async () => {
  const next = random(3);
  const storage = new MemoryStorage('place', () => 0);
  let fewest = Infinity;
  for (let life = 0, written = 10; life < 3; life++) {
    const state = (await readChainStates(storage, await storage.list())).get(line);
    const tail = new ChainTailChecksums(state?.revision ?? 10, state?.tail);
    expect(tail.last).toBeGreaterThanOrEqual(written);
    let isDead = false;
    let left = life === 0 ? Infinity : 190 + Math.floor(next() * 220);
    let goOn = (): void => undefined;
    const change = <T>(make: () => Promise<T>): Promise<T> => {
      isDead ||= left-- <= 0;
      if (!isDead) return make();
      goOn();
      return new Promise(() => undefined);
    };
    const mortal = Object.assign(Object.create(storage) as MemoryStorage, {
      write: async (name: string, bytes: Uint8Array) => {
        await change(() => storage.write(name, bytes));
        if ((parseSegmentName(name)?.to ?? 0) >= tail.last) goOn();
      },
      remove: (name: string) => change(() => storage.remove(name)),
    });
    const writer = writerOf(mortal, tail);
    for (let pieces = 0; pieces < 205 && !isDead; pieces++) {
      const main = tail.last + 1;
      tail.add(rowsOf(main));
      writer.add(main, rowsOf(main));
      const isWritten = new Promise<void>((resolve) => (goOn = resolve));
      vi.advanceTimersByTime(pieceMs);
      await isWritten;
      if (!isDead) written = main;
    }
    fewest = Math.min(fewest, storage.files.size);
    expect(await restorable(storage)).toBeGreaterThanOrEqual(written);
  }
  expect(fewest).toBeLessThan(100);
});

function fail(error: unknown): void {
  throw error;
}

const refusedRemovals: string[] = [];

const writerOf = (
  storage: MemoryStorage,
  tail: ChainTailChecksums,
  bases: readonly string[] = [],
  failed = fail,
  stored?: (revision: number) => void,
): SegmentWriter =>
  new SegmentWriter({
    lag: { coveredMs: 5000 },
    storage,
    seal: undefined,
    chainId: line,
    clusterId: 'c',
    tail,
    clock: new RealClock(),
    facts: { nonRevisionEntries: 0, authRevision: undefined, compaction: undefined },
    bases,
    beside: async () => [],
    failed,
    onRemoveFailed: (why) => refusedRemovals.push(why),
    ...(stored && { recovered: stored }),
  });

it('SegmentWriter promptly stores changes that were made while no backup was running', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  const writer = writerOf(storage, tail);
  writer.addLate(0, 11);
  tail.add(rowsOf(11));
  writer.add(11, rowsOf(11));
  vi.advanceTimersByTime(pieceMs / 4);
  vi.useRealTimers();
  await vi.waitFor(() => expect([...storage.files.keys()]).toEqual([expect.stringMatching(/11-11\.changes$/)]), 10_000);
});

it('SegmentWriter batches changes into few files while the storage is unresponsive', async () => {
  const storage = new MemoryStorage('place', () => 0);
  let answer = (): void => undefined;
  const back = new Promise<void>((resolve) => (answer = resolve));
  const slow = Object.assign(Object.create(storage) as MemoryStorage, {
    write: async (name: string, bytes: Uint8Array) => {
      await back;
      return storage.write(name, bytes);
    },
  });
  const tail = new ChainTailChecksums(10);
  const writer = writerOf(slow, tail);
  for (let main = 11; main <= 510; main++) {
    tail.add(rowsOf(main));
    writer.add(main, rowsOf(main));
    vi.advanceTimersByTime(pieceMs);
  }
  vi.useRealTimers();
  answer();
  await vi.waitFor(async () => expect(await restorable(storage)).toBe(510), 10_000);
  expect(storage.files.size).toBe(2);
});

it('SegmentWriter writes nothing while its directory is replaced by an empty one', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  let refused: (error: unknown) => void = () => undefined;
  const refusal = new Promise<unknown>((resolve) => (refused = resolve));
  const writer = writerOf(storage, tail, [], (error) => refused(error));
  await writer.cover(0);
  const disk = new Map(storage.files);
  storage.files.clear();
  tail.add(rowsOf(11));
  writer.add(11, rowsOf(11));
  vi.advanceTimersByTime(pieceMs);
  expect(await refusal).toEqual(withReason('storageReplaced'));
  expect(storage.files.size).toBe(0);
  for (const [name, file] of disk) storage.files.set(name, file);
  await vi.advanceTimersByTimeAsync(pieceMs);
  await writer.end(new AbortController().signal);
  expect(await restorable(storage)).toBe(11);
});

it('SegmentWriter stores pending changes within 5 s after a long storage outage', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  let refused: () => void = () => undefined;
  const refusal = new Promise<void>((resolve) => (refused = resolve));
  const stored: number[] = [];
  const writer = writerOf(
    storage,
    tail,
    [],
    () => refused(),
    (revision) => stored.push(revision),
  );
  await writer.cover(0);
  const write = storage.write.bind(storage);
  storage.write = () => Promise.reject(new BackupError('the bucket does not answer'));
  tail.add(rowsOf(11));
  writer.add(11, rowsOf(11));
  vi.advanceTimersByTime(pieceMs);
  await refusal;
  await vi.advanceTimersByTimeAsync(610_000);
  storage.write = write;
  await vi.advanceTimersByTimeAsync(5000);
  expect(await restorable(storage)).toBe(11);
  expect(stored).toEqual([11]);
  await writer.end(new AbortController().signal);
});

it('SegmentWriter.end reports changes that could not be stored', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  const writer = writerOf(storage, tail, [], () => undefined);
  storage.write = () =>
    Promise.reject(Object.assign(new Error('full'), { code: 'ENOSPC', syscall: 'write', path: 'x.changes' }));
  tail.add(rowsOf(11));
  writer.add(11, rowsOf(11));
  const why = withReason('changesNotWritten', 10, 'write x.changes: no space left on device');
  await expect(writer.end(AbortSignal.abort())).rejects.toThrow(why);
});

it('SegmentWriter writes nothing to an outdated copy of the storage, which would leave a gap', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  let refused: (error: unknown) => void = () => undefined;
  const refusal = new Promise<unknown>((resolve) => (refused = resolve));
  const writer = writerOf(storage, tail, [], (error) => refused(error));
  const add = async (main: number): Promise<void> => {
    tail.add(rowsOf(main));
    writer.add(main, rowsOf(main));
    await vi.advanceTimersByTimeAsync(pieceMs);
  };
  const isStored = (main: number): Promise<void> =>
    vi.waitFor(async () => expect(await restorable(storage)).toBe(main), 10_000);
  await writer.cover(0);
  await add(11);
  await isStored(11);
  const copy = new Map(storage.files);
  await add(12);
  await isStored(12);
  const disk = new Map(storage.files);
  storage.files.clear();
  for (const [name, file] of copy) storage.files.set(name, file);
  await add(13);
  expect(await refusal).toEqual(withReason('storageReplaced'));
  expect([...storage.files.keys()]).toEqual([...copy.keys()]);
  for (const [name, file] of disk) storage.files.set(name, file);
  await vi.advanceTimersByTimeAsync(pieceMs);
  await writer.end(new AbortController().signal);
  expect(await restorable(storage)).toBe(13);
});

it('SegmentWriter continues when its last segment was pruned because a backup contains it', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  const writer = writerOf(storage, tail);
  const add = async (main: number): Promise<void> => {
    tail.add(rowsOf(main));
    writer.add(main, rowsOf(main));
    await vi.advanceTimersByTimeAsync(pieceMs);
  };
  const piece = (): string | undefined => [...storage.files.keys()].find((name) => name.endsWith('.changes'));
  await add(11);
  await vi.waitFor(() => expect(piece()).toContain('11-11'), 10_000);
  await storage.remove(piece() ?? '');
  const stem = newBackupId(1000);
  const ids = { clusterId: 'c', memberId: 'm', host: 'h', version: 'v', sha256: 's' };
  storage.put(backupDataFileName(stem), Buffer.from('x'));
  storage.put(
    manifestFileName(stem),
    encodeManifest({
      ...ids,
      name: backupDataFileName(stem),
      time: new Date(1000).toISOString(),
      revision: 11,
      bytes: 1,
      line,
    }),
  );
  // While the cluster is idle, the writer must not list the whole backup location every few seconds.
  const list = storage.list.bind(storage);
  let lists = 0;
  storage.list = () => (lists++, list());
  for (let i = 0; i < 3; i++) await writer.checkStorage();
  expect(lists).toBe(1);
  await add(12);
  await vi.waitFor(() => expect(piece()).toContain('12-12'), 10_000);
  await writer.end(new AbortController().signal);
});

it('SegmentWriter never records a covered time earlier than its last change', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  const writer = writerOf(storage, tail);
  const beganMs = Date.now();
  tail.add(rowsOf(11));
  writer.add(11, rowsOf(11));
  await writer.end(new AbortController().signal);
  await writer.cover(beganMs - 60_000);
  expect((await readChainStates(storage, await storage.list())).get(line)?.timeMs).toBeGreaterThanOrEqual(beganMs);
});

it('SegmentWriter merges the base backups of all writers into the chain state', async () => {
  const storage = new MemoryStorage('place', () => 0);
  for (const bases of [['a'], ['a', 'c'], ['a', 'b']])
    await writerOf(storage, new ChainTailChecksums(10), bases).cover(0);
  expect((await readChainStates(storage, await storage.list())).get(line)?.bases).toEqual(['a', 'b', 'c']);
});

it('SegmentWriter stores new changes during a slow merge of earlier segments', { timeout: 60_000 }, async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  let written = (): void => undefined;
  let merge = (): void => undefined;
  const isMerged = new Promise<void>((resolve) => (merge = resolve));
  const slow = Object.assign(Object.create(storage) as MemoryStorage, {
    write: async (name: string, bytes: Uint8Array) => {
      const { from = 0, to = 0 } = parseSegmentName(name) ?? {};
      if (from < to) return isMerged.then(() => storage.write(name, bytes));
      await storage.write(name, bytes);
      written();
    },
    remove: (name: string) => storage.remove(name),
  });
  const writer = writerOf(slow, tail);
  for (let pieces = 0; pieces < 203; pieces++) {
    const main = tail.last + 1;
    tail.add(rowsOf(main));
    writer.add(main, rowsOf(main));
    const isWritten = new Promise<void>((resolve) => (written = resolve));
    vi.advanceTimersByTime(pieceMs);
    await isWritten;
  }
  expect([storage.files.size, await restorable(storage)]).toEqual([203, 213]);
  merge();
  await writer.end(new AbortController().signal);
  expect([storage.files.size, await restorable(storage)]).toEqual([4, 213]);
});

it(
  'SegmentWriter keeps merging after a transient failure, or when deletion is denied',
  { timeout: 60_000 },
  async () => {
    const filesAfter = async (
      count: number,
      fails: (what: 'write' | 'remove', merges: number) => boolean,
    ): Promise<number> => {
      const storage = new MemoryStorage('place', () => 0);
      const tail = new ChainTailChecksums(10);
      let merges = 0;
      let goOn = (): void => undefined;
      const failing = Object.assign(Object.create(storage) as MemoryStorage, {
        write: async (name: string, bytes: Uint8Array) => {
          const { from = 0, to = 0 } = parseSegmentName(name) ?? {};
          if (from < to && fails('write', ++merges)) throw Object.assign(new Error('full'), { code: 'ENOSPC' });
          await storage.write(name, bytes);
          if (to >= tail.last) goOn();
        },
        remove: async (name: string) => {
          if (fails('remove', merges)) throw Object.assign(new Error('denied'), { code: 'EACCES' });
          await storage.remove(name);
        },
      });
      const writer = writerOf(failing, tail);
      for (let pieces = 0; pieces < count; pieces++) {
        const main = tail.last + 1;
        tail.add(rowsOf(main));
        writer.add(main, rowsOf(main));
        const isWritten = new Promise<void>((resolve) => (goOn = resolve));
        vi.advanceTimersByTime(pieceMs);
        await isWritten;
      }
      await writer.end(new AbortController().signal);
      expect(await restorable(storage)).toBe(10 + count);
      return storage.files.size;
    };
    expect(await filesAfter(400, (what, merges) => merges === 1 && what === 'write')).toBe(201);
    expect(await filesAfter(400, (what, merges) => merges === 1 && what === 'remove')).toBe(202);
    refusedRemovals.length = 0;
    expect(await filesAfter(800, (what) => what === 'remove')).toBe(804);
    expect(refusedRemovals).toHaveLength(1);
  },
);

it('late changes do not count as stored up to their arrival, even if the chain state is ahead of them', async () => {
  const storage = new MemoryStorage('place', () => 0);
  const tail = new ChainTailChecksums(10);
  const writer = writerOf(storage, tail);
  const beganMs = Date.now();
  writer.addLate(1000, 12);
  writer.addLate(1000, 11);
  for (const main of [11, 12, 13]) {
    tail.add(rowsOf(main));
    writer.add(main, rowsOf(main));
    await writer.end(new AbortController().signal);
  }
  const files = await storage.list();
  const state = (await readChainStates(storage, files)).get(line);
  const readUntil = (revision: number): Promise<number> =>
    readStoredUntilMs(storage, files, { base: { line, revision: 10, timeMs: 500 } as never, revision }, state as never);
  expect(await readUntil(10)).toBe(500);
  expect(await readUntil(12)).toBe(5000);
  expect(await readUntil(13)).toBeGreaterThanOrEqual(beganMs);
});

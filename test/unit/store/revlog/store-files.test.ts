// Tests that a copy of a running store's files opens as the store at a single commit.
import { describe, expect, it } from 'vitest';
import type { Disk } from '../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type OpenedStoreFile, StoreClosedError, type StoreFiles } from '../../../../src/store/backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { applyWindowsRules } from '../../../support/windows-disk.ts';
import { compare, randomOp, applyOp, kvBytes, Model, type Op, open, settle, runTurns } from './harness.ts';

function readAll(opened: OpenedStoreFile): Uint8Array {
  if (opened instanceof Uint8Array) return opened;
  const content = Buffer.alloc(opened.bytes);
  expect(opened.file.read(content, 0)).toBe(opened.bytes);
  opened.file.close();
  return content;
}

/** Copies the next file. Returns false if all files are already copied. */
function copyNext(disk: Disk, files: StoreFiles, dir: string): boolean {
  const next = files.files.find((f) => disk.stat(`${dir}/${f.name}`) === undefined);
  if (next === undefined) return false;
  const copy = disk.open(`${dir}/${next.name}`, { write: true, create: true });
  copy.write(readAll(next.open()), 0);
  copy.close();
  return true;
}

async function run(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  const model = new Model();
  const history: Op[] = [];
  const copies: { readonly files: StoreFiles; readonly dir: string; readonly index: number }[] = [];
  let begun = 0;
  let compared = 0;
  const options = { keys: 100, valueBytes: 300 };
  for (let step = 0; step < 3000 || copies.length < begun || compared < begun; step++) {
    const dice = random.u32() % 1000;
    if (dice < 900) {
      const op = randomOp(random, model, options);
      model.apply(op);
      history.push(op);
      applyOp(backend, op, model.index);
    } else if (dice < 950) await runTurns(clock, random.u32() % 40);
    else if (dice < 955) await settle(clock, backend.defragment());
    else if (dice < 965 && begun < 8) {
      const dir = `/copy-${++begun}`;
      disk.mkdir(dir, 0o700);
      let index = 0;
      void backend.files((at, term) => ([index] = [at, term])).then((files) => copies.push({ files, dir, index }));
    } else
      for (const copy of copies) {
        if (copyNext(disk, copy.files, copy.dir) || disk.stat(`${copy.dir}/compared`) !== undefined) continue;
        copy.files.release();
        disk.mkdir(`${copy.dir}/compared`, 0o700);
        compared++;
        const then = new Model();
        for (const op of history.slice(0, copy.index)) then.apply(op);
        expect([copy.files.consistentIndex, copy.files.consistentTerm]).toEqual([copy.index, 1]);
        const opened = open(disk, clock, { dir: copy.dir });
        compare(opened, then, random);
        opened.abandon();
      }
  }
  expect(compared).toBeGreaterThan(3);
  compare(backend, model, random);
  await settle(clock, backend.close());
  // No segment that was pinned for a copy is left behind.
  const again = open(disk, clock);
  expect(disk.list('/data/snap/db').filter((name) => name.endsWith('.seg'))).toHaveLength(again.stats.segments);
  again.abandon();
}

for (let seed = 1; seed <= 6; seed++)
  it(`LogBackend.files gives a consistent copy during writes and rewrites (seed ${seed})`, () => run(seed));

it('LogBackend.files and its file handles fail once the store is closed', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  backend.setConsistentIndex(1, 1);
  const files = await settle(
    clock,
    backend.files(() => undefined),
  );
  const asked = backend.files(() => undefined);
  asked.catch(() => undefined);
  backend.abandon();
  expect(() => files.files[0]?.open()).toThrow(StoreClosedError);
  files.release();
  files.release();
  await expect(asked).rejects.toThrow(StoreClosedError);
  await expect(backend.files(() => undefined)).rejects.toThrow(StoreClosedError);
});

it('LogBackend.files rejects on a closed store even when an index checkpoint is due', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { checkpointBytes: 2 ** 30 });
  const kv = kvBytes(Buffer.from('key'), 2, Buffer.alloc(3 * 1024 * 1024), 0n);
  backend.append({ main: 2, sub: 0, tombstone: false, key: Buffer.from('key'), kv, lease: 0n });
  backend.setConsistentIndex(1, 1);
  await settle(clock, new Promise<void>((done) => backend.commit(done)));
  backend.abandon();
  const asked = backend.files(() => undefined);
  await expect(settle(clock, asked)).rejects.toThrow(StoreClosedError);
});

describe('LogBackend.files on Windows', () => {
  /** Creates a store with an index checkpoint. The returned `list` function triggers another checkpoint. */
  async function setUp() {
    const clock = new FakeClock();
    const disk = new MemoryDisk(clock);
    applyWindowsRules(disk);
    disk.mkdir('/data/snap', 0o700);
    const backend = open(disk, clock);
    const key = Buffer.from('key');
    backend.append({ main: 2, sub: 0, tombstone: false, key, kv: kvBytes(key, 2, key, 0n), lease: 0n });
    backend.setConsistentIndex(1, 1);
    const list = () => settle(clock, backend.oldRows(3));
    const pin = () => backend.files(() => undefined);
    (await list())?.release();
    const files = await settle(clock, pin());
    expect(files.files[0]?.name).toBe('index.ckpt');
    return { clock, disk, backend, files, list, pin };
  }

  it('allows an index checkpoint while the files are being sent', async () => {
    const { list } = await setUp();
    expect(await list()).toBeDefined();
  });

  it('allows replacing the store while its files are being sent and its rows listed', async () => {
    const { clock, disk, backend, files, list, pin } = await setUp();
    const rows = await list();
    files.files.at(-1)?.open();
    const askedBefore = pin().catch((error: unknown) => error);
    await settle(clock, backend.retire());
    expect(await askedBefore).toBeInstanceOf(StoreClosedError);
    await expect(settle(clock, pin())).rejects.toThrow(StoreClosedError);
    expect(await list()).toBeUndefined();
    backend.abandon();
    disk.rename('/data/snap/db', '/data/snap/former');
    expect(await rows?.next(() => undefined)).toBe('expired');
    for (const file of files.files.slice(1)) expect(() => file.open()).toThrow(StoreClosedError);
  });
});

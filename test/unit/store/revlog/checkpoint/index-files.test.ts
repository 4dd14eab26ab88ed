// Tests that the store rebuilds a corrupt or unreadable index when it opens.
import { describe, expect, it } from 'vitest';
import { StoreCorruptError } from '../../../../../src/store/backend.ts';
import type { IndexRebuildNeededError } from '../../../../../src/store/index/page-format.ts';
import type { LogBackend } from '../../../../../src/store/revlog/log-backend.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, settle } from '../harness.ts';

const dir = '/data/snap/db';
const key = (i: number): Buffer => Buffer.from(`key/${String(i).padStart(6, '0')}`);

function put(backend: LogBackend, i: number, main: number): void {
  backend.append({
    main,
    sub: 0,
    tombstone: false,
    key: key(i),
    kv: kvBytes(key(i), main, Buffer.from('v'), 0n),
    lease: 0n,
  });
}

/** Creates a store with `keys` keys, and reopens it with a cache that holds few of its index pages. */
async function opened(
  keys: number,
  cacheBytes = 64 * 4096,
): Promise<{ clock: FakeClock; disk: FaultyDisk; backend: LogBackend; lost: IndexRebuildNeededError[] }> {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const sizes = { segmentBytes: 1 << 20, checkpointBytes: 1 << 20, verify: false };
  const first = open(disk, clock, sizes);
  for (let i = 0; i < keys; i++) {
    put(first, i, i + 2);
    if (i % 1000 === 999) {
      first.setConsistentIndex(i, 1);
      while (clock.step(0));
    }
  }
  first.setConsistentIndex(keys, 1);
  await settle(clock, first.close());
  clock.clear();
  const lost: IndexRebuildNeededError[] = [];
  const backend = open(disk, clock, { ...sizes, cacheBytes, onIndexLost: (e) => lost.push(e) });
  return { clock, disk, backend, lost };
}

function breakIndex(disk: FaultyDisk): void {
  const now = disk.list(dir).filter((n) => n.endsWith('.pages'));
  disk.fault = (op, path) => (op === 'read' && now.some((n) => path.endsWith(n)) ? 'EIO' : undefined);
}

function found(backend: LogBackend, keys: number): number {
  let n = 0;
  for (let i = 0; i < keys; i++) if (backend.latest(key(i))?.main === i + 2) n++;
  return n;
}

describe('an unreadable index file', () => {
  it('does not affect a small store whose index is in memory', async () => {
    const keys = 3000;
    const { clock, disk, backend, lost } = await opened(keys, 1 << 22);
    breakIndex(disk);
    await settle(clock, backend.releaseMemory());
    expect(found(backend, keys)).toBe(keys);
    expect(lost).toEqual([]);
    await settle(clock, backend.close());
  });

  it('is rebuilt when a small store opens', async () => {
    const keys = 3000;
    const { clock, disk, backend } = await opened(keys);
    await settle(clock, backend.close());
    clock.clear();
    for (const name of disk.list(dir).filter((n) => n.endsWith('.pages'))) {
      const file = disk.open(`${dir}/${name}`, { write: true });
      file.write(Buffer.from('?'), 5 * 4096 + 100);
      file.close();
    }
    const again = open(disk, clock, { verify: true });
    expect(found(again, keys)).toBe(keys);
    await settle(clock, again.close());
  });

  it('is fatal for a large store, and is rebuilt at the next start', async () => {
    const keys = 25_000;
    const { clock, disk, backend, lost } = await opened(keys);
    breakIndex(disk);
    expect(() => found(backend, keys)).toThrow(expect.objectContaining({ code: 'index-lost' }));
    expect(lost).toHaveLength(1);
    expect(lost[0]?.code).toBe('index-lost');
    backend.abandon();
    clock.clear();
    const again = open(disk, clock, { verify: true });
    expect(found(again, keys)).toBe(keys);
    await settle(clock, again.close());
  });

  it('stops commits when a write hits it, so that no partial raft entry is committed', async () => {
    const keys = 25_000;
    const { clock, disk, backend, lost } = await opened(keys);
    breakIndex(disk);
    let main = keys + 1;
    const write = (): void => {
      // Each entry first writes a new key, then an existing key whose index page must be read from disk.
      for (let i = 0; i < keys; i += 50) {
        main++;
        for (const [sub, name] of [Buffer.from(`new/${i}`), key(i)].entries())
          backend.append({
            main,
            sub,
            tombstone: false,
            key: name,
            kv: kvBytes(name, main, Buffer.from('v'), 0n),
            lease: 0n,
          });
        backend.setConsistentIndex(main, 1);
      }
    };
    expect(write).toThrow(expect.objectContaining({ code: 'index-lost' }));
    expect(lost).toHaveLength(1);
    for (let i = 0; i < 50; i++) clock.step();
    const closed = backend.close();
    await settle(clock, closed);
    clock.clear();
    const again = open(disk, clock, { verify: true });
    expect(again.lastMain, 'all of an entry, or nothing').toBe(
      again.consistentIndex === keys ? keys + 1 : again.consistentIndex,
    );
    expect(again.consistentIndex).toBeLessThan(main);
    await settle(clock, again.close());
  });

  it('does not prevent a corrupt log from being rejected at every start', async () => {
    const { clock, disk, backend } = await opened(500);
    await settle(clock, backend.close());
    clock.clear();
    const log = disk
      .list(dir)
      .filter((n) => n.endsWith('.seg'))
      .at(-1)!;
    const file = disk.open(`${dir}/${log}`, { write: true });
    file.write(Buffer.from('?'), Math.floor(file.size() / 2));
    file.close();
    for (const name of disk.list(dir)) if (name.endsWith('.pages')) disk.unlink(`${dir}/${name}`);
    for (let start = 0; start < 3; start++) expect(() => open(disk, clock)).toThrow(StoreCorruptError);
  });
});

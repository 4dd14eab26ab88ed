// Tests that a raft entry that is applied over several turns is atomic for commits, views and crashes.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle } from './harness.ts';

function put(backend: LogBackend, name: string, main: number, sub = 0): void {
  const key = Buffer.from(name);
  backend.append({ main, sub, tombstone: false, key, kv: kvBytes(key, main, Buffer.from('v'), 0n), lease: 0n });
}

/** Returns the revisions of the rows in a new view of the backend. */
function rows(backend: LogBackend): string[] {
  const view = backend.view();
  const scan = view.rows();
  const out: string[] = [];
  for (let row = scan.next(); row !== undefined; row = scan.next()) out.push(`${row.main}.${row.sub}`);
  expect(view.rowCount).toBe(out.length);
  scan.close();
  view.release();
  return out;
}

function started(): { clock: FakeClock; disk: MemoryDisk; backend: LogBackend } {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  put(backend, 'a', 2);
  backend.setConsistentIndex(5, 1);
  return { clock, disk, backend };
}

it('LogBackend defers a commit until a partially applied raft entry is complete', async () => {
  const { clock, disk, backend } = started();
  put(backend, 'b', 3, 0);
  backend.openEntry();
  let durable = -1;
  const committed = new Promise<void>((resolve) => {
    backend.commit(() => {
      durable = backend.durableIndex;
      resolve();
    });
  });
  for (let i = 0; i < 50; i++) clock.step();
  expect(durable).toBe(-1);
  expect(rows(backend)).toEqual(['2.0']);
  put(backend, 'c', 3, 1);
  backend.openEntry();
  expect(rows(backend)).toEqual(['2.0']);
  put(backend, 'd', 3, 2);
  backend.setConsistentIndex(6, 1);
  expect(rows(backend)).toEqual(['2.0', '3.0', '3.1', '3.2']);
  await settle(clock, committed);
  expect(durable).toBe(6);
  backend.abandon();
  const again = open(disk, clock);
  expect(again.consistentIndex).toBe(6);
  expect(rows(again)).toEqual(['2.0', '3.0', '3.1', '3.2']);
  // The first entry after a restart is also invisible while it is partially applied.
  put(again, 'e', 4);
  again.openEntry();
  expect(rows(again)).toHaveLength(4);
  again.abandon();
});

it('LogBackend discards a partially applied raft entry when it is closed', async () => {
  const { clock, disk, backend } = started();
  await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  // Add so many rows that some are written to disk before the commit.
  for (let sub = 0; sub < 20_000; sub++) put(backend, `key ${sub}`, 3, sub);
  backend.openEntry();
  await settle(clock, backend.close());
  const again = open(disk, clock);
  expect(again.consistentIndex).toBe(5);
  expect(rows(again)).toEqual(['2.0']);
  again.abandon();
});

it('LogBackend.leaseKeys paginates by limit and start key', () => {
  const { backend } = started();
  for (const [sub, name] of ['k1', 'k3', 'k5', 'k'].entries()) {
    const key = Buffer.from(name);
    backend.append({ main: 3, sub, tombstone: false, key, kv: kvBytes(key, 3, Buffer.from('v'), 7n), lease: 7n });
  }
  const keys = (max?: number, from?: string): string =>
    backend.leaseKeys(7n, max, from === undefined ? undefined : Buffer.from(from)).join();
  expect(keys()).toBe('k,k1,k3,k5');
  expect([keys(2), keys(2, 'k1'), keys(1, 'k2'), keys(5, 'k6'), keys(1, 'k\0')]).toEqual([
    'k,k1',
    'k1,k3',
    'k3',
    '',
    'k1',
  ]);
  expect(backend.leaseKeys(6n)).toEqual([]);
  backend.abandon();
});

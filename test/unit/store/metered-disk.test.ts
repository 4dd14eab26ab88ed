import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { MeteredDisk } from '../../../src/store/metered-disk.ts';
import { FakeClock } from '../../support/fake-clock.ts';

it('MeteredDisk reports the duration only of jobs that include a sync', async () => {
  const clock = new FakeClock();
  const times: number[] = [];
  // Each job of this disk takes 7 ms.
  const slow = { mono: () => clock.mono(), defer: (fn: () => void) => void clock.after(7, fn) };
  const disk = new MeteredDisk(new MemoryDisk(slow), clock, (ms) => times.push(ms));
  const file = disk.open('/file', { write: true, create: true });
  const thread = disk.thread('commits');
  const order: string[] = [];
  thread.submit([{ kind: 'write', file, bytes: Buffer.from('a'), position: 0 }], () => order.push('written'));
  await clock.run();
  expect(times).toEqual([]);
  thread.submit(
    [
      { kind: 'write', file, bytes: Buffer.from('b'), position: 1 },
      { kind: 'sync', file },
    ],
    (error) => {
      expect(error).toBeUndefined();
      order.push(`synced after ${times.join()}`);
    },
  );
  expect(thread.pending).toBe(1);
  await clock.run();
  expect(order).toEqual(['written', 'synced after 7']);
  expect(thread.pending).toBe(0);
  thread.close();
});

it('MeteredDisk delegates file operations to the wrapped disk', () => {
  const inner = new MemoryDisk({ defer: (fn) => fn() });
  const disk = new MeteredDisk(inner, { mono: () => 0 }, () => undefined);
  disk.mkdir('/dir/below', 0o700);
  disk.open('/dir/a', { write: true, create: true }).write(Buffer.from('abc'), 0);
  disk.rename('/dir/a', '/dir/b');
  disk.syncDir('/dir');
  expect(inner.list('/dir')).toEqual(['b', 'below']);
  expect([disk.list('/dir'), disk.stat('/dir/b')?.bytes, disk.freeBytes('/dir')]).toEqual([
    ['b', 'below'],
    3,
    inner.freeBytes(),
  ]);
  const lock = disk.lock('/dir/lock');
  expect([lock === undefined, disk.lock('/dir/lock')]).toEqual([false, undefined]);
  lock?.release();
  disk.unlink('/dir/b');
  disk.removeTree('/dir/below');
  expect(inner.list('/dir')).toEqual(['lock']);
});

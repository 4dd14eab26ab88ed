// Tests which segments a store rewrites in the background when they hold mostly records other than rows.
import { expect, it } from 'vitest';
import { parseSegmentName } from '../../../../../src/store/revlog/format.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { kvBytes, open, runTurns, settle } from '../harness.ts';

const MiB = 1024 * 1024;

function openStore(segmentBytes: number) {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const options = { segmentBytes, batchOps: 1e6, cacheBytes: 32 * MiB, checkpointBytes: 32 * MiB, verify: false };
  const backend = open(disk, clock, options);
  let index = 0;
  /** Commits, and waits for the rewrites that this causes. */
  const commit = async (): Promise<void> => {
    backend.put('lease', Buffer.from('id'), Buffer.of(index));
    backend.setConsistentIndex(++index, 1);
    await settle(clock, new Promise<void>((done) => backend.commit(done)));
    while (backend.stats.rewriting || backend.stats.bulkJobs > 0) await runTurns(clock, 1);
  };
  const listSegments = (): string[] => disk.list('/data/snap/db').filter((name) => name.endsWith('.seg'));
  return { backend, commit, listSegments, reopen: () => open(disk, clock, options), clock };
}

it('frees the space of a role that is replaced again and again, and keeps its last value', async () => {
  const { backend, commit, listSegments, reopen, clock } = openStore(2 * MiB);
  const role = Buffer.from('role');
  for (let i = 1; i <= 100; i++) {
    backend.put('authRoles', role, Buffer.alloc(100_000, i));
    await commit();
  }
  expect(listSegments().filter((name) => name.endsWith('-0000.seg'))).toHaveLength(1);
  await settle(clock, backend.close());
  const again = reopen();
  expect(Buffer.alloc(100_000, 100).equals(again.get('authRoles', role))).toBe(true);
  again.abandon();
});

it('rewrites a segment only once if its kill records must stay', async () => {
  const { backend, commit, listSegments } = openStore(MiB);
  const compacted = 110_000;
  const keyOf = (main: number): Buffer => Buffer.from(`k${main % 10_000}`);
  const append = (main: number, valueBytes: number): void => {
    const key = keyOf(main);
    backend.append({
      main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, main, Buffer.alloc(valueBytes), 0n),
      lease: 0n,
    });
  };
  // The large row keeps the first segment from being half dead, so its compacted rows stay on disk.
  const newest = 2 + compacted + 10_000;
  for (let main = 2; main < newest; main++) append(main, main === newest - 1 ? 8 * MiB : 0);
  while (listSegments().length < 2) await commit();
  for (let main = 2; main < 2 + compacted; main++) backend.kill(keyOf(main), { main, sub: 0 });
  for (let i = 0; i < 8; i++) await commit();
  const generations = listSegments()
    .sort()
    .map((name) => parseSegmentName(name)?.generation);
  expect(generations).toEqual([0, 1, 0]);
  backend.abandon();
});

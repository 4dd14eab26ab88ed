// Tests upgrading from the `revision-clocks` file that earlier versions wrote.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RevisionTimes } from '../../../../src/server/times/revision-times.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const path = 'member/revision-clocks';
const revisions = [2, 3, 4, 5, 6, 7];
const sample = readFileSync(join(import.meta.dirname, '../../../data/stores/revision-clocks-1'), 'utf8');

/**
 * Starts with `content` as the legacy file, and returns the revisions whose times are then unknown. Also checks that a
 * second start gives the same result.
 */
function unknownAfterUpgrade(content: string): number[] {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  const run = (revision: number, work: (times: RevisionTimes) => void = () => undefined): RevisionTimes => {
    const times = new RevisionTimes({ clock, disk, log: silentLog, dir: 'member', isNew: false });
    times.opened(revision);
    work(times);
    clock.drain();
    times.close();
    return times;
  };
  run(1, (times) => {
    for (const revision of revisions) {
      const header = { ID: 1n, username: 'ann', authRevision: 0, time: 1000 + Math.floor(revision / 3) };
      times.applied(revision, { ...InternalRaftRequest.create(), header }, { isLate: false });
    }
    times.save();
  });
  const file = disk.open(path, { write: true, create: true });
  file.write(Buffer.from(content), 0);
  file.close();
  const [first, second] = [run(7), run(7)].map((times) => revisions.map((revision) => times.of(revision)));
  expect(disk.stat(path)).toBeUndefined();
  expect(second).toEqual(first);
  expect(first?.map(({ user }) => user)).toEqual(revisions.map(() => 'ann'));
  return revisions.filter((_, i) => first?.[i]?.time === 0);
}

/** Builds a legacy file in which the given clocks apply from revisions 2, 4 and 6. */
const fileOf = (...clocks: (readonly [boot: string, offsetMs: number])[]): string =>
  JSON.stringify({ format: 1, stretches: clocks.map(([boot, offsetMs], i) => ({ boot, offsetMs, first: 2 + 2 * i })) });

it.each([
  ['the file is unmodified', sample, []],
  ['the times were not confirmed', sample.replace(/"boot":"[^"]+"/, '"boot":"many"'), revisions],
  ['some were not confirmed', fileOf(['a', 0], ['many', 0], ['a', 0]), [4, 5]],
  ['the machine was restarted', fileOf(['a', 9e6], ['b', 0], ['c', 5e6]), []],
  ['the machine was paused', fileOf(['a', 0], ['a', 1e6], ['a', 2e6]), []],
  ['the clock was ahead', fileOf(['a', 0], ['a', 1e6], ['a', 0]), [4, 5]],
  ['the clock was behind', fileOf(['a', 0], ['a', -1e6], ['a', 0]), [4, 5]],
  ['the file is corrupt', '{"format":1,"stre', []],
])('upgrading a legacy revision-clocks file discards only unreliable times: %s', (_, content, unknown) => {
  expect(unknownAfterUpgrade(content)).toEqual(unknown);
});

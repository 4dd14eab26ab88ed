// Which members are the only one of their cluster by choice, and that they remain so.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { ForcedSingleMember } from '../../../../src/server/start/forced-single-member.ts';
import { clock } from '../bootstrap/harness.ts';

const memberDir = '/d/member';
const newDisk = (): MemoryDisk => {
  const disk = new MemoryDisk(clock);
  for (const dir of ['/d', memberDir]) disk.mkdir(dir, 0o700);
  return disk;
};
const start = (
  disk: MemoryDisk,
  more: { isForced?: boolean; term?: number; snapshotTerm?: number } = {},
): ForcedSingleMember => {
  const { isForced = false, term = 5, snapshotTerm = 0 } = more;
  return new ForcedSingleMember({
    disk,
    log: silentLog,
    memberDir,
    isForced,
    raft: { hardState: { term, vote: 0n, commit: 9 }, snapshotTerm },
  });
};

it.each([
  ['new', { term: 1 }, [false, false, false]],
  ['with data', { snapshotTerm: 4 }, [false, false, false]],
  ['restored', { term: 1, snapshotTerm: 1 }, [false, true, true]],
  ['restored, and has served', { snapshotTerm: 1 }, [true, true, true]],
  ['forced', { isForced: true }, [true, true, true]],
])('a member that is %s', (_, how, expected) => {
  const disk = newDisk();
  const first = start(disk, how);
  const before = first.holds;
  first.serves();
  expect([before, first.holds, start(disk).holds]).toEqual(expected);
});

it('the note of the first version that wrote one is read', () => {
  const disk = newDisk();
  const file = disk.open(`${memberDir}/sole-by-choice`, { write: true, create: true });
  file.write(readFileSync(join(import.meta.dirname, '../../../data/stores/sole-by-choice-1.txt')), 0);
  const there = start(disk);
  expect([there.holds, ...there.former]).toEqual([true, 'b', 'c0ffee']);
});

it('the refused members of the former cluster stay refused after a restart', () => {
  const disk = newDisk();
  const first = start(disk, { isForced: true });
  first.serves();
  for (const id of ['b', 'c0', 'b']) first.refuse(id, 'http://127.0.0.1:1');
  expect([...start(disk).former]).toEqual(['b', 'c0']);
});

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { divergedPeersFileName } from '../../../../src/server/membership/state-file-names.ts';
import { DivergedPeers } from '../../../../src/server/peer/diverged-peers.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const sample = readFileSync(join(import.meta.dirname, '../../../data/stores/split-off-1.txt'));

function newDisk(): MemoryDisk {
  const disk = new MemoryDisk(new FakeClock({ startMs: 1000 }));
  disk.mkdir('member', 0o700);
  return disk;
}
const open = (disk: MemoryDisk): DivergedPeers => new DivergedPeers({ disk, log: silentLog, memberDir: 'member' });

it('the note of the first version that wrote one is read', () => {
  const disk = newDisk();
  const file = disk.open(`member/${divergedPeersFileName}`, { write: true, create: true });
  file.write(sample, 0);
  file.close();
  const there = open(disk);
  expect([0xc0ffeen, 0x8e9e05c52164694dn, 1n].map((id) => there.has(id))).toEqual([true, true, false]);
});

it('members that have split off are known after a restart', () => {
  const disk = newDisk();
  const first = open(disk);
  for (const id of [0xc0ffeen, 0x8e9e05c52164694dn, 0xc0ffeen]) first.add(id);
  const file = disk.open(`member/${divergedPeersFileName}`, { write: false });
  const written = Buffer.alloc(file.size());
  file.read(written, 0);
  expect(written.toString()).toBe(sample.toString());
  expect(open(disk).has(0xc0ffeen)).toBe(true);
});

it('a note that cannot be read keeps no member from its start', () => {
  const disk = newDisk();
  disk.mkdir(`member/${divergedPeersFileName}`, 0o700);
  expect(open(disk).has(1n)).toBe(false);
});

it('a member that is back with its data from before is believed when it is forced to go on alone once more', () => {
  const disk = newDisk();
  const first = open(disk);
  for (const id of [0xc0ffeen, 1n]) first.add(id);
  first.forget((id) => id === 1n);
  for (const there of [first, open(disk)]) expect([there.has(0xc0ffeen), there.has(1n)]).toEqual([true, false]);
});

// Tests which ID a data directory gets, and that the stored sample of its marker is still read.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { replaceFile } from '../../../../src/base/replace-file.ts';
import { ensureDirectoryId } from '../../../../src/server/fencing/directory-id.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';

const sample = readFileSync(new URL('../../../data/membership/directory-id-1.txt', import.meta.url));

it.each([
  { name: 'a new directory', marker: undefined, listed: undefined, id: 'abc' },
  { name: 'a store that has dropped the ID', marker: sample, listed: undefined, id: '9f3c5a7e12b4d608' },
  { name: 'a copy without its marker', marker: undefined, listed: '77', id: '77' },
  { name: "a copy beside another directory's marker", marker: sample, listed: '77', id: '77' },
])('$name gets the ID $id, and keeps it', ({ marker, listed, id }) => {
  const disk = new MemoryDisk();
  disk.mkdir('member');
  if (marker !== undefined) replaceFile(disk, 'member/directory-id', marker, { durable: false });
  const markers = new Markers(disk, 'member', silentLog);
  expect(ensureDirectoryId(markers, listed, { u64: () => 0xabcn })).toBe(id);
  expect(ensureDirectoryId(markers, undefined, { u64: () => 1n })).toBe(id);
});

it('a directory gets no new ID that it cannot store', () => {
  expect(ensureDirectoryId({ read: () => new Map(), tryWrite() {} }, undefined, { u64: () => 1n })).toBeUndefined();
});

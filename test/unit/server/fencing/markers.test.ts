// Tests that the fencing marker files are read and written in the format of earlier versions.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { formatMemberTimes, Markers, parseMemberTimes } from '../../../../src/server/fencing/markers.ts';
import { readFileHeadText } from '../../../../src/store/files.ts';
import { clock } from '../bootstrap/harness.ts';

function newDisk(): MemoryDisk {
  const disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  return disk;
}

it.each([
  ['split-off', 1, [0xc0ffeen, 0x8e9e05c52164694dn]],
  ['sole-by-choice', 1, [0xbn, 0xc0ffeen]],
  ['removed', 1, [0xc0ffeen]],
  ['others-ran', 2, [0xbn, 0xc0ffeen]],
] as const)('Markers reads and writes the %s file in format version %i', (name, version, ids) => {
  const sample = readFileSync(join(import.meta.dirname, `../../../data/stores/${name}-${version}.txt`));
  const disk = newDisk();
  disk.open(`member/${name}`, { write: true, create: true }).write(sample, 0);
  const markers = new Markers(disk, 'member', silentLog);
  expect([...markers.read(name).keys()]).toEqual(ids);
  markers.remove(name);
  expect(markers.has(name)).toBe(false);
  markers.write(name, new Set(ids));
  expect(readFileHeadText(disk, `member/${name}`, 4096)).toBe(sample.toString());
});

it.each(['split-off', 'forced-out', 'gone-on-without'] as const)(
  'Markers treats an unreadable %s file as empty and warns',
  (name) => {
    const disk = newDisk();
    disk.mkdir(`member/${name}`, 0o700);
    const warnings: string[] = [];
    expect(new Markers(disk, 'member', { warn: (text) => warnings.push(text) }).read(name).size).toBe(0);
    expect(warnings).toHaveLength(1);
  },
);

it('Markers throws on an unreadable sole-by-choice file', () => {
  const disk = newDisk();
  disk.mkdir('member/sole-by-choice', 0o700);
  expect(() => new Markers(disk, 'member', silentLog).read('sole-by-choice')).toThrow();
});

it('parseMemberTimes reads the output of formatMemberTimes and skips malformed lines', () => {
  const times = new Map([
    [0xc0ffeen, 70],
    [2n, 0],
  ]);
  expect(formatMemberTimes(times)).toEqual(['c0ffee 70', '2 0']);
  expect(parseMemberTimes(['', 'x 1', 'c0ffee 70', '3 -1', '2 0'])).toEqual(times);
});

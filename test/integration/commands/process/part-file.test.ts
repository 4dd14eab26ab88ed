// Tests that a file appears under its final name only once complete, even with two concurrent writers.
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { AtomicFileWriter, ConcurrentFileWriteError } from '../../../../src/commands/process/part-file.ts';

let dir: string;
let name: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'tsetcd-test-'));
  name = join(dir, 'file');
});
afterEach(() => rmSync(dir, { recursive: true }));
const read = (): string => readFileSync(name, 'utf8');

it('AtomicFileWriter publishes the file only on finish(), and leaves no .part file', () => {
  writeFileSync(`${name}.part`, 'left by a killed run');
  const file = new AtomicFileWriter(name);
  file.write(Buffer.from('one '));
  expect(readdirSync(dir)).toEqual(['file.part']);
  file.write(Buffer.from('two'));
  file.finish();
  expect([readdirSync(dir), read()]).toEqual([['file'], 'one two']);
  const other = new AtomicFileWriter(name);
  other.write(Buffer.from('half'));
  other.abandon();
  expect([readdirSync(dir), read()]).toEqual([['file'], 'one two']);
});

it('of two concurrent AtomicFileWriters the later one wins, whichever finishes first', () => {
  for (const laterEndsFirst of [false, true]) {
    const first = new AtomicFileWriter(name);
    first.write(Buffer.from('first'));
    const later = new AtomicFileWriter(name);
    later.write(Buffer.from('la'));
    const endFirst = (): void => {
      expect(() => first.finish()).toThrow(ConcurrentFileWriteError);
      first.abandon();
    };
    if (!laterEndsFirst) endFirst();
    later.write(Buffer.from('ter'));
    later.finish();
    if (laterEndsFirst) endFirst();
    expect([readdirSync(dir), read()]).toEqual([['file'], 'later']);
    rmSync(name);
  }
});

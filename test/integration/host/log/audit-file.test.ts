// Tests that the audit log is flushed at exit, and that a single executable can read its embedded assets.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { openAuditFile } from '../../../../src/host/log/audit-file.ts';
import { readEmbeddedAsset } from '../../../../src/host/single-executable.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
afterEach(() => vi.restoreAllMocks());

it('openAuditFile flushes buffered lines when the process exits', () => {
  const atEnd: (() => void)[] = [];
  const once = (event: string, listener: () => void): NodeJS.Process => {
    if (event === 'exit') atEnd.push(listener);
    return process;
  };
  vi.spyOn(process, 'once').mockImplementation(once as never);
  const file = join(temp.dir, 'audit', 'log');
  const rotation = { bytesMax: 1000, daysMax: 0, filesMax: 0, localTime: false, compress: false };
  const sink = openAuditFile({ file, rotation });
  for (const line of ['a\n', 'b\n', 'c\n']) sink.write(line);
  expect([existsSync(file), atEnd.length]).toEqual([true, 1]);
  atEnd[0]?.();
  expect(readFileSync(file, 'utf8')).toBe('a\nb\nc\n');
  sink.close();
});

it('readEmbeddedAsset returns assets by name only in a single executable', () => {
  const parts = new Map([['workers/disk.cjs', 'text']]);
  let isSea = true;
  const getAsset = (path: string): string => {
    const text = parts.get(path);
    if (text === undefined) throw new Error('no such asset');
    return text;
  };
  vi.spyOn(process, 'getBuiltinModule').mockReturnValue({ isSea: () => isSea, getAsset } as never);
  expect([readEmbeddedAsset('workers/disk.cjs'), readEmbeddedAsset('workers/other.cjs')]).toEqual(['text', undefined]);
  isSea = false;
  expect(readEmbeddedAsset('workers/disk.cjs')).toBeUndefined();
});

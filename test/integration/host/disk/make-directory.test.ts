// Tests that makeDirectory reports the operating system's real error.
import fs, { statSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { makeDirectory } from '../../../../src/host/disk/make-directory.ts';
import { scratch } from '../../../support/scratch.ts';

const dir = scratch().dir;

it('makeDirectory creates missing parents and accepts an existing directory', () => {
  for (let i = 0; i < 2; i++) makeDirectory(join(dir, 'a/b/c'), 0o700);
  expect(statSync(join(dir, 'a/b/c')).mode & 0o777).toBe(0o700);
});

it("makeDirectory reports EROFS even when Node's recursive mkdir masks it", () => {
  const failure = (code: string): Error => Object.assign(new Error(code), { code });
  const mkdir = vi.spyOn(fs, 'mkdirSync').mockImplementation((path, options) => {
    if ((options as { recursive?: boolean }).recursive === true) throw failure('ENOENT');
    throw failure(path === join(dir, 'x') ? 'EROFS' : 'wrong');
  });
  syncBuiltinESMExports();
  try {
    for (const path of ['x', 'x/y/z']) expect(() => makeDirectory(join(dir, path), 0o700)).toThrow('EROFS');
  } finally {
    mkdir.mockRestore();
    syncBuiltinESMExports();
  }
});

import {
  closeSync,
  existsSync,
  fstatSync,
  linkSync,
  mkdtempSync,
  openSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { unlinkGradually } from '../../../../src/host/disk/gradual-unlink.ts';

const fileBytes = 18 * 1024 * 1024;
const unlink = promisify(unlinkGradually);
let dir: string;
let path: string;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'tsetcd-unlink-'));
  path = join(dir, 'segment');
  writeFileSync(path, '');
  truncateSync(path, fileBytes);
});
afterEach(() => rmSync(dir, { recursive: true }));

it.skipIf(process.platform === 'win32')(
  'unlinkGradually removes the name, and frees all but the last step',
  async () => {
    const fd = openSync(path, 'r');
    await unlink(path);
    expect({ exists: existsSync(path), bytes: fstatSync(fd).size }).toEqual({ exists: false, bytes: 2 * 1024 * 1024 });
    closeSync(fd);
  },
);

it('unlinkGradually leaves the content of a file that has another hard link', async () => {
  linkSync(path, join(dir, 'backup'));
  await unlink(path);
  expect({ exists: existsSync(path), bytes: statSync(join(dir, 'backup')).size }).toEqual({
    exists: false,
    bytes: fileBytes,
  });
});

it('unlinkGradually reports ENOENT for a missing file', async () => {
  await expect(unlink(join(dir, 'missing'))).rejects.toMatchObject({ code: 'ENOENT' });
});

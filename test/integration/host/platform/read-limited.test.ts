import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readLimitedFile } from '../../../../src/host/platform/read-limited.ts';
import { scratch } from '../../../support/scratch.ts';

const file = join(scratch().dir, 'settings');
const tooLarge = expect.objectContaining({ code: 'ERR_FS_FILE_TOO_LARGE' });

it('readLimitedFile reads a file of 32 MiB, and refuses one more byte', () => {
  writeFileSync(file, '');
  truncateSync(file, 32 * 2 ** 20);
  expect(readLimitedFile(file).length).toBe(32 * 2 ** 20);
  truncateSync(file, 32 * 2 ** 20 + 1);
  expect(() => readLimitedFile(file).length).toThrow(tooLarge);
});

it.skipIf(process.platform === 'win32')('readLimitedFile refuses an endless device', () => {
  expect(() => readLimitedFile('/dev/zero', 1000)).toThrow(tooLarge);
});

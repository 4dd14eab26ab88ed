// Tests the retries on Windows, where a file cannot be renamed or deleted while another program has it open.
import { promisify } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import {
  removePath,
  renamePath,
  renamePathAsync,
  unlinkFile,
  unlinkFileAsync,
} from '../../../../src/host/platform/file-system.ts';

/** The error codes with which the next file system calls fail. Once the list is empty, calls succeed. */
const refusals = vi.hoisted((): string[] => []);

vi.mock('../../../../src/host/platform/os.ts', () => ({ isWindows: true }));
vi.mock('node:fs', () => {
  const nextError = (): Error | null => {
    const code = refusals.shift();
    return code === undefined ? null : Object.assign(new Error(code), { code });
  };
  const sync = (): void => {
    const error = nextError();
    if (error !== null) throw error;
  };
  const async = (...args: unknown[]): void => (args.at(-1) as (error: Error | null) => void)(nextError());
  const calls = { renameSync: sync, unlinkSync: sync, rmSync: sync, rename: async, unlink: async };
  return { ...calls, constants: {}, lstatSync: () => undefined };
});

describe.each<[string, string, () => Promise<void>]>([
  ['renamePath', 'EPERM', async () => renamePath('a', 'b')],
  ['renamePathAsync', 'EBUSY', () => promisify(renamePathAsync)('a', 'b')],
  ['unlinkFile', 'EBUSY', async () => unlinkFile('a')],
  ['unlinkFileAsync', 'EBUSY', () => promisify(unlinkFileAsync)('a')],
  ['removePath', 'ENOTEMPTY', async () => removePath('a')],
])('%s on Windows', (_name, inUse, change) => {
  it('retries until another program has closed the file', async () => {
    refusals.splice(0, Infinity, inUse, inUse);
    await change();
    expect(refusals).toEqual([]);
  });

  it('fails immediately on an unrelated error such as EIO', async () => {
    refusals.splice(0, Infinity, 'EIO');
    await expect(change()).rejects.toMatchObject({ code: 'EIO' });
  });
});

it('unlinkFile on Windows fails with EBUSY if the file stays open', async () => {
  refusals.splice(0, Infinity, ...Array<string>(100).fill('EBUSY'));
  expect(() => unlinkFile('a')).toThrow('EBUSY');
  await expect(promisify(unlinkFileAsync)('a')).rejects.toThrow('EBUSY');
});

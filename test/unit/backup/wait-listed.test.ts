import { expect, it } from 'vitest';
import type { BackupStorage } from '../../../src/backup/storage/storage.ts';
import { waitUntilFilesListed } from '../../../src/backup/wait-listed.ts';
import { withReason } from '../../support/error-reason.ts';

/** An eventually consistent backup location, which shows a file only after `looks` listings. */
function slow(looks: number): Pick<BackupStorage, 'name' | 'list'> & { looked: number } {
  const place = {
    name: 'there',
    looked: 0,
    list: async () => (++place.looked > looks ? [{ name: 'a', bytes: 1, changedMs: 0 }] : []),
  };
  return place;
}

it('waitUntilFilesListed polls until a file is listed, and fails if it never is', async () => {
  const waits: number[] = [];
  const wait = async (ms: number): Promise<unknown> => waits.push(ms);
  const late = slow(3);
  await waitUntilFilesListed(late as unknown as BackupStorage, ['a'], wait);
  expect([late.looked, waits]).toEqual([4, [1000, 1000, 1000]]);
  await expect(waitUntilFilesListed(slow(Infinity) as unknown as BackupStorage, ['a'], wait)).rejects.toThrow(
    withReason('fileNotListed', 'there', ' a,'),
  );
});

// What `backup verify` says of the changes in a place.
import { expect, it } from 'vitest';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { verifyBackupChains } from '../../../../src/backup/continuous/verify-chains.ts';
import { buildChainState } from '../../../../src/backup/continuous/chain-state.ts';
import {
  compressSegmentRecords,
  encodeSegmentFile,
  formatSegmentName,
} from '../../../../src/backup/continuous/segment.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import { MemoryPlace } from '../../../support/backup/backup-place.ts';

const line = '0000000a';
const base = (revision: number): Manifest =>
  ({ name: String(revision), revision, timeMs: revision, clusterId: 'c', line }) as Manifest;

/** What is said of changes from and to these revisions. */
async function said(pieces: readonly (readonly [number, number])[], bases: readonly Manifest[]): Promise<string[]> {
  const place = new MemoryPlace('place', () => 0);
  const packed = await compressSegmentRecords(Buffer.alloc(0));
  for (const [from, to] of pieces) {
    const note = buildChainState(new ChainTailChecksums(to), false, { clusterId: 'c', timeMs: to, idle: 0 });
    place.put(formatSegmentName({ line, from, to, timeMs: to * 1000 }), encodeSegmentFile([packed], note, undefined));
  }
  const texts: string[] = [];
  for await (const { isSound, text } of verifyBackupChains(place, await place.list(), bases))
    texts.push(`${isSound} ${text}`);
  return texts;
}

it('misses changes between others, although a later backup leads on', async () => {
  const sound = 'true changes from revision 2 to 50: sound';
  const bases = [base(1), base(30)];
  expect(await said([[2, 10], [11, 20], [21, 50]], bases)).toEqual([sound]); // prettier-ignore
  expect(
    await said(
      [
        [2, 10],
        [21, 50],
      ],
      bases,
    ),
  ).toEqual(['false changes from revision 2 to 50: changes from revision 11 to 20 are missing']);
  const upToBase = 'false changes from revision 2 to 50: changes from revision 11 to 30 are missing';
  expect(await said([[2, 10], [31, 50]], bases)).toEqual([upToBase]); // prettier-ignore
  expect(await said([[2, 10], [41, 50]], bases)).toEqual([`${upToBase}; changes from revision 31 to 40 are missing`]); // prettier-ignore
  // `--keep` has removed the changes before the later one, or is about to.
  expect(await said([[31, 50]], bases)).toEqual(['true changes from revision 31 to 50: sound']);
  expect(await said([[11, 30], [31, 50]], bases)).toEqual(['true changes from revision 11 to 50: sound']); // prettier-ignore
});

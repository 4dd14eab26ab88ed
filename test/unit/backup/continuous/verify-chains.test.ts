// Tests what `backup verify` reports about the change segments in a backup location.
import { expect, it } from 'vitest';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { verifyBackupChains } from '../../../../src/backup/continuous/verify-chains.ts';
import {
  buildChainState,
  chainStateFileName,
  formatChainState,
} from '../../../../src/backup/continuous/chain-state.ts';
import {
  compressSegmentRecords,
  encodeSegmentFile,
  formatSegmentName,
} from '../../../../src/backup/continuous/segment.ts';
import { ChainTailChecksums } from '../../../../src/backup/continuous/tail-checksums.ts';
import { MemoryStorage } from '../../../support/backup/memory-storage.ts';

const line = '0000000a';
const base = (revision: number): Manifest =>
  ({ name: String(revision), revision, timeMs: revision, clusterId: 'c', line }) as Manifest;

/** Returns the verification results for segments that cover the given revision ranges. */
async function said(pieces: readonly (readonly [number, number])[], bases: readonly Manifest[]): Promise<string[]> {
  const storage = new MemoryStorage('place', () => 0);
  const packed = await compressSegmentRecords(Buffer.alloc(0));
  for (const [from, to] of pieces) {
    const note = buildChainState(new ChainTailChecksums(to), false, {
      clusterId: 'c',
      timeMs: to,
      nonRevisionEntries: 0,
    });
    storage.put(
      formatSegmentName({ chainId: line, from, to, timeMs: to * 1000 }),
      encodeSegmentFile([packed], note, undefined),
    );
  }
  const texts: string[] = [];
  for await (const { isSound, text } of verifyBackupChains(storage, await storage.list(), bases, 0))
    texts.push(`${isSound} ${text}`);
  return texts;
}

it('backup verify reports a gap between segments, even if a later backup covers it', async () => {
  const intact = 'true changes from revision 2 to 50: sound';
  const bases = [base(1), base(30)];
  expect(await said([[2, 10], [11, 20], [21, 50]], bases)).toEqual([intact]); // prettier-ignore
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
  // There is no gap here: `--keep` has pruned the segments before the later base backup.
  expect(await said([[31, 50]], bases)).toEqual(['true changes from revision 31 to 50: sound']);
  expect(await said([[25, 50]], bases)).toEqual(['true changes from revision 31 to 50: sound']);
});

it('backup verify reports a missing first segment after an older base backup', async () => {
  const missing = 'false changes from revision 2 to 50: changes from revision 2 to 10 are missing';
  expect(await said([[11, 30], [31, 50]], [base(1), base(30)])).toEqual([missing]); // prettier-ignore
});

it('backup verify fails for segments whose base lost its chain ID, but not before any base exists', async () => {
  const relisted = { ...base(1), line: undefined, memberId: 'unknown' } as unknown as Manifest;
  expect(await said([[2, 10]], [relisted])).toEqual([expect.stringMatching(/^false .*cannot be restored/)]);
  expect(await said([[2, 10]], [])).toEqual([expect.stringMatching(/^true .*cannot be restored/)]);
});

/**
 * Each case describes a backup that was taken after a continuous job stalled. The columns after the title say whether
 * that backup is continuous, which cluster it is of, and how many seconds ago the stalled job last reported.
 */
it.each([
  ['a scheduled backup while the job is stalled', false, 'c', 20, false],
  ['a backup of a new cluster while the job is stalled', false, 'new', 20, false],
  ['a chain of a new cluster while the job is stalled', true, 'new', 20, false],
  ['a backup of an unrelated cluster after the job has ended', false, 'other', 3600, false],
  ['a new chain of the cluster', true, 'c', 1, true],
  ['a scheduled backup after the job has ended', false, 'c', 3600, true],
  ['a chain of a restored cluster after the job has ended', true, 'new', 3600, true],
])(
  'backup verify decides whether a stalled chain is an error, given %s',
  async (_what, isContinuous, clusterId, seconds, isSound) => {
    let nowMs = 0;
    const storage = new MemoryStorage('place', () => nowMs);
    const putState = (id: string, fields: object): void => {
      const state = buildChainState(new ChainTailChecksums(1), false, {
        clusterId: 'c',
        timeMs: 5,
        nonRevisionEntries: 0,
      });
      storage.put(chainStateFileName(id), Buffer.from(formatChainState({ ...state, ...fields })));
    };
    putState(line, { fault: 'refused' });
    const later = { name: 'later', revision: 9, timeMs: 9, clusterId, ...(isContinuous && { line: '0000000b' }) };
    storage.put(later.name, Buffer.alloc(1));
    if (later.line !== undefined) putState(later.line, { clusterId, timeMs: 9 });
    const entries = [later, base(1), { name: 'other', revision: 1, timeMs: 1, clusterId: 'other' }] as Manifest[];
    // All files have the same modification time, as they would after the backup location was copied.
    nowMs += seconds * 1000;
    const stalls: boolean[] = [];
    for await (const check of verifyBackupChains(storage, await storage.list(), entries, nowMs))
      if (check.text.includes('refused')) stalls.push(check.isSound);
    expect(stalls).toEqual([isSound]);
  },
);

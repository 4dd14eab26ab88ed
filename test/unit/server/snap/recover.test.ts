import { expect, it } from 'vitest';
import { openWalAtNewestSnapshot } from '../../../../src/server/snap/recover.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import {
  closeAndWait,
  confState,
  entries,
  createMachine,
  metadata,
  putFile,
  saveAndWait,
  state,
} from '../wal/harness.ts';

const dir = '/data/member/snap';

it.each<[string, (s: Snapshotter) => void, number]>([
  ['no other snapshots', () => undefined, 5],
  [
    'a newer unrecorded one',
    (s) => s.saveSync({ data: Buffer.from('m'), metadata: { index: 7, term: 1, confState } }),
    5,
  ],
  [
    'another with a different term',
    (s) => s.saveSync({ data: Buffer.from('m'), metadata: { index: 5, term: 2, confState } }),
    5,
  ],
  [
    'another above the commit index',
    (s) => s.saveSync({ data: Buffer.from('m'), metadata: { index: 9, term: 1, confState } }),
    5,
  ],
])('openWalAtNewestSnapshot picks the newest snapshot recorded in the WAL, given %s', async (_name, add, expected) => {
  const m = createMachine();
  const wal = WAL.create(m.options, metadata);
  const snapshotter = new Snapshotter({ disk: m.disk, dir, log: m.options.log });
  await saveAndWait(m, wal, entries(1, 8), state(1, 8));
  for (const index of [3, 5]) {
    snapshotter.saveSync({ data: Buffer.from('m'), metadata: { index, term: 1, confState } });
    wal.saveSnapshot({ index, term: 1, confState }, () => undefined);
  }
  wal.saveSnapshot({ index: 9, term: 1, confState }, () => undefined);
  await closeAndWait(m, wal);
  add(snapshotter);
  const opened = openWalAtNewestSnapshot(m.options, snapshotter);
  expect([opened.snapshot?.metadata?.index, opened.entries[0]?.Index]).toEqual([expected, expected + 1]);
  expect(m.warnings).toHaveLength(snapshotter.names().length - 2);
  // A purge removes older snapshots, but never the one that the WAL was opened at.
  expect(snapshotter.purge(1)).toEqual(['0000000000000001-0000000000000003.snap']);
  await closeAndWait(m, opened.wal);
});

it('openWalAtNewestSnapshot reads from the start without a snapshot, and rethrows other errors', async () => {
  const m = createMachine();
  const snapshotter = new Snapshotter({ disk: m.disk, dir, log: m.options.log });
  const wal = WAL.create(m.options, metadata);
  await saveAndWait(m, wal, entries(1, 3), state(1, 3));
  expect(() => openWalAtNewestSnapshot(m.options, snapshotter)).toThrow(expect.objectContaining({ code: 'locked' }));
  await closeAndWait(m, wal);
  putFile(m, `${dir}/0000000000000001-0000000000000002.snap`, Buffer.alloc(0));
  const opened = openWalAtNewestSnapshot(m.options, snapshotter);
  expect([opened.snapshot, opened.entries.length]).toEqual([undefined, 3]);
  await closeAndWait(m, opened.wal);
});

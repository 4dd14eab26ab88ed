import { expect, it } from 'vitest';
import { UnusableDataError } from '../../../../src/server/bootstrap/data-dir.ts';
import { refuseKnownMember } from '../../../../src/server/start/fence-member.ts';
import { WalError } from '../../../../src/server/wal/errors.ts';

it.each([
  ['an empty directory', 0, WalError, 1],
  ['an old copy', 4, WalError, 1],
  ['a restore', 1, UnusableDataError, 0],
])('refuseKnownMember marks the WAL as lost unless a retry is safe: %s', (_, snapshotTerm, type, expectedMarks) => {
  let marks = 0;
  const markAllEntriesLost = (): WalError => {
    marks++;
    return new WalError('lost', 'entries are lost', { path: 'wal' });
  };
  expect(refuseKnownMember({ raftInitial: { snapshotTerm }, wal: { markAllEntriesLost } })).toBeInstanceOf(type);
  expect(marks).toBe(expectedMarks);
});

import { describe, expect, it } from 'vitest';
import { decideCorruptRow } from '../../../../src/server/maintenance/corrupt-row-decision.ts';

const readers = ['read', 'stream', 'apply', 'hash', 'inspection', 'compaction'] as const;

/** Groups the readers by what they get, such as `unavailable, log`. */
function groupReaders(repair, hasPeers) {
  const groups = {};
  for (const reader of readers)
    (groups[Object.values(decideCorruptRow({ reader, repair, hasPeers })).join(', ')] ??= []).push(reader);
  return groups;
}

describe('the decision about a corrupt row', () => {
  it.each([true, false])('lets every reader wait for a pending repair (with peers: %s)', (hasPeers) => {
    expect(groupReaders('fetching', hasPeers)).toEqual({ repairing: readers });
  });

  it('gives up an overdue repair only for streams and compactions', () => {
    expect(groupReaders('overdue', true)).toEqual({
      repairing: ['read', 'apply', 'hash', 'inspection'],
      unavailable: ['stream', 'compaction'],
    });
  });

  it('stops a member of a cluster only if a raft entry needs the lost row', () => {
    expect(groupReaders('lost', true)).toEqual({
      fatal: ['apply'],
      unavailable: ['read', 'stream', 'hash', 'inspection', 'compaction'],
    });
  });

  it("raises a single member's alarm only if a client needs the lost row", () => {
    expect(groupReaders('lost', false)).toEqual({
      'unavailable, raiseAlarm': ['read', 'stream', 'apply'],
      'unavailable, log': ['hash', 'inspection'],
      'unavailable, logUnlessObsolete': ['compaction'],
    });
  });
});

// Tests the record of which members were removed by forcing a new cluster.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { ConfChangeType, type Entry, EntryType } from '../../../../src/raft/types.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';
import { findUnappliedForcedRemovals, recordForcedRemovals } from '../../../../src/server/fencing/raft-log.ts';
import { clock } from '../bootstrap/harness.ts';

const sample = readFileSync(join(import.meta.dirname, '../../../data/stores/forced-out-1.txt'), 'utf8');
const change = (type: ConfChangeType, nodeId: bigint): Entry => ({
  Type: EntryType.EntryConfChange,
  Term: 1,
  Index: 1,
  Data: ConfChangeCodec.encode({ id: 0n, type, nodeId, context: new Uint8Array(0) }),
});

it('recordForcedRemovals adds the members removed by each forced start to the marker file', () => {
  const disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  const markers = new Markers(disk, 'member', silentLog);
  expect(markers.read('forced-out').size).toBe(0);
  const { ConfChangeAddNode, ConfChangeRemoveNode } = ConfChangeType;
  const note = (seconds: number, ...added: Entry[]): void => recordForcedRemovals(markers, added, seconds * 1000 + 999);
  note(1_798_099_550, change(ConfChangeAddNode, 1n), change(ConfChangeRemoveNode, 0xc0ffeen));
  note(1_798_099_555);
  note(1_798_099_561, change(ConfChangeRemoveNode, 0x8e9e05c52164694dn));
  const file = disk.open('member/forced-out', { write: false });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  expect(bytes.toString()).toBe(sample);
  expect([...markers.read('forced-out')]).toEqual([
    [0xc0ffeen, 1_798_099_550],
    [0x8e9e05c52164694dn, 1_798_099_561],
  ]);
});

it('findUnappliedForcedRemovals returns forced removals that are committed but not applied', () => {
  const { ConfChangeAddNode, ConfChangeRemoveNode } = ConfChangeType;
  const changes = [
    change(ConfChangeRemoveNode, 2n),
    change(ConfChangeRemoveNode, 3n),
    change(ConfChangeAddNode, 4n),
    change(ConfChangeRemoveNode, 5n),
    change(ConfChangeRemoveNode, 6n),
    { ...change(ConfChangeRemoveNode, 7n), Type: EntryType.EntryNormal },
    change(ConfChangeRemoveNode, 8n),
  ];
  const entries = changes.map((entry, i) => ({ ...entry, Index: i + 1 }));
  const initial = { entries, applied: 1, hardState: { term: 1, vote: 0n, commit: 6 } };
  const ids = (noted: readonly bigint[]): readonly bigint[] =>
    findUnappliedForcedRemovals({ read: () => new Map(noted.map((id) => [id, 10])) }, initial);
  // Member 2 is omitted because its removal is already applied, and member 8 because its removal is uncommitted. IDs
  // without a removal entry, which an interrupted attempt to force a new cluster leaves, are omitted too.
  expect(ids([2n, 3n, 4n, 5n, 7n, 8n, 9n])).toEqual([3n, 5n]);
  expect(ids([])).toEqual([]);
});

// Which members were removed because this one was forced to go on alone, and how others are told.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { ConfChangeType, type Entry, EntryType } from '../../../../src/raft/types.ts';
import {
  formatMemberAgesHeader,
  parseMemberAgesHeader,
  timestampsToAgeSeconds,
} from '../../../../src/server/membership/member-timestamps.ts';
import {
  unappliedForcedRemovals,
  readForceRemovedMembers,
  forceRemovedFileName,
  recordForceRemovedMembers,
} from '../../../../src/server/membership/force-removed.ts';
import { clock } from '../bootstrap/harness.ts';

const sample = readFileSync(join(import.meta.dirname, '../../../data/stores/forced-out-1.txt'), 'utf8');
const change = (type: ConfChangeType, nodeId: bigint): Entry => ({
  Type: EntryType.EntryConfChange,
  Term: 1,
  Index: 1,
  Data: ConfChangeCodec.encode({ id: 0n, type, nodeId, context: new Uint8Array(0) }),
});

it('each forced start adds those that it removed', () => {
  const disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  expect(readForceRemovedMembers(disk, 'member', silentLog).size).toBe(0);
  const { ConfChangeAddNode, ConfChangeRemoveNode } = ConfChangeType;
  const note = (seconds: number, ...added: Entry[]): void =>
    recordForceRemovedMembers(disk, 'member', { added, nowMs: seconds * 1000 + 999, log: silentLog });
  note(1_798_099_550, change(ConfChangeAddNode, 1n), change(ConfChangeRemoveNode, 0xc0ffeen));
  note(1_798_099_555);
  note(1_798_099_561, change(ConfChangeRemoveNode, 0x8e9e05c52164694dn));
  const file = disk.open(`member/${forceRemovedFileName}`, { write: false });
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  expect(bytes.toString()).toBe(sample);
  expect([...readForceRemovedMembers(disk, 'member', silentLog)]).toEqual([
    [0xc0ffeen, 1_798_099_550],
    [0x8e9e05c52164694dn, 1_798_099_561],
  ]);
});

it('those that the log removes by force are known before that is applied', () => {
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
    unappliedForcedRemovals(new Map(noted.map((id) => [id, 10])), initial);
  // 2 is removed already, 8 may never be. A note without such an entry is from an interrupted rescue.
  expect(ids([2n, 3n, 4n, 5n, 7n, 8n, 9n])).toEqual([3n, 5n]);
  expect(ids([])).toEqual([]);
});

it('others are told how long ago that was, unless a clock is wrong', () => {
  const ids = new Map([
    [0xc0ffeen, 100],
    [2n, 170],
    [3n, 171],
  ]);
  const header = formatMemberAgesHeader(timestampsToAgeSeconds(170_500, ids));
  expect(header).toBe('c0ffee 70,2 0');
  expect([...parseMemberAgesHeader(header)]).toEqual([
    [0xc0ffeen, 70],
    [2n, 0],
  ]);
  for (const other of [undefined, '', 'x 1', 'c0ffee', ['2 0']]) expect(parseMemberAgesHeader(other).size).toBe(0);
});

it('a note that cannot be read keeps no member from its start', () => {
  const disk = new MemoryDisk(clock);
  disk.mkdir(`member/${forceRemovedFileName}`, 0o700);
  const warnings: string[] = [];
  expect(readForceRemovedMembers(disk, 'member', { warn: (text) => warnings.push(text) }).size).toBe(0);
  expect(warnings).toHaveLength(1);
});

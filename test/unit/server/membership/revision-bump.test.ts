import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { EntryType } from '../../../../src/raft/types.ts';
import { createRevisionBumpEntry, readRevisionBump } from '../../../../src/server/membership/revision-bump.ts';

const sample = readFileSync(join(import.meta.dirname, '../../../data/stores/revision-bump-1.hex'), 'utf8').trim();
const entry = createRevisionBumpEntry(1e9, { Term: 2, Index: 9 });

it('reads and writes the stored entry of version 1', () => {
  expect(readRevisionBump({ ...entry, Data: Buffer.from(sample, 'hex') })).toBe(1e9);
  expect(Buffer.from(entry.Data).toString('hex')).toBe(sample);
});

it("finds no bump in a client's request, or in an update of a real member", () => {
  const change = ConfChangeCodec.decode(entry.Data);
  for (const other of [{ id: 1n }, { nodeId: 1n }])
    expect(readRevisionBump({ ...entry, Data: ConfChangeCodec.encode({ ...change, ...other }) })).toBe(0);
  expect(readRevisionBump({ ...entry, Type: EntryType.EntryNormal })).toBe(0);
});

// Tests the amount by which a promotion raises the revision, and that the stored sample of its entry is still read.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import { ConfChangeType, EntryType } from '../../../../src/raft/types.ts';
import {
  encodeRevisionRaise,
  planRevisionRaise,
  readRevisionRaise,
} from '../../../../src/server/membership/revision-bump.ts';

it('reads and writes the sample of version 2, which is not JSON', () => {
  const context = readFileSync(new URL('../../../data/membership/raise-2.txt', import.meta.url));
  const Data = ConfChangeCodec.encode({ id: 1n, type: ConfChangeType.ConfChangeUpdateNode, nodeId: 7n, context });
  const raise = readRevisionRaise({ Type: EntryType.EntryConfChange, Term: 2, Index: 9, Data });
  expect(raise).toEqual(planRevisionRaise(5, 200));
  expect(Buffer.from(encodeRevisionRaise(raise))).toEqual(context);
  expect(() => JSON.parse(String(context))).toThrow(SyntaxError);
});

it.each([
  [5, 200],
  [900_000_000, 3],
  [200, 10_000_000_300],
  [4e9, 7e12 + 499_999_999],
])('takes a standby at %d far above %d, and only once', (revision, seen) => {
  const raised = revision + planRevisionRaise(revision, seen).amount;
  expect(raised - seen).toBeGreaterThan(9e9);
  expect(planRevisionRaise(raised, seen)).toBeUndefined();
});

import { expect, it } from 'vitest';
import type { Entry } from '../../../../src/raft/types.ts';
import { ApplyBacklog } from '../../../../src/server/consensus/apply-backlog.ts';

/** Creates an entry whose size in bytes is ten times its index. */
const entry = (Index: number): Entry => ({ Type: 0, Term: 1, Index, Data: new Uint8Array(10 * Index) });

it('ApplyBacklog counts the bytes of committed, unapplied entries per log batch', () => {
  const backlog = new ApplyBacklog();
  backlog.log([]);
  backlog.log([entry(1), entry(2)]);
  backlog.log([entry(3)]);
  expect([0, 1, 2, 2, 3].map((commit) => backlog.bytes(commit))).toEqual([0, 0, 30, 30, 60]);
  backlog.applied(entry(1), 3);
  backlog.applied(entry(2), 3);
  expect(backlog.bytes(3)).toBe(30);
});

it('ApplyBacklog resets once the log is fully applied, discarding overwritten entries', () => {
  const backlog = new ApplyBacklog();
  backlog.log([entry(1), entry(2)]);
  backlog.log([entry(2)]);
  backlog.applied(entry(1), 2);
  backlog.applied(entry(2), 2);
  expect(backlog.bytes(2)).toBe(0);
  backlog.log([entry(3)]);
  expect([backlog.bytes(2), backlog.bytes(3)]).toEqual([0, 30]);
  backlog.applied(entry(3), 4);
  backlog.applied(entry(4), 5);
  expect(backlog.bytes(4)).toBe(0);
});

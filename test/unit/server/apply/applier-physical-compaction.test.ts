// Tests that a physical compaction is reported as complete only after its last row is deleted.
import { expect, it } from 'vitest';
import { mustExist } from '../../../../src/base/invariant.ts';
import { MiniMember } from './mini-member.ts';

it('whenCompacted calls back after the physical compaction, or at once if it has finished', () => {
  const m = new MiniMember();
  const key = Buffer.from('k');
  for (let i = 0; i < 10; i++) m.apply({ put: { key, value: Buffer.from(String(i)) } });
  const rows = m.backend.view().rowCount;
  const result = m.apply({ compaction: { revision: m.kv.currentRev } });
  const whenCompacted = mustExist(result.whenCompacted, 'a compaction tells of its end');
  const reported: number[] = [];
  whenCompacted(() => reported.push(m.backend.view().rowCount));
  expect(reported).toEqual([]);
  m.clock.settle(() => reported.length > 0);
  expect(reported).toEqual([1]);
  expect(rows).toBe(10);
  whenCompacted(() => reported.push(0));
  expect(reported).toEqual([1, 0]);
});

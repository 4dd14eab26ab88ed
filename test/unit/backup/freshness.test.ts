import { expect, it } from 'vitest';
import { describeBackupFreshness, assessBackupFreshness } from '../../../src/backup/freshness.ts';

const nowMs = 1_000_000;
const backup = (ageMs: number): { timeMs: number; revision: number } => ({ timeMs: nowMs - ageMs, revision: 1 });
const chain = (ageMs: number, fault?: string): { until: string; to: number; fault?: string } => ({
  until: new Date(nowMs - ageMs).toISOString(),
  to: 2,
  ...(fault && { fault }),
});

it.each([
  ['a recent backup', [backup(100)], [], true],
  ['an old backup', [backup(101)], [], false],
  ['an old backup with recent changes', [backup(900)], [chain(5)], true],
  ['a stalled chain', [backup(900)], [chain(5, 'refused')], false],
  ['a chain that stalled at its base', [backup(5)], [chain(5, 'refused')], false],
  ['a stalled chain and a later backup', [backup(5), backup(900)], [chain(50, 'refused')], false],
  ['an old backup and one from the future', [backup(-500), backup(900)], [], false],
  ['only a backup from the future', [backup(-500)], [], false],
])('the backup freshness check gives the right verdict for %s', (_, entries, spans, isOk) => {
  const state = assessBackupFreshness(entries, spans, nowMs);
  expect(describeBackupFreshness(state, { nowMs, ageMsMax: 100 }, spans[0]?.fault).isOk).toBe(isOk);
});

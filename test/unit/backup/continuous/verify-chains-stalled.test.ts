import { expect, it } from 'vitest';
import type { Manifest } from '../../../../src/backup/catalog.ts';
import { type BackupChainState, chainStateFileName } from '../../../../src/backup/continuous/chain-state.ts';
import { findStalledChains } from '../../../../src/backup/continuous/verify-chains.ts';

/**
 * Returns the IDs of the backup chains that are reported as stalled. Each chain belongs to a running continuous backup
 * job of the same cluster, which has just made its daily base backup.
 */
function findStalled(chains: Record<string, Pick<BackupChainState, 'timeMs' | 'fault'>>): string[] {
  const nowMs = 1_000_000;
  const ids = Object.keys(chains);
  const states = new Map(ids.map((id) => [id, { clusterId: 'c', ...chains[id] } as BackupChainState]));
  const files = ids.map((id) => ({ name: chainStateFileName(id), bytes: 1, changedMs: nowMs }));
  const manifests = ids.map((line) => ({ clusterId: 'c', line, timeMs: nowMs }) as Manifest);
  return [...findStalledChains(states, files, manifests, nowMs).keys()];
}

it('backup verify reports the later stall when two continuous jobs are both stalled', () => {
  const fault = 'changes do not arrive';
  expect(findStalled({ a: { timeMs: 1000, fault }, b: { timeMs: 2000, fault } })).toEqual(['b']);
  expect(findStalled({ a: { timeMs: 1000, fault }, b: { timeMs: 1000, fault } })).toEqual(['a', 'b']);
});

it('backup verify reports no stall while another continuous job is working', () => {
  expect(findStalled({ a: { timeMs: 1000, fault: 'changes do not arrive' }, b: { timeMs: 2000 } })).toEqual([]);
});

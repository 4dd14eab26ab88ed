/** Finds the periods in which every moment can be restored: a backup and all changes after it. */
import type { Manifest } from '../catalog.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import { RestoreGraph } from './restore-planner.ts';
import { readChainStates, readStoredUntilMs } from '../continuous/chain.ts';
import { backupRevision } from './chain-path.ts';
import type { BackupChainState } from '../continuous/chain-state.ts';

export interface RecoveryWindow {
  readonly clusterId: string;
  /** The chain id, under the name that `backup list` prints in JSON. */
  readonly line: string;
  /** First and last revision, both included, and their times. */
  readonly from: number;
  readonly to: number;
  readonly since: string;
  /** The end of the window: revision `to` includes every write up to this time. */
  readonly until: string;
  /** Why the recorder is not receiving newer changes. */
  readonly fault?: string;
}

/**
 * Sorted from oldest to newest.
 * @param manifests  the manifests in the catalog
 * @param known  the result of `readChainStates`, if the caller already has it
 */
export async function findRecoveryWindows(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
  manifests: readonly Manifest[],
  known?: ReadonlyMap<string, BackupChainState>,
): Promise<RecoveryWindow[]> {
  const graph = new RestoreGraph(manifests, files);
  const states = known ?? (await readChainStates(storage, files));
  const spans: RecoveryWindow[] = [];
  for (const chain of graph.chains) {
    const state = states.get(chain.id);
    if (state === undefined) continue;
    for (const window of graph.windows(chain)) {
      const { base, revision: to } = window;
      const fault = to === state.revision ? state.fault : undefined;
      const until = new Date(await readStoredUntilMs(storage, files, window, state)).toISOString();
      spans.push({
        clusterId: base.clusterId,
        line: chain.id,
        from: backupRevision(base),
        to,
        since: base.time,
        until,
        ...(fault && { fault }),
      });
    }
  }
  return spans.sort((a, b) => (a.since < b.since ? -1 : 1));
}

export const formatRecoveryWindow = ({ clusterId, from, to, since, until, fault }: RecoveryWindow): string =>
  `any moment from ${since} (revision ${from}) to ${until} (revision ${to}), cluster ${clusterId}${fault === undefined ? '' : `; ${fault}`}`;

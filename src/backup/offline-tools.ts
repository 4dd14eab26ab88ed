import type { checkSnapshotRestorable } from '../server/offline/check-snapshot.ts';
import type { restoreSnapshot } from '../server/offline/restore.ts';
import type { OfflineToolContext } from '../server/offline/tool-context.ts';

/** The offline tools that check and restore snapshots, and the disk, clock and log that they run with. */
export interface OfflineTools {
  readonly offline: {
    readonly checkSnapshotRestorable: typeof checkSnapshotRestorable;
    readonly restoreSnapshot: typeof restoreSnapshot;
  };
  readonly tool: OfflineToolContext;
}

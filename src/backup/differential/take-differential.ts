/** Fetches from a member what its store has gained since a full backup. */
import { Backup } from '../../api/gen/tsetcdpb.ts';
import { Code, RpcError } from '../../api/status.ts';
import { receiveSnapshotStream, type SnapshotSource } from '../../ops/snapshot-stream.ts';
import { encodeDifferentialHeader, type FullBackupRef } from './differential-backup.ts';
import { RetainedRowSet, TooManyRetainedRowsError } from './retained-rows.ts';

/** A compaction restarts a differential backup. After this many attempts, take a full one. */
const attemptsMax = 3;

/**
 * Writes a differential backup.
 * @returns false, with nothing written, if the member cannot provide one (for example etcd or an older tsetcd)
 * @throws RpcError, OperationError if the connection breaks during the transfer
 */
export async function takeDifferentialBackup(
  source: SnapshotSource,
  {
    since,
    write,
    stop,
  }: { readonly since: FullBackupRef; readonly write: (bytes: Uint8Array) => void; readonly stop: AbortSignal },
): Promise<boolean> {
  // An empty store is at revision 1, without a row.
  const revision = Math.max(1, since.revision);
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const kept = new RetainedRowSet();
    let hasBegun = false;
    try {
      await receiveSnapshotStream(
        source,
        Backup.changes,
        { revision },
        {
          take: (m) => {
            kept.add(m.kept);
            if (m.blob.length === 0) return;
            if (!hasBegun) write(encodeDifferentialHeader(since, m.compacted, kept));
            hasBegun = true;
            write(m.blob);
          },
          signal: stop,
        },
      );
      return true;
    } catch (error) {
      if (hasBegun || !(error instanceof RpcError || error instanceof TooManyRetainedRowsError)) throw error;
      if (!(error instanceof RpcError) || error.code !== Code.Aborted) return false;
    }
  }
  return false;
}

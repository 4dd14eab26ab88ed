/** Gets from a member what its store has beyond a whole backup. */
import { Backup } from '../../api/gen/tsetcdpb.ts';
import { Code, RpcError } from '../../api/status.ts';
import { receiveSnapshotStream, type SnapshotSource } from '../../ops/snapshot-stream.ts';
import { encodeDifferentialHeader, type FullBackupRef } from './differential-backup.ts';
import { RetainedRowSet, TooManyRetainedRowsError } from './retained-rows.ts';

/** A compaction makes the member begin anew. After this many, take a whole backup. */
const attemptsMax = 3;

/**
 * Writes a difference. @returns false if the member cannot give one, because it is an etcd or an
 * older tsetcd, for example; nothing was written then
 * @throws RpcError, OperationError if the connection breaks in the middle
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

/**
 * The Backup service: sends the changes since an earlier snapshot, so that a backup need not copy everything each time.
 * It is a tsetcd extension.
 */
import { Backup, type ChangesRequest } from '../../api/gen/tsetcdpb.ts';
import { Code, errors, RpcError } from '../../api/status.ts';
import { emptyBytes } from '../../base/bytes.ts';
import { listRowsKeptByCompaction, RetainedRowsChangedError } from '../mvcc/retained-rows.ts';
import type { ServiceContext } from './context.ts';
import { streamSnapshotToClient } from './snapshot-stream.ts';
import type { GuardedStreamRequest } from './stream-scope.ts';

export function registerBackupService(context: ServiceContext): void {
  const { member, snapshots } = context;
  context.stream(
    Backup.changes,
    (scope) => {
      let guarded: GuardedStreamRequest<ChangesRequest> | undefined;
      scope.onRequest = (request) => (guarded = request);
      scope.call.onHalfClose = () => {
        const request = scope.over ? undefined : guarded?.open();
        if (request === undefined) return;
        const { revision } = request;
        if (revision < 1 || revision > member.kv.currentRev) return scope.fail(errors.futureRev);
        // Read the compacted revision in the same event-loop turn in which the snapshot is opened, so that the two
        // match.
        const compacted = Math.max(0, member.kv.compactRev);
        const store = {
          get backend() {
            return member.backend;
          },
          get compactRev() {
            return member.kv.compactRev;
          },
        };
        void streamSnapshotToClient(context, scope, {
          open: () => snapshots.open(revision),
          before: async (send) => {
            try {
              for await (const kept of listRowsKeptByCompaction(store, revision, member.clock)) {
                if (scope.over) return;
                await send({ compacted, kept, blob: emptyBytes, remainingBytes: 0 });
              }
            } catch (error) {
              throw error instanceof RetainedRowsChangedError
                ? new RpcError({ code: Code.Aborted, message: error.message })
                : error;
            }
          },
          message: (blob, remainingBytes) => ({ compacted, kept: emptyBytes, blob, remainingBytes }),
        });
      };
    },
    { learner: true },
  );
}

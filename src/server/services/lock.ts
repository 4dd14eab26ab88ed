/**
 * The Lock service. Callers queue by the create revision of their keys `name/<lease>`; the lowest
 * one owns the lock.
 *
 * The owner's key is deleted with its lease, so the service checks that the key still exists before
 * it returns the lock (G-LK-1). When a caller stops waiting, its key is deleted.
 */
import { Lock } from '../../api/gen/methods.ts';
import { errors, RpcError } from '../../api/status.ts';
import { waitForEarlierWaiters } from '../../client/concurrency/wait-queue.ts';
import type { LockElectionContext } from './concurrency-calls.ts';

export function registerLockService(calls: LockElectionContext): void {
  calls.unary(Lock.lock, (client, request, disconnected) =>
    calls.enqueueAndWait(client, request, disconnected, async ({ prefix, key, revision, owner, response }) => {
      if (owner?.createRevision === revision) return { header: response.header, key };
      await waitForEarlierWaiters(client, prefix, revision, disconnected);
      const { kvs, header } = await client.get(key);
      if (kvs[0]?.createRevision !== revision) throw new RpcError(errors.sessionExpired);
      return { header, key };
    }),
  );
  calls.unary(Lock.unlock, async (client, { key }) => ({ header: (await client.delete(key)).header }));
}

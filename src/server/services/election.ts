/**
 * The Election service. Each candidate has a key `name/<lease>`; the oldest key belongs to the
 * leader, and its value is what the leader proclaims.
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { Election } from '../../api/gen/methods.ts';
import type { LeaderKey, LeaderRequest, LeaderResponse } from '../../api/gen/v3electionpb.ts';
import { errors, RpcError } from '../../api/status.ts';
import { equalBytes } from '../../base/bytes.ts';
import { compare, op, type Txn } from '../../client/txn.ts';
import type { Client } from '../../client/client.ts';
import { getElectionLeader, observeLeaderWithHeaders } from '../../client/concurrency/election.ts';
import { waitForEarlierWaiters } from '../../client/concurrency/wait-queue.ts';
import { type LockElectionContext, ensureSessionLease, waitQueuePrefix, toUnknownStatus } from './concurrency-calls.ts';
import type { StreamCallScope } from './stream-scope.ts';

export function registerElectionService(calls: LockElectionContext): void {
  calls.unary(Election.campaign, (client, request, disconnected) =>
    calls.enqueueAndWait(client, request, disconnected, async ({ prefix, key, revision, lease, owner, response }) => {
      const leader = { name: request.name, key, rev: revision, lease };
      // A waiting key was written by `enqueueAndWait`. Another write would keep it from being deleted.
      const former = owner?.createRevision === revision ? response.responses[0]?.responseRange?.kvs[0] : undefined;
      if (former !== undefined && !equalBytes(former.value, request.value))
        await proclaim(client, leader, request.value);
      await waitForEarlierWaiters(client, prefix, revision, disconnected);
      if (owner?.createRevision !== revision) {
        // Check that the candidate's key still exists, since it is deleted when its lease expires. etcd skips this
        // check, and would report the candidate as elected alongside the real leader.
        const own = await client.getOne(key);
        if (own?.createRevision !== revision) throw new RpcError(errors.electionNotLeader);
      }
      // Return the header of the response that wrote the candidate's key, however long the election took.
      return { header: response.header, leader };
    }),
  );
  calls.unary(Election.proclaim, async (client, request) => {
    const leader = await resolveLeaderKey(client, request.leader);
    return { header: await proclaim(client, leader, request.value) };
  });
  calls.unary(Election.resign, async (client, request) => {
    const leader = await resolveLeaderKey(client, request.leader);
    const { header } = await txnIfLeader(client, leader).then(op.delete(leader.key)).commit();
    return { header };
  });
  calls.unary(Election.leader, async (client, { name }) => {
    const { header, kvs } = await getElectionLeader(client, waitQueuePrefix(name));
    if (kvs[0] === undefined) throw new RpcError(errors.electionNoLeader);
    return { header, kv: kvs[0] };
  });
  calls.context.stream(Election.observe, (scope) => {
    scope.onRequest = (guarded) => {
      const request = guarded.open();
      if (request !== undefined) void observe(calls, scope, request);
    };
  });
}

/** Returns the request's `LeaderKey`. If the key names no lease, grants a new lease and fills in its ID. */
async function resolveLeaderKey(client: Client, leader: LeaderKey | undefined): Promise<LeaderKey> {
  if (leader === undefined) throw new RpcError(errors.electionLeaderMissing);
  return { ...leader, lease: await ensureSessionLease(client, leader.lease) };
}

/** A transaction on the condition that the key is still the one that the leader created. */
function txnIfLeader(client: Client, { key, rev }: LeaderKey): Txn {
  return client.txn().if(compare.createRevision(key, '=', rev));
}

async function proclaim(client: Client, leader: LeaderKey, value: Uint8Array): Promise<ResponseHeader> {
  const { succeeded, header } = await txnIfLeader(client, leader)
    .then(op.put(leader.key, value, { lease: leader.lease }))
    .commit();
  if (!succeeded) throw new RpcError(errors.electionNotLeader);
  return header;
}

/** Sends each leader and each value it proclaims, in order of revision. */
async function observe(
  calls: LockElectionContext,
  scope: StreamCallScope<LeaderRequest, LeaderResponse>,
  { name }: LeaderRequest,
): Promise<void> {
  const abort = new AbortController();
  let drained = (): void => {};
  scope.call.onDrain = () => drained();
  scope.onStreamEnd(() => {
    abort.abort();
    drained();
  });
  const { auth } = calls.context.member;
  const [wasEnabled, authRevision] = [auth.enabled, auth.revision];
  const client = calls.client(scope.call);
  try {
    for await (const response of observeLeaderWithHeaders(client, waitQueuePrefix(name), { signal: abort.signal }))
      if (!scope.call.send(response) && !scope.over) await new Promise<void>((resolve) => (drained = resolve));
  } catch (error) {
    if (toUnknownStatus(error) === errors.stopped) scope.fail(errors.stopped);
    // An observer that has lost its access gets the permission error.
    else if (error instanceof RpcError && (auth.enabled !== wasEnabled || auth.revision !== authRevision))
      scope.fail(error.status);
  }
  // As in etcd: if the server cannot observe, for example without permission, the stream ends
  // without an error.
  scope.end();
}

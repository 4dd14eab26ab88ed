import type { MemberPromoteResponse } from '../api/gen/etcdserverpb.ts';
import { Cluster } from '../api/gen/methods.ts';
import { isForwardedPromoteError } from '../client/forwarded-promote-error.ts';
import { findRpcErrorCause } from '../bulk/txn-splitter.ts';
import { checkCluster } from '../client/health/cluster-check.ts';
import { clientOptionsFromFlags } from '../commands/cli/client-options.ts';
import type { CommandInvocation } from '../commands/cli/invocation.ts';

/** Gives a learner its vote. Asks the leader itself when a follower cannot. @throws CommandError */
export async function promoteLearner(inv: CommandInvocation, ID: bigint): Promise<MemberPromoteResponse> {
  try {
    return await inv.call(Cluster.memberPromote, { ID });
  } catch (error) {
    if (!inv.isTsetcd || !isForwardedPromoteError(findRpcErrorCause(error))) throw error;
    const client = await inv.client();
    const { endpoints } = client;
    // A gRPC proxy does not tell who leads.
    const found = await checkCluster({ ...(await clientOptionsFromFlags(inv.flags)), endpoints }).catch(
      () => undefined,
    );
    const endpoint = found?.members.find((m) => m.id === found.leader)?.endpoint;
    if (endpoint === undefined) throw error;
    client.endpoints = [endpoint];
    try {
      return await inv.call(Cluster.memberPromote, { ID });
    } finally {
      client.endpoints = endpoints;
    }
  }
}

import type { MemberPromoteResponse } from '../api/gen/etcdserverpb.ts';
import { Cluster } from '../api/gen/methods.ts';
import { isForwardedPromoteError } from '../client/failover/forwarded-promote-error.ts';
import { findRpcErrorCause } from '../bulk/txn-splitter.ts';
import { checkCluster } from '../client/health/cluster-check.ts';
import { type ClusterAccess, callCluster } from './cluster-access.ts';

/** Promotes a learner. Contacts the leader directly if a follower cannot handle the request. @throws OperationError */
export async function promoteLearner(cluster: ClusterAccess, ID: bigint): Promise<MemberPromoteResponse> {
  try {
    return await callCluster(cluster, Cluster.memberPromote, { ID });
  } catch (error) {
    if (cluster.isEtcdctl || !isForwardedPromoteError(findRpcErrorCause(error))) throw error;
    const client = await cluster.client();
    const { endpoints } = client;
    // A gRPC proxy does not report which member is the leader.
    const found = await checkCluster({ ...(await cluster.clientOptions()), endpoints }).catch(() => undefined);
    const endpoint = found?.members.find((m) => m.id === found.leader)?.endpoint;
    if (endpoint === undefined) throw error;
    client.endpoints = [endpoint];
    try {
      return await callCluster(cluster, Cluster.memberPromote, { ID });
    } finally {
      client.endpoints = endpoints;
    }
  }
}

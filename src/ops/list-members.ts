import type { MemberListResponse } from '../api/gen/etcdserverpb.ts';
import { Cluster } from '../api/gen/methods.ts';
import { Code } from '../api/status.ts';
import { etcdErrorName, ignoreRpcError } from '../client/errors.ts';
import { isGrpcProxyMemberList, askForMembers } from '../client/health/member-list.ts';
import { findRpcErrorCause } from '../bulk/txn-splitter.ts';
import { OperationError } from '../base/operation-error.ts';
import { type ClusterAccess, callCluster } from './cluster-access.ts';

/**
 * Lists the members with a linearizable request. A partitioned member responds only after a timeout; each endpoint is
 * then queried separately, and the command continues with those that respond.
 *
 * @throws OperationError if none responds
 */
export async function listMembers(cluster: ClusterAccess): Promise<MemberListResponse> {
  try {
    return await callCluster(cluster, Cluster.memberList, { linearizable: true });
  } catch (error) {
    const client = await cluster.client();
    const { endpoints } = client;
    if (cluster.isEtcdctl || endpoints.length < 2 || findRpcErrorCause(error)?.code !== Code.DeadlineExceeded)
      throw error;
    const answers = await Promise.all(
      endpoints.map(async (endpoint) => {
        const asked = askForMembers(await cluster.connect(endpoint), true, { timeoutMs: cluster.timeoutMs });
        return { endpoint, list: await asked.catch(ignoreRpcError) };
      }),
    );
    const first = answers.find((a) => a.list !== undefined)?.list;
    if (first === undefined) throw error;
    client.endpoints = answers.filter((a) => a.list !== undefined).map((a) => a.endpoint);
    return first;
  }
}

/**
 * Like `listMembers`, for callers that use the list to work out which members remain after a change.
 * @throws OperationError also if a gRPC proxy responds, since it does not report the real members
 */
export async function listMembersRejectingProxy(cluster: ClusterAccess): Promise<MemberListResponse> {
  const list = await listMembers(cluster);
  if (!isGrpcProxyMemberList(list.members)) return list;
  const { endpoints } = await cluster.client();
  throw new OperationError(
    'failed',
    `a gRPC proxy answers at ${endpoints.join(', ')}, and does not list the real members: give the endpoints of members`,
    { reason: 'endpointIsProxy' },
  );
}

/** Whether the queried member itself is unreachable. A rejection or a timeout does not show that. */
export function isMemberUnreachableError(error: unknown): boolean {
  const cause = findRpcErrorCause(error);
  if (cause?.code !== Code.Unavailable && cause?.code !== Code.Canceled) return false;
  return (['unknown', 'stopped', 'contextCanceled'] as const).some((reason) => reason === etcdErrorName(cause.status));
}

import type { MemberListResponse } from '../api/gen/etcdserverpb.ts';
import { Cluster } from '../api/gen/methods.ts';
import { Code, RpcError } from '../api/status.ts';
import type { CommandInvocation } from '../commands/cli/invocation.ts';
import { CommandError, ExitCode } from '../commands/process/exit.ts';
import { etcdErrorName } from '../client/errors.ts';
import { isGrpcProxyMemberList } from '../client/health/member-list.ts';
import { findRpcErrorCause } from '../bulk/txn-splitter.ts';
import { createEndpointClient } from '../commands/cluster/each-endpoint.ts';

/**
 * Lists the members that a majority agrees on. A member without a connection to the others answers
 * only after a timeout. Then each endpoint is asked separately, and the command continues with
 * those that answer.
 *
 * @throws CommandError if none answers
 */
export async function listMembers(inv: CommandInvocation): Promise<MemberListResponse> {
  try {
    return await inv.call(Cluster.memberList, { linearizable: true });
  } catch (error) {
    const client = await inv.client();
    const { endpoints } = client;
    if (!inv.isTsetcd || endpoints.length < 2 || findRpcErrorCause(error)?.code !== Code.DeadlineExceeded) throw error;
    const answers = await Promise.all(
      endpoints.map(async (endpoint) => ({ endpoint, list: await listMembersAt(inv, endpoint) })),
    );
    const first = answers.find((a) => a.list !== undefined)?.list;
    if (first === undefined) throw error;
    client.endpoints = answers.filter((a) => a.list !== undefined).map((a) => a.endpoint);
    return first;
  }
}

/**
 * The same, for whoever judges by the list which members a change leaves.
 * @throws CommandError also if a gRPC proxy answers, since it does not tell who the members are
 */
export async function listMembersRejectingProxy(inv: CommandInvocation): Promise<MemberListResponse> {
  const list = await listMembers(inv);
  if (!isGrpcProxyMemberList(list.members)) return list;
  const { endpoints } = await inv.client();
  throw new CommandError(
    ExitCode.Error,
    `a gRPC proxy answers at ${endpoints.join(', ')}, and does not tell who the members are: give the endpoints of members`,
  );
}

async function listMembersAt(inv: CommandInvocation, endpoint: string): Promise<MemberListResponse | undefined> {
  const client = await createEndpointClient(inv, endpoint);
  try {
    return await client.call(Cluster.memberList, { linearizable: true }, { timeoutMs: inv.commandTimeoutMs });
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  } finally {
    client.close();
  }
}

/**
 * Whether the asked member itself has gone away. A refusal, or an answer that is late, does not
 * show that.
 */
export function isMemberUnreachableError(error: unknown): boolean {
  const cause = findRpcErrorCause(error);
  if (cause?.code !== Code.Unavailable && cause?.code !== Code.Canceled) return false;
  return (['unknown', 'stopped', 'contextCanceled'] as const).some((reason) => reason === etcdErrorName(cause.status));
}

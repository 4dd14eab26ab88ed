import type { MethodDef } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { RpcError } from '../api/status.ts';
import { OperationError } from '../base/operation-error.ts';
import type { Client } from '../client/client.ts';
import { LeaseExpiredError, WatchCanceledError } from '../client/errors.ts';
import type { ClientOptions } from '../client/options.ts';
import { formatRpcError } from '../client/rpc-error-text.ts';

/** How an operation connects to a cluster. */
export interface ClusterAccess {
  /** Time limit of one call. */
  readonly timeoutMs: number;
  /** Time limit of a download; undefined for none. */
  readonly streamTimeoutMs: number | undefined;
  /** Send only what etcdctl would send: do not try other members after a failure. */
  readonly isEtcdctl: boolean;
  /** The shared client for all endpoints. The caller must not close it. */
  client(): Promise<Client>;
  /** Options for further clients with the same certificates and login. */
  clientOptions(): Promise<ClientOptions>;
  /** Creates a client for one endpoint. The caller closes it. */
  connect(endpoint: string): Promise<Client>;
  /** The endpoints as configured; contacts no member. */
  configuredEndpoints(): Promise<readonly string[]>;
  /** The endpoints to query individually: the configured ones, or those of all members. */
  targetEndpoints(): Promise<readonly string[]>;
}

/** Sends one call with the shared client. @throws OperationError */
export async function callCluster<Req, Res>(
  cluster: ClusterAccess,
  method: MethodDef<Req, Res>,
  request: MessageInit<Req>,
): Promise<Res> {
  const client = await cluster.client();
  try {
    return await client.call(method, request, { timeoutMs: cluster.timeoutMs });
  } catch (error) {
    throw toOperationError(error);
  }
}

/** Gives a failed call, or a lost lease or watch, a message for the user. Other errors are returned unchanged. */
export function toOperationError(error: unknown): Error {
  if (error instanceof LeaseExpiredError || error instanceof WatchCanceledError)
    return new OperationError('failed', error.message, { cause: error });
  if (error instanceof RpcError) return new OperationError('failed', formatRpcError(error), { cause: error });
  return error instanceof Error ? error : new Error(String(error));
}

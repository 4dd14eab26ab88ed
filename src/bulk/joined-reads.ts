/** Sends concurrent reads as one transaction, since a call costs far more than a short read. */
import type { RangeRequest, RangeResponse } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import { markOptional } from '../api/optional-call.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { isTimeoutOrUnavailable, type RpcCaller } from './txn-splitter.ts';

type WaitingRead = PromiseWithResolvers<RangeResponse> & {
  readonly request: MessageInit<RangeRequest>;
  readonly options: Parameters<RpcCaller['call']>[2];
};

/** Returns a caller that joins the reads of one turn of the event loop. Each read still has its own result or error. */
export function joinReads(caller: RpcCaller): RpcCaller {
  const waiting: WaitingRead[] = [];
  const read = (request: WaitingRead['request'], options: WaitingRead['options']): Promise<RangeResponse> => {
    const one = { ...Promise.withResolvers<RangeResponse>(), request, options };
    if (waiting.push(one) === 1) setImmediate(() => void sendReads(caller, waiting.splice(0)));
    return one.promise;
  };
  return {
    commandTimeoutMs: caller.commandTimeoutMs,
    call: (method, request, options) =>
      method.path === KV.range.path
        ? (read(request as MessageInit<RangeRequest>, options) as Promise<never>)
        : caller.call(method, request, options),
  };
}

async function sendReads(caller: RpcCaller, reads: readonly WaitingRead[]): Promise<void> {
  try {
    const success = reads.map(({ request }) => ({ requestRange: request }));
    const { header, responses } = await caller.call(KV.txn, { success }, markOptional({}));
    for (const [i, { resolve }] of reads.entries())
      resolve({ ...(responses[i]?.responseRange as RangeResponse), header });
  } catch (error) {
    // One read may have failed all, as by a compacted revision or a missing permission.
    for (const { request, options, resolve, reject } of reads)
      if (isTimeoutOrUnavailable(error)) reject(error);
      else resolve(caller.call(KV.range, request, options));
  }
}

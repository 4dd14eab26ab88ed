/** Runs each test case of `write-rows.ts` once per write that it makes, delaying or dropping that write's response. */
import { Code, RpcError } from '../../../src/api/status.ts';
import { Client, Session } from '../../../src/client/index.ts';
import { type ChannelFactory, parseEndpoint } from '../../../src/client/options.ts';
import { isWriteRequest } from '../../../src/client/failover/retry.ts';
import { sleepOrCancel } from '../../../src/client/timers.ts';
import { transports } from '../../../src/client/transports.ts';
import { type WriteCell, type WriteRow, writeRows } from './write-rows.ts';

const lateMs = 8000;
export const writeColumns = {
  'the response comes 8 s late': 'late',
  'the write applied, but its response was lost': 'lost',
} as const;
type Fault = 'late' | 'lost';

let cellCount = 0;

/** Runs all test cases with `fault` injected into each write in turn. Returns the failures. */
export async function runWriteColumn(fault: Fault, endpoint: string): Promise<string[]> {
  const cells: Promise<string[]>[] = [];
  for (const [label, row] of Object.entries(writeRows)) {
    const writes = await runCell(row, endpoint, fault, Infinity);
    for (let nth = 1; nth <= writes; nth++) {
      cells.push(
        runCell(row, endpoint, fault, nth).then(
          () => [],
          (error) => [`${label}, write ${nth}: ${error}`],
        ),
      );
      // Run the cases with a lost response one by one. Those with a late response mostly wait, so they can overlap.
      if (fault === 'lost') await cells.at(-1);
    }
  }
  return (await Promise.all(cells)).flat();
}

/**
 * Runs one test case over two connections to one member, and injects `fault` into its `nth` write. Returns the number
 * of writes.
 */
async function runCell(row: WriteRow, endpoint: string, fault: Fault, nth: number): Promise<number> {
  // Start at -1, so that granting the session's lease is not counted as a write.
  let writes = -1;
  const connect: ChannelFactory = (_, channelOptions) => {
    const channel = transports['grpc-js'](parseEndpoint(endpoint, false), channelOptions);
    const unary = channel.unary.bind(channel);
    let heldUntil = 0;
    channel.unary = async (method, request, options) => {
      const response = await unary(method, request, options);
      if (isWriteRequest(method, request) && ++writes === nth) {
        if (fault === 'lost') throw new RpcError({ code: Code.Unavailable, message: 'connection lost' });
        heldUntil = performance.now() + lateMs;
      }
      // A delayed response also delays all later responses on its connection, including those to health checks.
      const [waitMs, timeoutMs] = [heldUntil - performance.now(), options?.timeoutMs ?? Infinity];
      if (waitMs > 0) await sleepOrCancel(Math.min(waitMs, timeoutMs), options?.signal);
      if (waitMs > timeoutMs) throw new RpcError({ code: Code.DeadlineExceeded, message: 'context deadline exceeded' });
      return response;
    };
    return channel;
  };
  const mayReject: WriteCell['mayReject'] = (step) =>
    step().catch((error) => (error.message === 'connection lost' && !error.unsent ? undefined : Promise.reject(error)));
  const client = new Client({ endpoints: ['a', 'b'], connect });
  try {
    await row({ client, session: await Session.create(client), name: `write-${cellCount++}-`, mayReject });
    return writes;
  } finally {
    client.close();
  }
}

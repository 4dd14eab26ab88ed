/** The recovery table's columns in which one response is late or lost. Each row runs once for each of its writes. */
import { Code, RpcError } from '../../../src/api/status.ts';
import { Client, Session } from '../../../src/client/index.ts';
import { type ChannelFactory, parseEndpoint } from '../../../src/client/options.ts';
import { isWriteRequest } from '../../../src/client/retry.ts';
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

/** @returns the cells that failed */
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
      // Only cells with a late response run concurrently, since they mostly wait.
      if (fault === 'lost') await cells.at(-1);
    }
  }
  return (await Promise.all(cells)).flat();
}

/** Runs a row over two connections to one member, with the fault at its `nth` write. @returns the number of writes */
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
      // Later responses on this connection, such as those to probes, wait behind it.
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

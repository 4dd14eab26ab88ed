/**
 * `backup run --continuous`: connects the recorder (`recorder.ts`) to the command line, the cluster and the storage.
 */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { leaderlessPauseMs, type PacedCallOptions } from '../../client/failover/call-retrier.ts';
import { Client } from '../../client/client.ts';
import { hedgeAttempts } from '../../client/failover/hedge.ts';
import { PassThroughLayer } from '../../client/layers/layer.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { toBackupCommandError, withStorage, type StorageFlags } from './open-storage.ts';
import { record, type RecorderOptions } from '../../backup/continuous/recorder.ts';
import type { EndpointCheck } from '../../backup/continuous/endpoint-check.ts';
import { clientOptionsFromFlags } from '../cli/connection/client-options.ts';

/**
 * The interval at which watch events are processed in a batch, in ms. Waking up for each event would cost more CPU time
 * than all other work. Batching delays every response on a connection, so the watch uses a separate connection. The
 * recorded time of a change is accurate to this interval plus the member's own batching delay (`memberGatherMs`).
 */
const batchIntervalMs = 250;
/**
 * How long a call waits for one member before it is also sent to the next, in ms. Detecting that a member hangs would
 * take several seconds, and the backup of new changes would wait that long.
 */
const hedgeDelayMs = 1000;
/** How often a call is repeated while there is no leader, in ms. Several calls poll at once, and each is hedged. */
const leaderPollMs = 500;

/**
 * Records a continuous backup until it is told to stop.
 * @returns whether all changes that the cluster acknowledged before the stop were saved to the backup location
 */
export async function runContinuousBackup(
  inv: CommandInvocation<StorageFlags>,
  { endpointCheck, ...options }: Omit<RecorderOptions, 'log'> & { readonly endpointCheck?: EndpointCheck },
): Promise<boolean> {
  // The timers of a `Clock` do not keep the process alive.
  const keepAlive = setInterval(() => undefined, 2 ** 30);
  // Create the backup directory only when the location is first opened. If the directory disappears later, its disk has
  // been unmounted, so it must not be created again.
  let make = true;
  return record({ ...options, log: (line) => writeStderr(`${line}\n`) }, (work) =>
    withStorage(
      inv,
      'to',
      async (context) => {
        const { storage, tool } = context;
        make = false;
        const leaseClient = new Client(new RequireLeaderLayer((await inv.client()).connection));
        // The backup covers the whole cluster, even if the user's commands are limited to a namespace.
        const watchOptions = await clientOptionsFromFlags(inv.flags, {
          denials: inv.denials,
          gatherMs: batchIntervalMs,
        });
        const watching = new Client(watchOptions);
        const client = new Client(new HedgedReadLayer(leaseClient.connection));
        await work({
          storage,
          disk: tool.disk,
          client,
          leaseClient,
          watch: { connection: watching.connection, dialMs: watchOptions.connectTimeoutMs ?? 0 },
          timeoutMs: inv.commandTimeoutMs,
          checkEndpoints: async (stop) => endpointCheck?.checkProxy(context, client, stop),
          explain: (error) => toBackupCommandError(error),
        }).finally(() => watching.close());
      },
      { make },
    ),
  ).finally(() => clearInterval(keepAlive));
}

/**
 * Makes a member without a leader reject calls immediately, so that another member serves them. Otherwise calls to a
 * partitioned member would time out, and the backup could not start.
 */
class RequireLeaderLayer extends PassThroughLayer {
  override call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions = {},
  ): Promise<Res> {
    const metadata = { ...options.metadata, hasleader: 'true' };
    const paced: PacedCallOptions = { ...options, metadata, [leaderlessPauseMs]: leaderPollMs };
    return this.below.call(method, request, paced);
  }
}

/** Sends reads to further members if the first does not respond quickly. The first response wins. */
class HedgedReadLayer extends PassThroughLayer {
  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions = {},
  ): Promise<Res> {
    const given = options.signal === undefined ? [] : [options.signal];
    const query = (_: number, signal: AbortSignal): Promise<Res> =>
      this.below.call(method, request, { ...options, signal: AbortSignal.any([signal, ...given]) });
    return (await hedgeAttempts(this.endpoints.length, hedgeDelayMs, query)) as Res;
  }
}

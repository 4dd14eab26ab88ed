/** `backup run --continuous`: connects the recorder (`recorder.ts`) to the command line, the cluster and the storage. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Client } from '../../client/client.ts';
import { hedgeAttempts } from '../../client/hedge.ts';
import { PassThroughLayer } from '../../client/layers/layer.ts';
import { collectGarbageOnGrowthOnly } from '../../host/heap.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { clientOptionsFromFlags } from '../cli/client-options.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { toBackupCommandError, withStorage } from './open-storage.ts';
import { record, type RecorderOptions } from '../../backup/continuous/recorder.ts';

/**
 * How often changes are processed, ms. To wake up for each one would take more CPU time than all
 * the rest. The watch has a connection of its own, so that no other answer waits. The times of
 * changes are correct to this and `memberGatherMs` together.
 */
const batchIntervalMs = 250;
/**
 * How long a call waits for one member before the next one is asked, too, ms. A member that hangs is
 * known as such only after seconds, and changes wait for these calls.
 */
const hedgeDelayMs = 1000;

/** Runs until the signal. @returns whether the storage has all changes that were acknowledged by then */
export async function runContinuousBackup(
  inv: CommandInvocation,
  options: Omit<RecorderOptions, 'log'>,
): Promise<boolean> {
  collectGarbageOnGrowthOnly();
  // The timers of a `Clock` do not keep the process alive.
  const keepAlive = setInterval(() => undefined, 2 ** 30);
  // If the directory existed earlier and is gone, its disk is no longer mounted. So do not create it again.
  let make = true;
  return record({ ...options, log: (line) => writeStderr(`${line}\n`) }, (work) =>
    withStorage(
      inv,
      'to',
      async ({ place, tool, backups, offline }) => {
        make = false;
        const leaseClient = new Client(new RequireLeaderLayer((await inv.client()).connection));
        // The backup contains the whole cluster, also if the user's commands see one namespace.
        const watchOptions = await clientOptionsFromFlags(inv.flags, batchIntervalMs);
        const watching = new Client(watchOptions);
        await work({
          place,
          disk: tool.disk,
          client: new Client(new HedgedReadLayer(leaseClient.connection)),
          leaseClient,
          watch: { connection: watching.connection, dialMs: watchOptions.connectTimeoutMs ?? 0 },
          timeoutMs: inv.commandTimeoutMs,
          explain: (error) => toBackupCommandError(error, backups, offline),
        }).finally(() => watching.close());
      },
      { make },
    ),
  ).finally(() => clearInterval(keepAlive));
}

/**
 * A member that knows no leader refuses these calls at once, and another one answers. Otherwise, a
 * member that is cut off from the others would let them time out, and no run could begin.
 */
class RequireLeaderLayer extends PassThroughLayer {
  override call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions = {},
  ): Promise<Res> {
    return this.below.call(method, request, { ...options, metadata: { ...options.metadata, hasleader: 'true' } });
  }
}

/** Sends reads to several members if the first one does not answer soon. The first answer counts. */
class HedgedReadLayer extends PassThroughLayer {
  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions = {},
  ): Promise<Res> {
    const given = options.signal === undefined ? [] : [options.signal];
    const ask = (_: number, signal: AbortSignal): Promise<Res> =>
      this.below.call(method, request, { ...options, signal: AbortSignal.any([signal, ...given]) });
    return (await hedgeAttempts(this.endpoints.length, hedgeDelayMs, ask)) as Res;
  }
}

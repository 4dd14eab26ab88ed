/** `backup run --continuous`: connects the recorder (`recorder.ts`) to the command line, the cluster and the storage. */
import type { MethodDef } from '../../../api/gen/methods.ts';
import type { Init } from '../../../api/proto-io.ts';
import { Client } from '../../../client/client.ts';
import { firstAnswer } from '../../../client/first-answer.ts';
import { PassLayer } from '../../../client/layer.ts';
import { collectWhenGrown } from '../../../host/heap.ts';
import type { CallOptions } from '../../../wire/channel.ts';
import { clientOptions } from '../../cli/client-options.ts';
import type { Invocation } from '../../cli/invocation.ts';
import { stderr } from '../../process/output.ts';
import { failure, withPlace } from '../open-place.ts';
import { record, type RecorderOptions } from './recorder.ts';

/**
 * How often changes are processed, ms. To wake up for each one would take more CPU time than all
 * the rest. The watch has a connection of its own, so that no other answer waits. The times of
 * changes are correct to this and `memberGatherMs` together.
 */
const gatherMs = 250;
/**
 * How long a call waits for one member before the next one is asked, too, ms. A member that hangs is
 * known as such only after seconds, and changes wait for these calls.
 */
const nextAskMs = 1000;

/** Runs until the signal. @returns whether the storage has all changes that were acknowledged by then */
export async function runContinuous(inv: Invocation, options: Omit<RecorderOptions, 'log'>): Promise<boolean> {
  collectWhenGrown();
  // The timers of a `Clock` do not keep the process alive.
  const keepAlive = setInterval(() => undefined, 2 ** 30);
  // If the directory existed earlier and is gone, its disk is no longer mounted. So do not create it again.
  let make = true;
  return record({ ...options, log: (line) => stderr(`${line}\n`) }, (work) =>
    withPlace(
      inv,
      'to',
      async ({ place, tool, backups, offline }) => {
        make = false;
        const leaseClient = new Client(new WithLeader((await inv.client()).connection));
        // The backup contains the whole cluster, also if the user's commands see one namespace.
        const watchOptions = await clientOptions(inv.flags, gatherMs);
        const watching = new Client(watchOptions);
        await work({
          place,
          disk: tool.disk,
          client: new Client(new Hedged(leaseClient.connection)),
          leaseClient,
          watch: { connection: watching.connection, dialMs: watchOptions.connectTimeoutMs ?? 0 },
          timeoutMs: inv.commandTimeoutMs,
          explain: (error) => failure(error, backups, offline),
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
class WithLeader extends PassLayer {
  override call<Req, Res>(method: MethodDef<Req, Res>, request: Init<Req>, options: CallOptions = {}): Promise<Res> {
    return this.below.call(method, request, { ...options, metadata: { ...options.metadata, hasleader: 'true' } });
  }
}

/** Sends reads to several members if the first one does not answer soon. The first answer counts. */
class Hedged extends PassLayer {
  override async call<Req, Res>(method: MethodDef<Req, Res>, request: Init<Req>, options: CallOptions = {}): Promise<Res> {
    const given = options.signal === undefined ? [] : [options.signal];
    const ask = (_: number, signal: AbortSignal): Promise<Res> =>
      this.below.call(method, request, { ...options, signal: AbortSignal.any([signal, ...given]) });
    return (await firstAnswer(this.endpoints.length, nextAskMs, ask)) as Res;
  }
}

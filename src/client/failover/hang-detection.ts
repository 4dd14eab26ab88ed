/**
 * Probes for members that keep their connections open but do not serve: a suspended process, a lost network, a hung
 * disk, or a member that is cut off from its leader.
 */
import { Maintenance, type MethodDef, Cluster, KV } from '../../api/gen/methods.ts';
import { Code, errors, RpcError } from '../../api/status.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { Channel } from '../../wire/channel.ts';
import { decideRecovery } from './retry.ts';
import { combineAbortSignals } from '../signals.ts';
import { clientClock } from '../timers.ts';

/** How long a member has to serve a probe before it is compared with the others, ms. */
const serveTimeoutMs = 1500;
/** How long a served probe stands for further ones, ms, so that many waiting calls add little load. */
const servedValidMs = 250;
/** If more bytes than this arrive during a probe, its response is probably queued behind a large message. */
const busyLinkBytes = 4096;
/** The size of an empty gRPC message. */
const emptyMessageBytes = 5;
/** How long the member has to respond to a liveness probe, ms. */
const probeTimeoutMs = 3000;
/** The step in which the timeout of a probe is counted, ms. */
const stepMs = 250;

/**
 * Every gRPC server responds to this call immediately, if only with Unimplemented. Request and response are treated as
 * empty.
 */
const livenessProbeMethod: MethodDef = {
  ...Maintenance.status,
  path: '/grpc.health.v1.Health/Check',
  response: Maintenance.status.request,
} as MethodDef;

/** Liveness probes in progress. */
const pendingProbes = new WeakMap<object, Promise<boolean>>();

/** Probes a member over its open connection. @returns false if no data arrives on it within three seconds */
export function probeEndpointLiveness(slot: { readonly channel: Channel }): Promise<boolean> {
  let alive = pendingProbes.get(slot);
  if (alive === undefined) {
    const { bytesRead } = slot.channel;
    alive = withSteppedTimeout(probeTimeoutMs, (signal) => slot.channel.unary(livenessProbeMethod, {}, { signal }))
      // Only a timeout can mean a hang: an error response proves that the member is alive, and a lost connection fails
      // the waiting calls anyway. Other incoming data also counts as a response, since on a slow link the probe's
      // response may be queued behind a large message.
      .then(
        () => true,
        (error: unknown) => !isTimeout(error) || slot.channel.bytesRead !== bytesRead,
      )
      .finally(() => pendingProbes.delete(slot));
    pendingProbes.set(slot, alive);
  }
  return alive;
}

type ProbeResult = 'served' | 'unavailable' | 'silent';

/** Probes one member. All calls and streams that wait for it share each probe. */
export class MemberProbe {
  /** When the member was last known to serve, on the monotonic clock. */
  servedMs = -Infinity;
  readonly #channel: Channel;
  readonly #pending = new Map<string, Promise<ProbeResult>>();
  /** The bytes that `staysSilent` has sent. With thousands of waiting writes, they would look like an upload. */
  #probeBytes = 0;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  markServed(atMs: number): void {
    this.servedMs = Math.max(this.servedMs, atMs);
  }

  /** Whether the member can serve a linearizable read, for which it needs a leader and a working disk. */
  async serves(token: string | undefined): Promise<boolean> {
    if (performance.now() - this.servedMs < servedValidMs) return true;
    const metadata = { hasleader: 'true', ...(token ? { token } : {}) };
    if ((await this.#send(Cluster.memberList, { linearizable: true }, metadata)) !== 'served') return false;
    this.markServed(performance.now());
    return true;
  }

  /**
   * Whether the member holds back calls with this token, but answers others; undefined if it answers none. An etcd
   * token contains the raft index at which it was issued, and a restored cluster waits until it reaches that index.
   * @param renew  returns a newer token; undefined if the login fails
   */
  async holdsToken(token: string, renew: () => Promise<string | undefined>): Promise<boolean | undefined> {
    const result = await this.#send(KV.txn, {}, { token });
    if (result !== 'silent') return result === 'served' ? false : undefined;
    if ((await this.#send(KV.txn, {}, {})) !== 'served') return undefined;
    // A member whose store is blocked, as by a defragmentation, also answers only the calls that it refuses.
    const fresh = await renew();
    if (!fresh || (await this.#send(KV.txn, {}, { token: fresh })) !== 'served') return undefined;
    return (await this.#send(KV.txn, {}, { token })) === 'silent';
  }

  /**
   * Whether the member leaves a call unanswered for this long that needs neither a leader nor a disk. Unlike a keepalive
   * ping, the call passes through proxies. It proves nothing while large messages hold it up, in either direction.
   */
  async staysSilent(timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    const traffic = (): number =>
      (this.#channel.bytesRead ?? 0) + (this.#channel.bytesSent ?? this.#probeBytes) - this.#probeBytes;
    const bytesBefore = traffic();
    this.#probeBytes += emptyMessageBytes;
    let isExpired = false;
    await withSteppedTimeout(timeoutMs, async (expired) => {
      const both = combineAbortSignals(signal, expired);
      await this.#channel.unary(Cluster.memberList, {}, { signal: both.signal }).catch(() => undefined);
      both.release();
      isExpired = expired.aborted;
    });
    return isExpired && traffic() - bytesBefore <= busyLinkBytes;
  }

  #send<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    metadata: Record<string, string>,
  ): Promise<ProbeResult> {
    const id = `${method.name} ${metadata['token']}`;
    const bytesBefore = this.#channel.bytesRead ?? 0;
    const classify = (error: unknown): ProbeResult => {
      if ((this.#channel.bytesRead ?? 0) - bytesBefore > busyLinkBytes) return 'served';
      if (isTimeout(error)) return 'silent';
      return decideRecovery(error, 'read') === 'retry' ? 'unavailable' : 'served';
    };
    const result =
      this.#pending.get(id) ??
      withSteppedTimeout(serveTimeoutMs, (signal) => this.#channel.unary(method, request, { metadata, signal }))
        .then((): ProbeResult => 'served', classify)
        .finally(() => this.#pending.delete(id));
    this.#pending.set(id, result);
    return result;
  }
}

const isTimeout = (error: unknown): boolean => error instanceof RpcError && error.code === Code.DeadlineExceeded;

/**
 * Cancels a call after `timeoutMs`, counted in steps. A blocked event loop uses up only one step, whereas a deadline
 * would pass before the response could be read.
 */
async function withSteppedTimeout<T>(timeoutMs: number, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const expired = new AbortController();
  let leftMs = timeoutMs;
  const step = (): void => {
    if ((leftMs -= stepMs) > 0) timer = clientClock.after(stepMs, step);
    else expired.abort();
  };
  let timer = clientClock.after(stepMs, step);
  try {
    return await call(expired.signal);
  } catch (error) {
    throw expired.signal.aborted ? new RpcError(errors.contextDeadlineExceeded) : error;
  } finally {
    timer.cancel();
  }
}

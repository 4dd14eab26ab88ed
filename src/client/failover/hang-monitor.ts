/** Moves calls and streams away from a member that hangs, using the probes of `hang-detection.ts`. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { errors, RpcError } from '../../api/status.ts';
import { timerMsMax } from '../../base/timer-delay.ts';
import { needsLeader } from './retry.ts';
import { combineAbortSignals } from '../signals.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { BalancerEndpoint, EndpointBalancer } from './balancer.ts';
import type { Authenticator } from '../login.ts';
import type { ClientOptions } from '../options.ts';
import { clientClock } from '../timers.ts';

/** The interval at which a member is probed while a call waits for it, ms. */
const callProbeMs = 1000;
/**
 * A member that serves watches is probed after this time without a served call, ms. It is a little longer than the
 * interval of the watches' own check, which then stands for the probe.
 */
const streamProbeMs = 3500;
/** How long that probe waits before the member is compared with the others, ms. */
const streamPatienceMs = 1000;
/** How long a sent write waits for a frozen member, ms, unless the keepalive is set to wait longer. */
const frozenWriteMs = 20_000;
/** The part of that time that is left for detecting the member, ms. */
const hangDetectionMs = 4000;

export class HangMonitor {
  readonly #options: ClientOptions;
  readonly #balancer: EndpointBalancer;
  readonly #auth: Authenticator;

  constructor(options: ClientOptions, balancer: EndpointBalancer, auth: Authenticator) {
    this.#options = options;
    this.#balancer = balancer;
    this.#auth = auth;
  }

  /**
   * Sends a call to a member. If the member hangs, it gets no further calls, and a read is also sent to
   * another member: the first response wins. A write keeps waiting, since only that member can report its outcome.
   * It fails only if the member stays silent until `frozenWriteMs`, or provably holds back its token.
   * @param elsewhere  sends the call to another member; undefined for writes, which must not be applied twice
   */
  async call<Req, Res>(
    slot: BalancerEndpoint,
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions,
    elsewhere: ((signal: AbortSignal) => Promise<Res>) | undefined,
    onWriteHang: (() => void) | undefined,
  ): Promise<Res> {
    if (this.#balancer.size < 2 && !(this.#auth.canLogin && this.#auth.token)) {
      const answer = await slot.channel.unary(method, request, options);
      this.#balancer.succeeded(slot);
      return answer;
    }
    const over = new AbortController();
    // Signals are expensive to create, and most calls have none of their own.
    const combined = options.signal && combineAbortSignals(options.signal, over.signal);
    const { signal } = combined ?? over;
    let moved = false;
    let isProbing = false;
    const sentMs = performance.now();
    const needsQuorum = needsLeader(method as MethodDef, request);
    return new Promise<Res>((resolve, reject) => {
      let isWaiting = true;
      const leave = async (cause: 'member' | 'token'): Promise<void> => {
        if (elsewhere === undefined && cause === 'member') {
          const { keepaliveMs = 0, keepaliveTimeoutMs = 0 } = this.#options;
          const limitMs = Math.min(timerMsMax, Math.max(frozenWriteMs, keepaliveMs + keepaliveTimeoutMs));
          onWriteHang?.();
          isProbing = true;
          const isFrozen = await slot.probe.staysSilent(limitMs - hangDetectionMs, signal);
          if (!isWaiting) return;
          if (!isFrozen) return void (stopMonitor = monitor());
        }
        moved = true;
        if (elsewhere === undefined) reject(new RpcError(errors.timeout));
        else elsewhere(signal).then(resolve, reject);
      };
      // A write may be waiting for a frozen leader, which later calls should avoid too.
      const members = elsewhere === undefined && needsQuorum ? 'all' : 'one';
      const monitor = (): (() => void) => this.#monitor(slot, callProbeMs, (cause) => void leave(cause), members);
      let stopMonitor = monitor();
      slot.channel
        .unary(method, request, { ...options, signal })
        .finally(() => {
          isWaiting = false;
          stopMonitor();
        })
        .then(
          (answer) => {
            this.#balancer.succeeded(slot);
            if (needsQuorum) slot.probe.markServed(sentMs);
            resolve(answer);
          },
          (error: unknown) => {
            if (!moved) reject(error as Error);
          },
        );
    }).finally(() => {
      // Abort the attempt or the probe that is still pending. It would otherwise keep the process running.
      if (moved || isProbing) over.abort();
      combined?.release();
    });
  }

  /** Calls `onStuck` once if the member does not serve a stream. Returns a function that stops monitoring. */
  monitorStream(slot: BalancerEndpoint, onStuck: () => void): () => void {
    return this.#monitor(slot, streamProbeMs, onStuck, 'one', streamPatienceMs);
  }

  /**
   * Probes a member at intervals, until it turns out not to serve this client or the returned function is called.
   * @param members  `all` also probes the other members
   */
  #monitor(
    slot: BalancerEndpoint,
    everyMs: number,
    onStuck: (cause: 'member' | 'token') => void,
    members: 'one' | 'all',
    patienceMs?: number,
  ): () => void {
    let unverifiedToken = this.#auth.canLogin ? this.#auth.token : undefined;
    let isStopped = false;
    const findCause = async (): Promise<'member' | 'token' | undefined> => {
      if (await this.#balancer.detectHang(slot, this.#auth.token, patienceMs)) return 'member';
      if (!unverifiedToken || isStopped) return undefined;
      const token = unverifiedToken;
      const isHeld = await slot.probe.holdsToken(token, () => this.#auth.replaceToken(token));
      if (isHeld === false) unverifiedToken = undefined;
      return isHeld === true ? 'token' : undefined;
    };
    const check = async (): Promise<void> => {
      // A member that has just served another call or probe needs no probe yet.
      const dueInMs = members === 'all' || unverifiedToken ? 0 : slot.probe.servedMs + everyMs - performance.now();
      if (dueInMs > 0) return void (timer = clientClock.after(dueInMs, () => void check()));
      const finding = findCause();
      if (members === 'all') this.#balancer.detectOtherHangs(slot, this.#auth.token);
      const cause = await finding;
      if (isStopped || this.#balancer.closed) return;
      if (cause === undefined) timer = clientClock.after(everyMs, () => void check());
      else onStuck(cause);
    };
    let timer = clientClock.after(everyMs, () => void check());
    return () => {
      isStopped = true;
      timer.cancel();
    };
  }
}

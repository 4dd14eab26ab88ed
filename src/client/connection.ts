/** Calls with failover, retry and login: the base of the client library. */
import { timerMsMax } from '../base/timer-delay.ts';
import { Auth, Maintenance, type MethodDef } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Code, errors, RpcError, type Status } from '../api/status.ts';
import type { CallOptions, ClientStream } from '../wire/channel.ts';
import { channelClosedStatus } from '../wire/channel-options.ts';
import {
  EndpointBalancer,
  onHang,
  preferredEndpoint,
  type BalancerEndpoint,
  type RoutedCallOptions,
} from './balancer.ts';
import { areCallsTraced, callTracingChannel, type CallTrace } from './diagnostics.ts';
import { EtcdError, unreachableError, unreachableDeadlineError, etcdErrorName } from './errors.ts';
import { hedgeAttempts } from './hedge.ts';
import { validateOptions } from './known-options.ts';
import type { CallLayer } from './layers/layer.ts';
import { clientOptionSchema, balancerPolicies, type ClientOptions, type LeaseClock } from './options.ts';
import {
  retryRoundsMax,
  retryBackoffMs,
  isWriteRequest,
  decideRecovery,
  needsLeader,
  originalCode,
  passwordFailures,
} from './retry.ts';
import { allowManyAbortListeners, combineAbortSignals } from './signals.ts';
import { clientClock } from './timers.ts';
import { sleep } from '../base/sleep.ts';
import { isRefusedStream } from '../wire/reset-status.ts';

/**
 * How long a login waits for one member before it also tries the next, ms. A hung or partitioned member accepts the
 * call but never checks the password, and all of the client's calls wait for the login, including lease keepalives.
 */
const loginHedgeDelayMs = 2000;
/**
 * The number of consecutive timeouts after which the client logs in again. An etcd token contains the raft index at
 * which it was issued. After a restore, the cluster's index is lower, and calls with that token hang until the cluster
 * reaches that index again.
 */
const consecutiveTimeoutsMax = 3;
/**
 * The minimum interval between logins that are triggered by timeouts, in ms. Logins are expensive, and the cluster may
 * merely be busy.
 */
const reloginIntervalMsMin = 30_000;
/** The timeout of a login that is triggered by timed-out calls, in ms. */
const reloginTimeoutMs = 1000;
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
/** How long one attempt waits for any member to have a leader, ms: as long as etcd waits before it times out. */
const leaderWaitMs = 7000;
/** Pause between rounds over members that have no leader, ms: one heartbeat interval. */
const leaderPollMs = 100;
const authService = '/etcdserverpb.Auth/';

/** The state of a call whose first attempt has failed. */
interface RetryState {
  readonly options: CallOptions;
  readonly write: boolean;
  readonly beganMs: number;
  readonly timeoutMs: number | undefined;
  readonly deadline: number;
  /** The endpoints that have failed since the last pause. */
  readonly tried: Set<BalancerEndpoint>;
  /** When a member was last known to be reachable. */
  reachedMs: number;
  attempts: number;
  authFailures: number;
  /** The latest Unavailable error, which becomes the cause of a later timeout. */
  unavailable?: RpcError;
}

export class FailoverConnection implements CallLayer {
  logins = 0;
  readonly #options: ClientOptions;
  readonly #balancer: EndpointBalancer;
  #token: string | undefined;
  #login: Promise<void> | undefined;
  /** True while the auth token is one that an earlier process saved, and no call with it has had a response yet. */
  #isStored: boolean;
  /** How many calls in a row have timed out. */
  #unanswered = 0;
  /** When the latest successful response arrived. */
  #respondedMs = -Infinity;
  #renewedMs = -Infinity;
  #closed = false;

  constructor(options: ClientOptions) {
    validateOptions(options, clientOptionSchema, 'connect');
    if (options.connect === undefined) throw new TypeError('the connect option is required');
    if (options.endpoints.length === 0) throw new TypeError('client has no endpoints');
    if (options.balance !== undefined && !balancerPolicies.includes(options.balance))
      throw new TypeError(
        `balance must be one of ${balancerPolicies.join(', ')}, not ${JSON.stringify(options.balance)}`,
      );
    this.#options = options;
    this.#token = options.token ?? (this.#canLogin ? options.tokens?.load() : undefined);
    this.#isStored = options.token === undefined && this.#token !== undefined;
    this.#balancer = new EndpointBalancer(
      options.connect,
      {
        tls: options.tls,
        connectTimeoutMs: Math.min(options.connectTimeoutMs ?? 2000, timerMsMax),
        keepaliveMs: options.keepaliveMs ?? 0,
        keepaliveTimeoutMs: options.keepaliveTimeoutMs ?? 6000,
        keepaliveWithoutCalls: options.keepaliveWithoutCalls,
        failFast: options.failFast,
        sendBytesMax: options.sendBytesMax ?? 2 * 1024 * 1024,
        receiveBytesMax: options.receiveBytesMax ?? 2 ** 31 - 1,
      },
      options.balance ?? 'round-robin',
    );
    this.#balancer.setEndpoints(options.endpoints);
  }

  get reachTimeoutMs(): number {
    return this.#options.reachTimeoutMs ?? Infinity;
  }

  /**
   * Whether watches request large event batches in fragments. Only clients with a reduced message size limit do, since
   * fragmenting is expensive for an etcd server.
   */
  get wantsFragments(): boolean {
    return this.#options.receiveBytesMax !== undefined && this.#options.receiveBytesMax < 2 ** 31 - 1;
  }

  get leaseClock(): LeaseClock | undefined {
    return this.#options.leaseClock;
  }

  get choosesLeader(): boolean {
    return this.#options.metadata?.['hasleader'] !== undefined;
  }

  get endpoints(): string[] {
    return this.#balancer.endpoints;
  }

  set endpoints(endpoints: readonly string[]) {
    this.#balancer.setEndpoints(endpoints);
  }

  /**
   * Makes a unary call. A read that fails with Unavailable is retried on other endpoints. A write is retried only if it
   * was certainly not sent, or the server rejected it.
   * @throws EtcdError
   */
  call<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, options: CallOptions = {}): Promise<Res> {
    if (!areCallsTraced()) return this.#call(method, request, options, undefined);
    const trace: CallTrace = {
      method: method.path,
      request: method.path.startsWith(authService) ? undefined : request,
    };
    return callTracingChannel.tracePromise(() => this.#call(method, request, options, trace), trace);
  }

  async #call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: RoutedCallOptions,
    trace: CallTrace | undefined,
  ): Promise<Res> {
    if (!hasValidUnicode(request))
      throw new EtcdError(new RpcError(invalidUtf8Error, { unsent: true }), this.#endpointName(undefined));
    const timeoutMs = this.#callTimeoutMs(options);
    // A timeout longer than Node's timers allow counts as none.
    const deadline = timeoutMs === undefined || timeoutMs > timerMsMax ? Infinity : performance.now() + timeoutMs;
    const write = isWriteRequest(method as MethodDef, request);
    if (options.signal !== undefined) allowManyAbortListeners(options.signal);
    const beganMs = performance.now();
    // With `hasleader`, a member without a leader refuses the call at once, so that another member can serve it.
    const seeksLeader =
      this.#balancer.size > 1 &&
      !this.choosesLeader &&
      options.metadata?.['hasleader'] === undefined &&
      needsLeader(method as MethodDef, request);
    let retry: RetryState | undefined;
    for (;;) {
      let slot: BalancerEndpoint | undefined;
      try {
        this.#balancer.probeHungMembers(this.#token);
        const preferred = retry === undefined ? options[preferredEndpoint] : undefined;
        const picked =
          preferred !== undefined && this.#balancer.isAvailable(preferred)
            ? preferred
            : this.#balancer.pick(retry?.tried, deadline);
        slot = picked instanceof Promise ? await awaitWithDeadline(picked, deadline, options.signal) : picked;
        if (trace !== undefined) trace.endpoint = slot.endpoint.text;
        const metadata = await this.metadata(options, deadline);
        if (seeksLeader) metadata['hasleader'] = 'true';
        const left = deadline - performance.now();
        if (left <= 0) throw new RpcError(errors.contextDeadlineExceeded);
        slot.pending++;
        let response: Res;
        try {
          const elsewhere = (signal: AbortSignal): Promise<Res> =>
            this.#call(
              method,
              request,
              { ...options, signal, ...(left === Infinity ? {} : { timeoutMs: deadline - performance.now() }) },
              trace,
            );
          const sent = { metadata, signal: options.signal, timeoutMs: left === Infinity ? undefined : left };
          response = await this.#callEndpoint(
            slot,
            method,
            request,
            sent,
            write ? undefined : elsewhere,
            options[onHang],
          );
        } finally {
          slot.pending--;
        }
        this.#isStored = false;
        this.#unanswered = 0;
        this.#respondedMs = performance.now();
        return response;
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        retry ??= {
          options,
          write,
          beganMs,
          reachedMs: beganMs,
          timeoutMs,
          deadline,
          tried: new Set(),
          attempts: 0,
          authFailures: 0,
        };
        const isRefused = seeksLeader && etcdErrorName(error.status) === 'noLeader';
        await this.#prepareRetry(retry, isRefused ? new RpcError(errors.noLeader, { unsent: true }) : error, slot);
      }
    }
  }

  #callTimeoutMs(options: CallOptions): number | undefined {
    const timeoutMs = options.timeoutMs ?? this.#options.requestTimeoutMs ?? undefined;
    if (timeoutMs !== undefined && (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs)))
      throw new TypeError(`the timeoutMs must be a number, not ${typeof timeoutMs}`);
    return timeoutMs;
  }

  /**
   * Handles a failed attempt. Resolves when the call may be sent again.
   * @param slot  the endpoint of that attempt; undefined if none could be reached
   * @throws EtcdError when the call must fail
   */
  async #prepareRetry(retry: RetryState, error: RpcError, slot: BalancerEndpoint | undefined): Promise<void> {
    const { options, timeoutMs, tried } = retry;
    const reason = etcdErrorName(error.status);
    const awaitsLeader = reason === 'noLeader' && error.unsent;
    // A proxy ends each connection after so many calls, so a long queue may be refused many times while it advances.
    if (isRefusedStream(error.status) && this.#respondedMs > retry.reachedMs) retry.attempts = 0;
    if (!error.unsent || isRefusedStream(error.status) || this.#balancer.connected) retry.reachedMs = performance.now();
    const isLastAttempt = awaitsLeader
      ? performance.now() - retry.beganMs >= leaderWaitMs * (retry.write ? 1 : retryRoundsMax)
      : ++retry.attempts >= retryRoundsMax;
    const recovery = decideRecovery(error, retry.write ? 'write' : 'read', this.#balancer.size);
    const failure =
      error instanceof EtcdError ? error : this.#failure(withCause(error, retry.unavailable), slot, timeoutMs);
    if (originalCode(error) === Code.Unavailable) retry.unavailable = error;
    if (options.signal?.aborted === true)
      throw abortedCallError(options.signal, this.#endpointName(slot), error.unsent);
    if (this.#closed) throw failure;
    if (error.code === Code.DeadlineExceeded) await this.#renewToken();
    // With a client certificate there is no login, but a call that raced with a change of roles can be repeated.
    const mayRenew = this.#canLogin || (this.#credentials === 'none' && reason === 'authOldRevision');
    if (!isLastAttempt && recovery === 'login' && mayRenew) {
      // The token may have expired, or a restarted member has forgotten it: log in again and
      // repeat the call. The server refused the call, so it had no effect.
      this.forgetToken();
      if (++retry.authFailures > 1) await this.#pause(retry, error, slot);
      return;
    }
    if (originalCode(error) === Code.Unavailable) this.#recordUnavailable(error, slot, retry.reachedMs);
    if (isLastAttempt || recovery !== 'retry') throw failure;
    if (slot !== undefined) tried.add(slot);
    // Pause and start a new round once all reachable endpoints were tried; an undefined `slot` means that none is left.
    // Do not wait for an unreachable member to come back, since a member that just rejected the call may accept it a
    // moment later.
    if (slot === undefined || !this.#balancer.hasUntriedEndpoint(tried)) {
      tried.clear();
      await this.#pause(retry, error, slot, awaitsLeader ? leaderPollMs : retryBackoffMs);
    }
  }

  /**
   * Reports the endpoint to the balancer as failed.
   * @throws EtcdError if no member could be reached within `reachTimeoutMs`
   */
  #recordUnavailable(error: RpcError, slot: BalancerEndpoint | undefined, reachedMs: number): void {
    if (slot !== undefined) this.#balancer.failed(slot);
    const { reachTimeoutMs } = this;
    if (performance.now() - reachedMs >= reachTimeoutMs && error.unsent && !this.#balancer.connected)
      throw unreachableError(this.endpoints, reachTimeoutMs, error.status);
  }

  /**
   * Sends a call to a member. If the member hangs, it gets no further calls, and a read is also sent to
   * another member: the first response wins. A write keeps waiting, since only that member can report its outcome.
   * It fails only if the member stays silent until `frozenWriteMs`, or provably holds back its token.
   * @param elsewhere  sends the call to another member; undefined for writes, which must not be applied twice
   */
  async #callEndpoint<Req, Res>(
    slot: BalancerEndpoint,
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions,
    elsewhere: ((signal: AbortSignal) => Promise<Res>) | undefined,
    onWriteHang: (() => void) | undefined,
  ): Promise<Res> {
    if (this.#balancer.size < 2 && !(this.#canLogin && this.#token)) {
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

  /** @internal */
  readonly monitor: CallLayer['monitor'] = (slot, onStuck) =>
    this.#monitor(slot, streamProbeMs, onStuck, 'one', streamPatienceMs);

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
    let unverifiedToken = this.#canLogin ? this.#token : undefined;
    let isStopped = false;
    const findCause = async (): Promise<'member' | 'token' | undefined> => {
      if (await this.#balancer.detectHang(slot, this.#token, patienceMs)) return 'member';
      if (!unverifiedToken || isStopped) return undefined;
      const isHeld = await slot.probe.holdsToken(unverifiedToken, async () => {
        if ((this.#token ?? unverifiedToken) === unverifiedToken)
          await this.#loginOnce(Infinity).catch(() => undefined);
        return this.#token === unverifiedToken ? undefined : this.#token;
      });
      if (isHeld === false) unverifiedToken = undefined;
      return isHeld === true ? 'token' : undefined;
    };
    const check = async (): Promise<void> => {
      // A member that has just served another call or probe needs no probe yet.
      const dueInMs = members === 'all' || unverifiedToken ? 0 : slot.probe.servedMs + everyMs - performance.now();
      if (dueInMs > 0) return void (timer = clientClock.after(dueInMs, () => void check()));
      const finding = findCause();
      if (members === 'all') this.#balancer.detectOtherHangs(slot, this.#token);
      const cause = await finding;
      if (isStopped || this.#closed) return;
      if (cause === undefined) timer = clientClock.after(everyMs, () => void check());
      else onStuck(cause);
    };
    let timer = clientClock.after(everyMs, () => void check());
    return () => {
      isStopped = true;
      timer.cancel();
    };
  }

  /**
   * Waits before a call is sent again.
   * @throws EtcdError when the call's deadline would pass meanwhile
   */
  async #pause(
    { deadline, options, timeoutMs }: RetryState,
    cause: RpcError,
    slot: BalancerEndpoint | undefined,
    pauseMs = retryBackoffMs,
  ): Promise<void> {
    const pause = pauseMs * (0.9 + 0.2 * Math.random());
    if (performance.now() + pause >= deadline)
      throw this.#failure(
        new RpcError(errors.contextDeadlineExceeded, { cause, unsent: cause.unsent }),
        slot,
        timeoutMs,
      );
    await sleep(clientClock, pause, options.signal);
    if (options.signal?.aborted === true)
      throw abortedCallError(options.signal, this.#endpointName(slot), cause.unsent);
  }

  /**
   * Builds the caller's error. If the deadline passed while looking for a reachable member, the error lists the
   * endpoints that were tried.
   */
  #failure(error: RpcError, slot: BalancerEndpoint | undefined, timeoutMs: number | undefined): EtcdError {
    const foundNoMember = this.#options.reachTimeoutMs !== undefined && !this.#balancer.connected;
    const inVain = foundNoMember && error.unsent && error.code === Code.DeadlineExceeded;
    return new EtcdError(
      inVain ? unreachableDeadlineError(this.endpoints, timeoutMs, error) : error,
      this.#endpointName(slot),
    );
  }

  /** @throws EtcdError */
  async #pick(tried: ReadonlySet<BalancerEndpoint> | undefined, deadline: number): Promise<BalancerEndpoint> {
    try {
      return await this.#balancer.pick(tried, deadline);
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      throw new EtcdError(error, this.#endpointName(undefined));
    }
  }

  #endpointName(slot: BalancerEndpoint | undefined): string {
    return slot?.endpoint.text ?? this.endpoints.join(',');
  }

  /** Opens a stream on some endpoint. The caller must reopen it after a failure. */
  async stream<Req, Res>(
    method: MethodDef<Req, Res>,
    options: CallOptions = {},
  ): Promise<{ stream: ClientStream<Req, Res>; slot: BalancerEndpoint }> {
    const deadline = performance.now() + (options.timeoutMs ?? Infinity);
    const metadata = await this.metadata(options, deadline);
    this.#balancer.probeHungMembers(this.#token);
    const slot = await this.#pick(undefined, deadline);
    this.#balancer.reportWhenConnected(slot);
    const left = deadline === Infinity ? {} : { timeoutMs: deadline - performance.now() };
    return { stream: slot.channel.stream(method, { ...options, ...left, metadata }), slot };
  }

  /**
   * Reports that a stream failed, so that the next one uses another endpoint.
   * @param hangs  the member is unresponsive although its connection is still open
   */
  streamFailed(slot: BalancerEndpoint, hangs = false): void {
    if (hangs) this.#balancer.hangs(slot);
    else this.#balancer.failed(slot);
    // A member that is still connected may only be waiting for a hung leader.
    if (slot.channel.ready) this.#balancer.detectOtherHangs(slot, this.#token);
  }

  /** Fetches the etcd version of the member at this endpoint. @throws RpcError @internal */
  readonly versionOf = async (slot: BalancerEndpoint, options: CallOptions): Promise<string> => {
    const metadata = await this.metadata(options, Infinity);
    return (await slot.channel.unary(Maintenance.status, {}, { ...options, metadata })).version;
  };

  /**
   * Logs in now rather than with the first call. Does nothing without user name and password.
   * @throws EtcdError
   */
  async login(timeoutMs: number): Promise<void> {
    if (this.#token === undefined && this.#canLogin) await this.#loginOnce(performance.now() + timeoutMs);
  }

  forgetToken(): boolean {
    if (this.#canLogin) this.#token = undefined;
    return this.#canLogin;
  }

  async metadata(options: CallOptions, deadline: number): Promise<Record<string, string>> {
    const out: Record<string, string> = { ...this.#options.metadata, ...options.metadata };
    // All callers share one login, but each waits no longer than its own deadline.
    if (this.#token === undefined && this.#canLogin)
      await awaitWithDeadline(this.#loginOnce(Infinity), deadline, options.signal);
    if (this.#token !== undefined && this.#token !== '') out['token'] = this.#token;
    return out;
  }

  /**
   * Logs in again after calls have timed out, since an auth token from before a restore can make calls hang. The old
   * token stays in use until the login succeeds.
   */
  async #renewToken(): Promise<void> {
    if (!this.#canLogin || this.#token === undefined || this.#token === '') return;
    const now = performance.now();
    if (
      (!this.#isStored && ++this.#unanswered < consecutiveTimeoutsMax) ||
      now - this.#renewedMs < reloginIntervalMsMin
    )
      return;
    this.#renewedMs = now;
    const renewed = this.#loginOnce(now + reloginTimeoutMs).catch(() => undefined);
    // If the token came from the token store, wait until the new one is saved: the process may exit after this call,
    // and the next process would load the stale token.
    if (this.#isStored) await renewed;
  }

  #loginOnce(deadline: number): Promise<void> {
    this.#login ??= this.#authenticate(deadline).finally(() => {
      this.#login = undefined;
    });
    return this.#login;
  }

  get #credentials(): 'password' | 'token' | 'none' {
    const { token, username, password } = this.#options;
    if (token !== undefined) return 'token';
    return username !== undefined && password !== undefined ? 'password' : 'none';
  }

  get #canLogin(): boolean {
    return this.#credentials === 'password';
  }

  async #authenticate(deadline: number): Promise<void> {
    const { password = '' } = this.#options;
    if (typeof password === 'string') return this.#authenticateWith(password, deadline);
    const first = await callPasswordFunction(() => password(), deadline);
    try {
      await this.#authenticateWith(first, deadline);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason !== 'authFailed') throw error;
      // Ask the password callback again: the password may have been rotated since the callback last read it.
      const second = await callPasswordFunction(() => password(first), deadline);
      if (second === first) throw error;
      await this.#authenticateWith(second, deadline);
    }
  }

  async #authenticateWith(password: string, deadline: number): Promise<void> {
    const { username = '', tokens } = this.#options;
    const login = { name: username, password };
    if (!hasValidUnicode(login))
      throw new EtcdError(new RpcError(invalidUtf8Error, { unsent: true }), this.#endpointName(undefined));
    const tried = new Set<BalancerEndpoint>();
    let failure: EtcdError | undefined;
    const attempt = async (
      _: number,
      signal: AbortSignal,
    ): Promise<{ readonly slot: BalancerEndpoint; readonly token: string } | undefined> => {
      const slot = await this.#pick(tried, deadline).catch((error: unknown) => {
        // Do not fail yet: an earlier login attempt on another endpoint may still get a response.
        if (tried.size > 0) return undefined;
        throw error;
      });
      if (slot === undefined || signal.aborted) return undefined;
      tried.add(slot);
      const left = deadline - performance.now();
      try {
        const timeoutMs = left === Infinity ? undefined : Math.max(1, left);
        const { token } = await slot.channel.unary(Auth.authenticate, login, { timeoutMs, signal });
        return { slot, token };
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        if (signal.aborted) return undefined;
        failure = new EtcdError(error, slot.endpoint.text);
        // Authentication is disabled: continue without a token, as etcd's client does.
        if (failure.reason === 'authNotEnabled') return { slot, token: '' };
        // Try the next endpoint after a retryable error. For example, a learner rejects every login, but a voter
        // accepts it.
        if (decideRecovery(error, 'read', this.#balancer.size) !== 'retry') throw failure;
        this.#balancer.failed(slot);
        return undefined;
      }
    };
    const answer = await hedgeAttempts(this.#balancer.size, loginHedgeDelayMs, attempt);
    if (answer === undefined)
      throw (
        failure ?? new EtcdError(new RpcError(channelClosedStatus, { unsent: true }), this.#endpointName(undefined))
      );
    // Mark the other endpoints that this login tried as failed, so that they get no calls for a while.
    for (const slot of tried) if (slot !== answer.slot) this.#balancer.failed(slot);
    this.#token = answer.token;
    this.logins++;
    if (answer.token !== '') tokens?.save(answer.token);
  }

  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
    this.#balancer.close();
  }
}

/** Marks the function's errors, so that background work is retried after them. */
function callPasswordFunction(password: () => string | Promise<string>, deadline: number): Promise<string> {
  const call = async (): Promise<string> => {
    try {
      return await password();
    } catch (thrown) {
      const error = typeof thrown === 'object' && thrown !== null ? thrown : new Error(String(thrown));
      passwordFailures.add(error);
      throw error;
    }
  };
  return awaitWithDeadline(call(), deadline, undefined);
}

/** The error for a request with an invalid Unicode string. The message is the same as in Go's client. */
const invalidUtf8Error: Status = {
  code: Code.Internal,
  message: 'grpc: error while marshaling: string field contains invalid UTF-8',
};

/**
 * Whether all strings of a request are valid Unicode. A lone surrogate would reach the server as a different character.
 * Only top-level fields are checked; keys and values are bytes.
 */
function hasValidUnicode(request: unknown): boolean {
  for (const value of Object.values(request ?? {}))
    if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) return false;
  return true;
}

/**
 * The error for a call that its caller aborted. The status code distinguishes an explicit abort from
 * `AbortSignal.timeout`.
 */
function abortedCallError(signal: AbortSignal, endpoint: string, unsent: boolean): EtcdError {
  const reason: unknown = signal.reason;
  const timedOut = reason instanceof Error && reason.name === 'TimeoutError';
  return new EtcdError(
    new RpcError(timedOut ? errors.contextDeadlineExceeded : errors.contextCanceled, { unsent }),
    endpoint,
    reason,
  );
}

/** Adds the connection failure as the cause of a DeadlineExceeded error. */
function withCause(error: RpcError, unreachable: RpcError | undefined): RpcError {
  if (error.code !== Code.DeadlineExceeded || unreachable === undefined) return error;
  return new RpcError(error.status, { cause: unreachable, unsent: error.unsent });
}

/**
 * Waits for a promise that several callers share, until this caller's deadline.
 * @throws RpcError unsent, when the deadline passes or the signal fires first
 */
function awaitWithDeadline<T>(shared: Promise<T>, deadline: number, signal: AbortSignal | undefined): Promise<T> {
  if (deadline === Infinity && signal === undefined) return shared;
  return new Promise((resolve, reject) => {
    const stop = (status: Status) => () => {
      end();
      reject(new RpcError(status, { unsent: true }));
    };
    const abort = stop(errors.contextCanceled);
    const left = Math.min(Math.max(0, deadline - performance.now()), timerMsMax);
    const timer = deadline === Infinity ? undefined : setTimeout(stop(errors.contextDeadlineExceeded), left);
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
    };
    shared.finally(end).then(resolve, reject);
    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort);
  });
}

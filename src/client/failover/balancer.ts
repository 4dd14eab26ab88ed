/**
 * Balances calls over the endpoints, and avoids those that failed recently. The client connects to all endpoints at
 * once, so that no call waits for an unreachable member while another is available.
 */
import { Code, errors, RpcError } from '../../api/status.ts';
import type { LimitedCallOptions, Channel } from '../../wire/channel.ts';
import { channelClosedStatus, type ChannelOptions, type ChannelTarget } from '../../wire/client/channel-options.ts';
import { type ConnectionChange, connectionDiagnosticsChannel } from '../diagnostics.ts';
import { parseEndpoint, type ChannelFactory, type BalancerPolicy } from '../options.ts';
import { MemberProbe } from './hang-detection.ts';
import { hedgeAttempts } from './hedge.ts';
import { waitAtMost } from '../timers.ts';
import { EtcdError } from '../errors.ts';

/**
 * An endpoint that failed gets no calls for this long, unless all have failed. The time doubles
 * with each failure, up to the maximum.
 */
const cooldownMs = 1000;
const cooldownMsMax = 15_000;
/** The cooldown after a failed probe, ms: longer than the next probe takes to decide. */
const suspectMs = 4000;

export interface BalancerEndpoint {
  readonly endpoint: ChannelTarget;
  readonly channel: Channel;
  readonly probe: MemberProbe;
  /** The member did not serve while another one did. It gets no calls until it serves a probe. */
  isHung: boolean;
  pending: number;
  failures: number;
  /** The endpoint gets no calls until this time, on the monotonic clock. */
  restsUntil: number;
  /** When the last connection attempt began, on the monotonic clock. */
  dialledAt: number;
  /** The connection state last published on the diagnostics channel. */
  reported?: ConnectionChange['state'];
}

/** An internal call option: the endpoint to try first. */
export const preferredEndpoint = Symbol.for('tsetcd.preferredEndpoint');
/** An internal call option: called if a write has to keep waiting at a member that hangs. */
export const onHang = Symbol.for('tsetcd.onHang');
export type RoutedCallOptions = LimitedCallOptions & {
  readonly [preferredEndpoint]?: BalancerEndpoint | undefined;
  readonly [onHang]?: (() => void) | undefined;
};

export class EndpointBalancer {
  #slots: BalancerEndpoint[] = [];
  /** Connections to endpoints that were replaced, kept until their calls end. */
  readonly #retired = new Set<BalancerEndpoint>();
  #next = 0;
  #closed = false;
  readonly #connect: ChannelFactory;
  readonly #options: ChannelOptions;
  readonly #policy: BalancerPolicy;

  constructor(connect: ChannelFactory, options: ChannelOptions, policy: BalancerPolicy) {
    this.#connect = connect;
    this.#options = options;
    this.#policy = policy;
  }

  get endpoints(): string[] {
    return this.#slots.map((s) => s.endpoint.text);
  }

  /**
   * Replaces the endpoint list. An endpoint that stays in the list keeps its connection. The connection to a removed
   * endpoint is closed once its calls in progress have finished.
   */
  setEndpoints(texts: readonly string[]): void {
    const old = new Map(this.#slots.map((s) => [s.endpoint.text, s]));
    this.#slots = [...new Set(texts)].map((text) => {
      const kept = old.get(text);
      if (kept !== undefined) {
        old.delete(text);
        return kept;
      }
      const endpoint = parseEndpoint(text, this.#options.tls !== undefined);
      const channel = this.#connect(endpoint, this.#options);
      return {
        endpoint,
        channel,
        probe: new MemberProbe(channel),
        isHung: false,
        pending: 0,
        failures: 0,
        restsUntil: 0,
        dialledAt: -Infinity,
      };
    });
    for (const removed of old.values()) {
      this.#retired.add(removed);
      removed.channel.drain(() => this.#retired.delete(removed));
    }
  }

  /**
   * Chooses the endpoint for the next call: a connected one, or else the first to connect. Endpoints in `avoid` are
   * used only when no other is left.
   * @throws RpcError with `unsent` if none can be reached, or if `deadline` (in `performance.now` time) passes first
   */
  pick(
    avoid: ReadonlySet<BalancerEndpoint> | undefined,
    deadline: number,
  ): BalancerEndpoint | Promise<BalancerEndpoint> {
    const [only] = this.#slots;
    if (this.#closed) throw new RpcError(channelClosedStatus, { unsent: true });
    if (only === undefined) throw new TypeError('client has no endpoints');
    if (this.#slots.length === 1) return only;
    const now = performance.now();
    const usable = this.#usable;
    const fresh = usable.filter((s) => avoid?.has(s) !== true);
    const untried = fresh.length > 0 ? fresh : usable;
    const ready: BalancerEndpoint[] = [];
    for (const s of this.#slots) {
      if (s.channel.ready) {
        if (untried.includes(s)) ready.push(s);
      } else if (now - s.dialledAt > cooldownMs) {
        s.dialledAt = now;
        s.channel.connect().catch(() => undefined);
      }
    }
    const rested = ready.filter((s) => now >= s.restsUntil);
    const from = rested.length > 0 ? rested : ready;
    return from.length > 0 ? this.#byPolicy(from) : firstConnected(untried, deadline);
  }

  /** Like `pick`. @throws EtcdError */
  async pickOrFail(avoid: ReadonlySet<BalancerEndpoint> | undefined, deadline: number): Promise<BalancerEndpoint> {
    try {
      return await this.pick(avoid, deadline);
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      throw new EtcdError(error, this.describe());
    }
  }

  /** Names an endpoint for an error, or all of them if none was chosen. */
  describe(slot?: BalancerEndpoint): string {
    return slot?.endpoint.text ?? this.endpoints.join(',');
  }

  /** Whether the endpoint is still in the list, connected, and not hung. */
  isAvailable(slot: BalancerEndpoint): boolean {
    return this.#slots.includes(slot) && slot.channel.ready && !slot.isHung;
  }

  /** The endpoints that are not hung; all of them if none of those is connected. */
  get #usable(): readonly BalancerEndpoint[] {
    const serving = this.#slots.filter((s) => !s.isHung);
    return serving.some((s) => s.channel.ready) ? serving : this.#slots;
  }

  /**
   * Whether this member does not serve although another one does; if so, it is avoided from now on. When all members
   * are slow or have no leader, moving calls would only add load.
   * @param patienceMs  compares the member with the others after this time, if that is before its probe has failed
   */
  async detectHang(slot: BalancerEndpoint, token: string | undefined, patienceMs?: number): Promise<boolean> {
    if (this.#slots.length < 2) return false;
    let hasServed = false;
    const probe = slot.probe.serves(token).then((serves) => {
      if (serves && slot.failures === 0) slot.restsUntil = 0;
      return (hasServed = serves);
    });
    if (await (patienceMs === undefined ? probe : waitAtMost(patienceMs, probe))) return false;
    // During an election no member serves. Until one does, the others are only preferred.
    suspect(slot);
    const others = this.#slots.filter((s) => s !== slot);
    const unproven = new Set(others);
    const probes = others.map(async (other) => {
      if (!(await other.probe.serves(token)) || this.#closed) return undefined;
      unproven.delete(other);
      this.succeeded(other);
      return other;
    });
    if ((await hedgeAttempts(probes.length, 0, async (i) => probes[i])) === undefined || hasServed) return false;
    // Members often fail together, as with their site, so prefer those that have just served.
    for (const other of unproven) suspect(other);
    this.hangs(slot);
    return true;
  }

  /** Checks the other connected members in the background, so that the next call does not have to find out. */
  detectOtherHangs(slot: BalancerEndpoint, token: string | undefined): void {
    for (const other of this.#slots)
      if (other !== slot && other.channel.ready && !other.isHung) void this.detectHang(other, token);
  }

  /** Probes the hung members in the background, and uses those again that have recovered. */
  probeHungMembers(token: string | undefined): void {
    for (const slot of this.#slots) {
      if (!slot.isHung || performance.now() < slot.restsUntil) continue;
      slot.restsUntil = performance.now() + cooldownMs;
      void slot.probe.serves(token).then((serves) => serves && !this.#closed && this.succeeded(slot));
    }
  }

  #byPolicy(from: readonly BalancerEndpoint[]): BalancerEndpoint {
    let index = 0;
    if (this.#policy === 'random') index = Math.floor(Math.random() * from.length);
    else if (this.#policy === 'round-robin') index = this.#next++ % from.length;
    else for (let i = 1; i < from.length; i++) if ((from[i]?.pending ?? 0) < (from[index]?.pending ?? 0)) index = i;
    return from[index] as BalancerEndpoint;
  }

  get size(): number {
    return this.#slots.length;
  }

  /** Whether some endpoint is connected. */
  get connected(): boolean {
    return this.#slots.some((s) => s.channel.ready);
  }

  /** Whether an untried endpoint is worth trying: a connected one, or any if none is connected. */
  hasUntriedEndpoint(tried: ReadonlySet<BalancerEndpoint>): boolean {
    const others = this.#usable.filter((s) => !tried.has(s));
    return others.some((s) => s.channel.ready) || (others.length > 0 && !this.connected);
  }

  failed(slot: BalancerEndpoint): void {
    if (connectionDiagnosticsChannel.hasSubscribers && !this.#closed && !slot.channel.ready)
      publishConnectionState(slot, 'disconnected');
    const now = performance.now();
    // Calls that fail at the same time count as one failure.
    if (now < slot.restsUntil) return;
    slot.restsUntil = now + Math.min(cooldownMs * 2 ** slot.failures, cooldownMsMax);
    slot.failures++;
  }

  /** Records that the endpoint's member is unresponsive although its connection is still open. */
  hangs(slot: BalancerEndpoint): void {
    publishConnectionState(slot, 'disconnected');
    slot.isHung = true;
    slot.restsUntil = performance.now() + cooldownMs;
  }

  /**
   * Publishes a `connected` diagnostics event once the endpoint is connected. Needed for streams, since the balancer is
   * not notified when they succeed.
   */
  reportWhenConnected(slot: BalancerEndpoint): void {
    if (!connectionDiagnosticsChannel.hasSubscribers || slot.reported === 'connected') return;
    slot.channel.connect().then(
      () => publishConnectionState(slot, 'connected'),
      () => undefined,
    );
  }

  succeeded(slot: BalancerEndpoint): void {
    publishConnectionState(slot, 'connected');
    slot.isHung = false;
    slot.failures = 0;
    slot.restsUntil = 0;
  }

  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
    for (const s of [...this.#slots, ...this.#retired]) s.channel.close();
    this.#slots = [];
    this.#retired.clear();
  }
}

function suspect(slot: BalancerEndpoint): void {
  slot.restsUntil = Math.max(slot.restsUntil, performance.now() + suspectMs);
}

function publishConnectionState(slot: BalancerEndpoint, state: ConnectionChange['state']): void {
  if (slot.reported === state) return;
  slot.reported = state;
  connectionDiagnosticsChannel.publish({ endpoint: slot.endpoint.text, state } satisfies ConnectionChange);
}

function firstConnected(slots: readonly BalancerEndpoint[], deadline: number): Promise<BalancerEndpoint> {
  return new Promise((resolve, reject) => {
    const timer =
      deadline === Infinity
        ? undefined
        : setTimeout(
            () => reject(new RpcError(errors.contextDeadlineExceeded, { unsent: true })),
            Math.min(Math.max(0, deadline - performance.now()), 2 ** 31 - 1),
          );
    let left = slots.length;
    for (const slot of slots) {
      slot.channel.connect().then(
        () => {
          clearTimeout(timer);
          resolve(slot);
        },
        (error: unknown) => {
          // Reject only when every endpoint has failed, with the last failure.
          if (--left > 0) return;
          clearTimeout(timer);
          reject(
            error instanceof RpcError
              ? error
              : new RpcError({ code: Code.Unavailable, message: String(error) }, { unsent: true }),
          );
        },
      );
    }
  });
}

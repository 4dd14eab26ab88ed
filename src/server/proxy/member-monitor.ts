/**
 * Knows whether the proxy has a member: one that is connected and responds. During an outage, one loop dials the
 * members for all calls and streams that wait. An idle proxy neither dials nor probes.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import { HandleList } from '../../base/handle-list.ts';
import type { Log } from '../../base/log.ts';
import { probeEndpointLiveness } from '../../client/failover/hang-detection.ts';
import type { ChannelFactory } from '../../client/options.ts';
import type { Channel } from '../../wire/channel.ts';
import { cacheAgeMsMax } from './range-cache.ts';

/** The members are probed after this time without data from any of them, ms. */
const probeIntervalMs = 1000;
/** The interval of dialling, and of checking the waiters, during an outage, ms. */
const outageStepMs = 100;

/** A call or stream that depends on a member. At most one of its callbacks runs, once. */
export interface OutageWaiter {
  /** `onOutage` runs when the outage has lasted this long, and the waiter has waited for `waitMs`. */
  readonly outageMs: number;
  readonly waitMs: number;
  readonly onOutage: () => void;
  /** Runs when the proxy has a member again. */
  readonly onMember?: () => void;
}

interface Registration {
  readonly waiter: OutageWaiter;
  readonly sinceMs: number;
  handle: number;
}

export interface MemberMonitorOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** The endpoints in use. */
  readonly endpoints: () => readonly string[];
  /** Called when a lost connection has been replaced, before any response arrives on the new one. */
  readonly onReconnect: () => void;
}

export class MemberMonitor {
  readonly #options: MemberMonitorOptions;
  readonly #channels = new Map<string, Channel>();
  readonly #waiters = new HandleList<Registration>();
  readonly #turns: CooperativeScheduler;
  /** `unknown`: no connection is open, but no attempt to open one has failed yet. */
  #state: 'unknown' | 'up' | 'down' | 'closed' = 'unknown';
  #downSinceMs = 0;
  #usedMs = -Infinity;
  #bytesRead = 0;
  #isChecking = false;
  #nextCheck: Timer | undefined;
  #outageTimer: Timer | undefined;

  constructor(options: MemberMonitorOptions) {
    this.#options = options;
    this.#turns = new CooperativeScheduler(options.clock);
  }

  /** Wraps a channel factory, so that its channels are monitored. */
  track(connect: ChannelFactory): ChannelFactory {
    return (target, options) => {
      let wasConnected = false;
      const onReadyChange = (): void => {
        if (!channel.ready) return this.#onConnectionLost();
        if (wasConnected) this.#options.onReconnect();
        wasConnected = true;
        this.#setState('up');
      };
      const channel = connect(target, { ...options, onReadyChange });
      this.#channels.set(target.text, channel);
      return channel;
    };
  }

  /** Records that a call needs a member, and returns whether it need not wait for one. */
  use(): boolean {
    this.#usedMs = this.#options.clock.mono();
    if (this.#nextCheck === undefined && !this.#isChecking) void this.#check();
    return this.#state === 'up' || this.#state === 'closed';
  }

  /** Adds a waiter. Returns a function that removes it. */
  add(waiter: OutageWaiter): () => void {
    this.use();
    const registration = { waiter, sinceMs: this.#usedMs, handle: 0 };
    registration.handle = this.#waiters.add(registration);
    return () => void this.#waiters.delete(registration.handle);
  }

  close(): void {
    this.#setState('closed');
    this.#nextCheck?.cancel();
  }

  #onConnectionLost(): void {
    if (this.#state !== 'up' || this.#channelsInUse().some(({ ready }) => ready)) return;
    this.#setState('unknown');
    if (this.#nextCheck !== undefined) this.#scheduleCheck(0);
  }

  #channelsInUse(): Channel[] {
    const endpoints = this.#options.endpoints();
    for (const endpoint of this.#channels.keys()) if (!endpoints.includes(endpoint)) this.#channels.delete(endpoint);
    return [...this.#channels.values()];
  }

  #countBytesRead(): number {
    return this.#channelsInUse().reduce((sum, { bytesRead = 0 }) => sum + bytesRead, 0);
  }

  #scheduleCheck(delayMs: number): void {
    this.#nextCheck?.cancel();
    this.#nextCheck = this.#options.clock.after(delayMs, () => {
      this.#nextCheck = undefined;
      // Continue while responses are cached: a reconnect is the first sign of a restore.
      if (this.#waiters.size > 0 || this.#options.clock.mono() - this.#usedMs <= cacheAgeMsMax) void this.#check();
      else if (this.#state === 'down') this.#setState('unknown');
    });
  }

  async #check(): Promise<void> {
    this.#isChecking = true;
    const hasData = (): boolean => this.#countBytesRead() > this.#bytesRead;
    const isAlive = hasData() || (await probeChannels(this.#channelsInUse())) || hasData();
    this.#bytesRead = this.#countBytesRead();
    this.#isChecking = false;
    if (this.#state === 'closed') return;
    this.#setState(isAlive ? 'up' : 'down');
    this.#scheduleCheck(isAlive ? probeIntervalMs : outageStepMs);
  }

  #setState(state: 'unknown' | 'up' | 'down' | 'closed'): void {
    if (state === this.#state || this.#state === 'closed') return;
    const { clock, log, endpoints } = this.#options;
    if (state === 'up' && this.#state === 'down') log.info('a member responds again', { event: 'proxyHasMember' });
    this.#state = state;
    this.#outageTimer?.cancel();
    if (state === 'down') {
      log.warn('no member responds; calls wait, or move to another proxy', {
        event: 'proxyWithoutMember',
        endpoints: endpoints(),
      });
      this.#downSinceMs = clock.mono();
      this.#outageTimer = clock.every(outageStepMs, () => this.#turns.run(this.#notify()));
    } else if (state !== 'unknown') this.#turns.run(this.#notify());
  }

  *#notify(): CooperativeTask {
    const now = this.#options.clock.mono();
    for (const { waiter, sinceMs, handle } of this.#waiters.items()) {
      const isDue = now - this.#downSinceMs >= waiter.outageMs && now - sinceMs >= waiter.waitMs;
      const callback = this.#state !== 'down' ? waiter.onMember : isDue ? waiter.onOutage : undefined;
      if (callback === undefined || !this.#waiters.delete(handle)) continue;
      callback();
      yield;
    }
  }
}

/** Resolves with true as soon as one member accepts a connection, or responds on its open one. */
function probeChannels(channels: readonly Channel[]): Promise<boolean> {
  const probe = async (channel: Channel): Promise<void> => {
    if (channel.ready && !(await probeEndpointLiveness({ channel }))) throw new Error('the member is silent');
    await channel.connect();
  };
  return Promise.any(channels.map(probe)).then(
    () => true,
    () => false,
  );
}

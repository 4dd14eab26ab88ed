// Tests how EndpointBalancer picks an endpoint: it rotates, backs off after failures, and prefers connected ones.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { EndpointBalancer, type BalancerEndpoint } from '../../../../src/client/failover/balancer.ts';
import type { BalancerPolicy } from '../../../../src/client/options.ts';
import type { Channel } from '../../../../src/wire/channel.ts';
import type { ChannelOptions } from '../../../../src/wire/client/channel-options.ts';
import { typeError } from '../type-error.ts';

class Endpoint {
  ready = true;
  dials = 0;
  closed = false;
  drained: (() => void) | undefined;
  /** The callbacks that settle the pending connection attempts. */
  #connecting: { resolve(): void; reject(error: unknown): void }[] = [];

  connect(): Promise<void> {
    this.dials++;
    return this.ready
      ? Promise.resolve()
      : new Promise((resolve, reject) => this.#connecting.push({ resolve, reject }));
  }
  arrive(): void {
    this.ready = true;
    for (const c of this.#connecting.splice(0)) c.resolve();
  }
  refuse(error: unknown): void {
    for (const c of this.#connecting.splice(0)) c.reject(error);
  }
  drain(done: () => void): void {
    this.drained = done;
  }
  close(): void {
    this.closed = true;
  }
}

let endpoints: Map<string, Endpoint>;
let balancer: EndpointBalancer;
const make = (policy: BalancerPolicy, ...names: string[]): void => {
  endpoints = new Map();
  const connect = (target: { readonly text: string }): Channel => {
    const endpoint = new Endpoint();
    endpoints.set(target.text, endpoint);
    return endpoint as unknown as Channel;
  };
  balancer = new EndpointBalancer(connect, {} as ChannelOptions, policy);
  balancer.setEndpoints(names);
};
const at = (name: string): Endpoint => endpoints.get(name) as Endpoint;
const pick = (avoid?: ReadonlySet<BalancerEndpoint>): BalancerEndpoint =>
  balancer.pick(avoid, Infinity) as BalancerEndpoint;
const picks = (n: number): string[] => Array.from({ length: n }, () => pick().endpoint.text);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] });
  vi.advanceTimersByTime(10_000);
  make('round-robin', 'a', 'b', 'c');
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

describe('EndpointBalancer.pick', () => {
  it('rotates through the endpoints with round-robin', () => {
    expect(picks(4)).toEqual(['a', 'b', 'c', 'a']);
  });

  it('follows the least-pending and random policies', () => {
    make('least-pending' as BalancerPolicy, 'a', 'b', 'c');
    const slots = balancer.endpoints.map((_, i) => {
      const slot = pick();
      slot.pending += 2 - (i % 2);
      return slot.endpoint.text;
    });
    expect(slots).toEqual(['a', 'b', 'c']);
    expect(pick().endpoint.text).toBe('b');
    make('random', 'a', 'b', 'c');
    for (const [value, name] of [
      [0, 'a'],
      [0.5, 'b'],
      [0.999, 'c'],
    ] as const) {
      vi.spyOn(Math, 'random').mockReturnValue(value);
      expect(pick().endpoint.text).toBe(name);
    }
  });

  it('prefers endpoints that the call has not tried yet', () => {
    const tried = new Set([pick(), pick()]);
    expect(pick(tried).endpoint.text).toBe('c');
    expect(balancer.hasUntriedEndpoint(tried)).toBe(true);
    at('c').ready = false;
    // A disconnected endpoint does not count as untried while others are connected.
    expect(balancer.hasUntriedEndpoint(tried)).toBe(false);
    at('a').ready = at('b').ready = false;
    expect([balancer.hasUntriedEndpoint(tried), balancer.connected]).toEqual([true, false]);
    at('c').ready = true;
    tried.add(pick(tried));
    expect([balancer.hasUntriedEndpoint(tried), balancer.connected]).toEqual([false, true]);
    expect(pick(tried)).toBeDefined();
  });
});

describe('EndpointBalancer after a failure', () => {
  it('skips the endpoint with exponential backoff from 1 s to 15 s', () => {
    const slot = pick();
    for (const ms of [1000, 2000, 4000, 8000, 15_000, 15_000]) {
      balancer.failed(slot);
      // Simultaneous failures count as one.
      balancer.failed(slot);
      expect(picks(6)).not.toContain('a');
      vi.advanceTimersByTime(ms - 1);
      expect(picks(6)).not.toContain('a');
      vi.advanceTimersByTime(1);
      expect(picks(6)).toContain('a');
    }
    balancer.failed(slot);
    balancer.succeeded(slot);
    expect(picks(3)).toContain('a');
    balancer.failed(slot);
    vi.advanceTimersByTime(1000);
    expect(picks(3)).toContain('a');
  });

  it('still uses failed endpoints when all have failed', () => {
    for (let i = 0; i < 3; i++) balancer.failed(pick());
    expect(picks(3).sort()).toEqual(['a', 'b', 'c']);
  });
});

describe('EndpointBalancer with disconnected endpoints', () => {
  beforeEach(() => {
    for (const e of endpoints.values()) e.ready = false;
  });

  it('picks the first endpoint that connects', async () => {
    const picked = balancer.pick(undefined, performance.now() + 1000);
    at('a').refuse(new RpcError({ code: Code.Unavailable, message: 'refused' }));
    at('b').arrive();
    expect((await picked).endpoint.text).toBe('b');
    expect(vi.getTimerCount()).toBe(0);
  });

  it('fails with the last error when all connections are refused', async () => {
    const picked = balancer.pick(undefined, performance.now() + 1000);
    const failed = expect(picked).rejects.toMatchObject({ message: 'refused', unsent: true });
    for (const name of ['a', 'b']) at(name).refuse(new Error('earlier'));
    at('c').refuse(new RpcError({ code: Code.Unavailable, message: 'refused' }, { unsent: true }));
    await failed;
    expect(vi.getTimerCount()).toBe(0);
  });

  it('fails a waiting call at its deadline', async () => {
    const failed = expect(balancer.pick(undefined, performance.now() + 1000)).rejects.toMatchObject({
      message: errors.contextDeadlineExceeded.message,
      unsent: true,
    });
    vi.advanceTimersByTime(1000);
    await failed;
  });

  it('redials each endpoint at most once per second', () => {
    at('a').ready = true;
    picks(5);
    expect([at('a').dials, at('b').dials]).toEqual([0, 1]);
    vi.advanceTimersByTime(1000);
    picks(5);
    expect(at('b').dials).toBe(1);
    vi.advanceTimersByTime(1);
    picks(5);
    expect(at('b').dials).toBe(2);
  });
});

describe('EndpointBalancer.setEndpoints', () => {
  it('keeps the channels of retained endpoints, and drains the others', () => {
    const [a, b, c] = ['a', 'b', 'c'].map(at);
    balancer.setEndpoints(['b', 'd', 'b']);
    expect([balancer.endpoints, balancer.size, at('b')]).toEqual([['b', 'd'], 2, b]);
    expect([a?.drained, b?.drained, c?.drained].map((d) => d !== undefined)).toEqual([true, false, true]);
    a?.drained?.();
    balancer.close();
    // A drained channel has already closed itself, so the balancer does not close it again.
    expect([a, b, c, at('d')].map((e) => e?.closed)).toEqual([false, true, true, true]);
    expect(() => balancer.pick(undefined, Infinity)).toThrow(RpcError);
  });

  it('with one endpoint makes pick() return it without waiting, and with none throw', () => {
    make('round-robin', 'a');
    at('a').ready = false;
    expect(pick().endpoint.text).toBe('a');
    balancer.setEndpoints([]);
    expect(() => balancer.pick(undefined, Infinity)).toThrow(typeError('endpoints'));
  });
});

describe('a call that waits for a connection', () => {
  beforeEach(() => {
    for (const e of endpoints.values()) e.ready = false;
  });

  it('accepts a deadline beyond the maximum delay of setTimeout', async () => {
    const picked = balancer.pick(undefined, performance.now() + 2 ** 40);
    await vi.advanceTimersByTimeAsync(60_000);
    at('b').arrive();
    expect((await picked).endpoint.text).toBe('b');
  });

  it('fails as Unavailable and unsent on any connection error', async () => {
    const failed = expect(balancer.pick(undefined, Infinity)).rejects.toMatchObject({
      code: Code.Unavailable,
      message: 'Error: odd',
      unsent: true,
    });
    for (const e of endpoints.values()) e.refuse(new Error('odd'));
    await failed;
  });
});

it('EndpointBalancer uses TLS for an endpoint without a scheme if TLS is configured', () => {
  const secure: boolean[] = [];
  for (const tls of [undefined, {}]) {
    const connect = (target: { readonly secure: boolean }): Channel => {
      secure.push(target.secure);
      return new Endpoint() as unknown as Channel;
    };
    new EndpointBalancer(connect, { tls } as ChannelOptions, 'random').setEndpoints(['a']);
  }
  expect(secure).toEqual([false, true]);
});

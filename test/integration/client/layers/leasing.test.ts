// Tests the client-side cache of withLeasing. Cached reads must always match what the cluster would return.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { onHang, type RoutedCallOptions } from '../../../../src/client/failover/balancer.ts';
import { type CallLayer, PassThroughLayer } from '../../../../src/client/layers/layer.ts';
import { Client, compare, op, prefixEnd, withLeasing } from '../../../../src/client/index.ts';
import type { LeaseKeepAliveResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import * as rpc from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import type { ClientStream } from '../../../../src/wire/channel.ts';
import { memberForAll } from '../../../support/member-hooks.ts';
import { until } from '../../../support/wait.mjs';

/** Records the calls sent to the cluster. A test can delay a request or its response. */
class Spy extends PassThroughLayer {
  readonly calls: string[] = [];
  /** `renewals` is the session's keepalive stream. `watches` is the stream that watches the cached keys. */
  renewals: ClientStream<unknown, LeaseKeepAliveResponse> | undefined;
  watches: ClientStream<unknown, unknown> | undefined;
  override stream: CallLayer['stream'] = async (method, options) => {
    const opened = await this.below.stream(method, options);
    if (method.name === 'LeaseKeepAlive') this.renewals = opened.stream as unknown as typeof this.renewals;
    if (method.name === 'Watch') this.watches = opened.stream as unknown as typeof this.watches;
    return opened;
  };
  before: (() => Promise<unknown>) | undefined;
  after: ((options?: RoutedCallOptions) => Promise<unknown>) | undefined;
  override call: CallLayer['call'] = async (method, request, options) => {
    const [before, after] = [this.before, this.after];
    [this.before, this.after] = [undefined, undefined];
    this.calls.push(method.name);
    await before?.();
    const answer = await this.below.call(method, request, options);
    await after?.(options);
    return answer;
  };
}
function gate(): { readonly wait: () => Promise<void>; readonly open: () => void; readonly reached: Promise<void> } {
  let [open, reach] = [(): void => undefined, (): void => undefined];
  const opened = new Promise<void>((resolve) => (open = resolve));
  const reached = new Promise<void>((resolve) => (reach = resolve));
  return { open, reached, wait: () => (reach(), opened) };
}

let plain: Client;
let spy: Spy;
let client: ReturnType<typeof withLeasing>;
let round = 0;
/** Each test gets its own key `k`, and its own `prefix` under which the leasing layer records owners. */
let k: string;
let prefix: string;

memberForAll((member) => (plain = member.client));
beforeEach(() => {
  [k, prefix] = [`k${++round}/`, `leases${round}/`];
  spy = new Spy(plain.connection);
  client = withLeasing(new Client(spy), prefix);
});

const leases = async (): Promise<number> => (await plain.get(prefix, { prefix: true, countOnly: true })).count;
/** Returns and clears the recorded calls to the cluster. */
const asked = (): string[] => spy.calls.splice(0);
async function own(...keys: string[]): Promise<void> {
  for (const key of keys) await client.get(key);
  expect(client.connection.ownedKeys).toBe(keys.length);
  asked();
}
/** Asserts that the key is served from the cache, and matches the cluster's value. */
async function remembers(key = k): Promise<void> {
  const wanted = await plain.getOne(key);
  asked();
  expect(await client.getOne(key)).toEqual(wanted);
  expect(asked()).toEqual([]);
}

describe('a key cached by withLeasing', () => {
  it.each([{}, { keysOnly: true }, { countOnly: true }, { limit: 1 }])(
    'gives the same response as a member for get options %j',
    async (options) => {
      await plain.put(k, 'v');
      for (const key of [k, `${k}none`]) {
        // The first read goes to the cluster, and the second is served from the cache.
        const first = await client.get(key, options);
        asked();
        const second = await client.get(key, options);
        expect([asked(), client.connection.ownedKeys]).toEqual([[], key === k ? 1 : 2]);
        const wanted = await plain.get(key, options);
        expect([first, second]).toEqual([wanted, wanted]);
      }
    },
  );

  it('is served from the cache for serializable reads', async () => {
    await own(k);
    await client.get(k, { serializable: true });
    expect(asked()).toEqual([]);
  });

  it("is updated in the cache by the client's own puts and deletes", async () => {
    await own(k);
    for (const value of ['1', '2', '3']) {
      await client.put(k, value);
      await remembers();
    }
    expect((await client.put(k, '4', { prevKv: true })).prevKv?.value.toString()).toBe('3');
    const { deleted, header } = await client.delete(k);
    expect([deleted, header?.revision]).toEqual([1, (await plain.get(k)).header?.revision]);
    await remembers();
    await client.put(k, '5');
    await remembers();
  });

  it.each<[string, () => Promise<unknown>]>([
    ['a put that keeps the value', () => client.put(k, '', { ignoreValue: true })],
    ['a put that keeps the lease', () => client.put(k, 'new', { ignoreLease: true })],
    [
      'a transaction',
      () =>
        client
          .txn()
          .if(compare.version(k, '>', 0))
          .then(op.put(k, 'new'))
          .commit(),
    ],
    [
      'a transaction that changed nothing',
      () =>
        client
          .txn()
          .if(compare.version(k, '=', 0))
          .then(op.put(k, 'new'))
          .commit(),
    ],
    [
      'a nested transaction',
      () =>
        client
          .txn()
          .else()
          .then(op.txn(client.txn().then(op.delete(k))))
          .commit(),
    ],
  ])('is fetched again after %s', async (_, write) => {
    await plain.put(k, 'v');
    await own(k);
    await write();
    asked();
    expect(await client.getOne(k)).toEqual(await plain.getOne(k));
    expect(asked()).toEqual(['Txn']);
    await remembers();
    expect(client.connection.ownedKeys).toBe(1);
  });

  it('is released when a put attaches it to a lease', async () => {
    await own(k);
    const { ID: lease } = await client.grantLease(60);
    await client.put(k, 'v', { lease });
    expect(client.connection.ownedKeys).toBe(0);
    await until('it to be given back', async () => (await leases()) === 0);
    expect([await client.getText(k), client.connection.ownedKeys]).toEqual(['v', 0]);
    await client.revokeLease(lease);
    expect(await client.getText(k)).toBeUndefined();
  });
});

it.each<[string, Parameters<Client['get']>[1]]>([
  ['a prefix', { prefix: true }],
  ['an old revision', { revision: 1 }],
  ['an uncached key in serializable mode', { serializable: true }],
])('withLeasing bypasses the cache for a read of %s', async (_, options) => {
  await client.get(k, options);
  expect([asked(), client.connection.ownedKeys]).toEqual([['Range'], 0]);
});

it.each(['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'])(
  'withLeasing bypasses the cache for a read filtered by %s',
  async (border) => {
    await client.call(rpc.KV.range, { key: Buffer.from(k), [border]: 1 });
    expect([asked(), client.connection.ownedKeys]).toEqual([['Range'], 0]);
  },
);

describe('withLeasing with requests in flight', () => {
  it('bypasses the cache during a write, and evicts the key if the write fails', async () => {
    await client.put(k, '1');
    await own(k);
    const held = gate();
    spy.before = held.wait;
    const put = client.put(k, '2');
    await held.reached;
    expect([await client.getText(k), asked()]).toEqual(['1', ['Txn', 'Range']]);
    held.open();
    await put;
    await remembers();
    spy.after = () => Promise.reject(new Error('connection lost'));
    await expect(client.put(k, '3')).rejects.toThrow('connection lost');
    expect([client.connection.ownedKeys, await client.getText(k)]).toEqual([0, '3']);
  });

  it('does not repeat a first read that is merely slow', async () => {
    await own(`${k}other`);
    const held = gate();
    spy.after = held.wait;
    spy.calls.length = 0;
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const first = client.getText(k);
    await held.reached;
    await vi.advanceTimersByTimeAsync(3000);
    vi.useRealTimers();
    held.open();
    await first;
    expect(spy.calls).toEqual(['Txn']);
  });

  it('keeps serving cached keys after a first read has failed in an outage', async () => {
    await own(k);
    const outage = gate();
    spy.after = async () => {
      spy.before = outage.wait;
      throw new RpcError({ code: Code.Unavailable, message: 'connection lost' });
    };
    await expect(client.get(`${k}other`)).rejects.toThrow('connection lost');
    await outage.reached;
    expect(client.connection.ownedKeys).toBe(1);
    outage.open();
    await until('the end of the session', () => client.connection.ownedKeys === 0);
  });

  it('starts only one session cleanup when several uncached reads fail', async () => {
    await own(k);
    const below = spy.call;
    const lost = new RpcError({ code: Code.Unavailable, message: 'connection lost' });
    spy.call = (method, ...rest) => (method.name === 'Txn' ? Promise.reject(lost) : below(method, ...rest));
    spy.calls.length = 0;
    await Promise.allSettled([1, 2, 3].map((i) => client.get(`${k}${i}`)));
    spy.call = below;
    await until('the end of the session', () => spy.calls.includes('LeaseRevoke'));
    expect(spy.calls.filter((name) => name === 'Range')).toHaveLength(1);
  });

  it("does not cache a read that the client's own write overtook", async () => {
    await plain.put(k, '1');
    const held = gate();
    // Cache another key first, so that the session already exists.
    await own(`${k}other`);
    spy.after = held.wait;
    const first = client.getText(k);
    await held.reached;
    await client.put(k, '2');
    held.open();
    expect(await first).toBe('1');
    expect(await client.getText(k)).toBe('2');
    await remembers();
  });

  it.each([1, 2])('caches the later of two overlapping writes when response %i arrives first', async (first) => {
    await client.put(k, '0');
    await own(k);
    const held = [gate(), gate()] as const;
    const puts = [];
    for (const [i, g] of held.entries()) {
      spy.after = g.wait;
      puts.push(client.put(k, String(i + 1)));
      await g.reached;
    }
    for (const i of first === 1 ? [0, 1] : [1, 0]) {
      held[i]?.open();
      await puts[i];
    }
    expect(await client.getOne(k)).toEqual(await plain.getOne(k));
    await remembers();
  });

  it('acquires no key when release() is called during the read', async () => {
    await own(`${k}other`);
    const held = gate();
    spy.after = held.wait;
    const read = client.getText(k);
    await held.reached;
    await client.connection.release();
    held.open();
    await read;
    expect([client.connection.ownedKeys, await leases()]).toEqual([0, 0]);
  });

  it('creates one leasing key for two concurrent first reads', async () => {
    await plain.put(k, '1');
    const both = await Promise.all([client.getText(k), client.getText(k)]);
    expect([both, client.connection.ownedKeys, await leases()]).toEqual([['1', '1'], 1, 1]);
    await remembers();
  });
});

describe('withLeasing with other clients', () => {
  it('does not cache a key for two seconds after another client writes it', async () => {
    // Slow the clock 100-fold, so that a stalled test machine does not use up the two seconds.
    const now = performance.now.bind(performance);
    const began = now();
    let ahead = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => began + (now() - began) / 100 + ahead);
    await own(k);
    const other = withLeasing(plain, prefix);
    await other.put(k, 'other');
    expect(client.connection.ownedKeys).toBe(0);
    expect([await client.getText(k), asked().includes('Range'), client.connection.ownedKeys]).toEqual([
      'other',
      true,
      0,
    ]);
    ahead += 2000;
    expect([await client.getText(k), client.connection.ownedKeys]).toEqual(['other', 1]);
    clock.mockRestore();
    await remembers();
    await other.connection.release();
  });

  it("sends REVOKE to the key's owner and waits for the release before writing", async () => {
    const { ID: lease } = await plain.grantLease(60);
    await plain.put(`${prefix}${k}`, '', { lease });
    const put = client.put(k, '1');
    await until('the question', async () => (await plain.getText(`${prefix}${k}`)) === 'REVOKE');
    // The key that records the owner must keep its lease, so that it still expires with the owner's session.
    expect((await plain.getOne(`${prefix}${k}`))?.lease).toBe(lease);
    expect(await plain.getText(k)).toBeUndefined();
    await plain.delete(`${prefix}${k}`);
    await put;
    expect(await plain.getText(k)).toBe('1');
  });

  it("waits for an unresponsive owner only until the write's timeout or abort", async () => {
    await plain.put(`${prefix}${k}`, '');
    await expect(client.put(k, '1', { timeoutMs: 60 })).rejects.toMatchObject({ reason: 'contextDeadlineExceeded' });
    const version = async (): Promise<number> => (await plain.getOne(`${prefix}${k}`))?.version ?? 0;
    const before = await version();
    const abort = new AbortController();
    const put = client.put(k, '1', { signal: abort.signal });
    await until('the question', async () => (await version()) > before);
    abort.abort(new Error('enough'));
    await expect(put).rejects.toThrow('enough');
    expect(await plain.getText(k)).toBeUndefined();
  });

  it('evicts a key when another client deletes its leasing key', async () => {
    await own(k);
    await plain.delete(`${prefix}${k}`);
    await until('it to be forgotten', () => client.connection.ownedKeys === 0);
  });
});

describe('a range delete through withLeasing', () => {
  const keys = ['a', 'b', 'c', 'd'];
  it.each<[string, { prefix?: boolean; fromKey?: boolean; end?: string }, string, string[]]>([
    ['with a range end', { end: 'c' }, 'b', ['a', 'c', 'd']],
    ['with fromKey', { fromKey: true }, 'c', ['a', 'b']],
    ['one key', {}, 'b', ['a', 'b', 'c', 'd']],
  ])('evicts only the cached keys in the range (%s)', async (_, span, from, kept) => {
    // The `z` prefix keeps the other tests' keys out of the deleted range.
    const own4 = keys.map((x) => `z${k}${x}`);
    for (const key of own4) await plain.put(key, 'v');
    await own(...own4);
    const end = span.end === undefined ? undefined : `z${k}${span.end}`;
    await client.delete(`z${k}${from}`, { ...span, end });
    expect(client.connection.ownedKeys).toBe(kept.length);
    for (const key of own4) expect(await client.getOne(key)).toEqual(await plain.getOne(key));
    asked();
    for (const x of kept) await client.get(`z${k}${x}`);
    expect(asked()).toEqual([]);
  });

  it("evicts the keys in the range from every client's cache", async () => {
    const other = withLeasing(plain, prefix);
    for (const x of keys) await plain.put(k + x, 'v');
    await own(`${k}a`, `${k}c`);
    for (const x of ['b', 'd']) await other.get(k + x);
    expect((await client.delete(k, { prefix: true })).deleted).toBe(4);
    expect([client.connection.ownedKeys, other.connection.ownedKeys]).toEqual([0, 0]);
    await other.connection.release();
  });
});

it("a txn over keys of several owners revokes only the other clients' cached keys", async () => {
  const other = withLeasing(plain, prefix);
  await own(k);
  await other.get(`${k}2`);
  await client
    .txn()
    .then(op.put(k, '1'), op.put(`${k}2`, '1'))
    .commit();
  expect([client.connection.ownedKeys, other.connection.ownedKeys]).toEqual([1, 0]);
  expect(await client.getText(k)).toBe('1');
  await other.connection.release();
});

it('withLeasing caches a one-byte key', async () => {
  await client.get('k');
  expect(client.connection.ownedKeys).toBe(1);
  await client.connection.release();
});

describe('the session of withLeasing', () => {
  it('is created again by the next read after creation failed', async () => {
    spy.before = () => Promise.reject(new Error('away'));
    await expect(client.get(k)).rejects.toThrow('away');
    await own(k);
  });

  it('evicts all keys when lost, and is replaced on the next read', async () => {
    await own(k, `${k}2`);
    const leaseOf = async (): Promise<bigint> => (await plain.getOne(`${prefix}${k}`))?.lease ?? 0n;
    const lost = await leaseOf();
    await plain.revokeLease(lost);
    await until('the keys to be forgotten', () => client.connection.ownedKeys === 0);
    // Until the session notices the lost lease, reads succeed but are not cached.
    expect([await client.getText(k), client.connection.ownedKeys]).toEqual([undefined, 0]);
    spy.renewals?.onMessage?.({ header: undefined, ID: lost, TTL: 0 });
    await client.get(k);
    expect(client.connection.ownedKeys).toBe(1);
    expect(await leaseOf()).not.toBe(lost);
    // Losing the session evicts all cached keys, even if their ownership keys still exist.
    spy.renewals?.onMessage?.({ header: undefined, ID: await leaseOf(), TTL: 0 });
    expect(client.connection.ownedKeys).toBe(0);
  });

  it('ends on release(), after which no key is cached', async () => {
    await own(k);
    await client.connection.release();
    expect([client.connection.ownedKeys, await leases()]).toEqual([0, 0]);
    await client.put(k, '1');
    expect([await client.getText(k), client.connection.ownedKeys, await leases()]).toEqual(['1', 0, 0]);
    expect((await client.get(prefixEnd(Buffer.from(k)))).count).toBe(0);
  });
});

describe('the cache of withLeasing', () => {
  it('returns the response header of the last write', async () => {
    await own(k);
    await client.put(k, '1');
    asked();
    const { header } = await client.get(k);
    expect(asked()).toEqual([]);
    expect(header).toEqual((await plain.get(k)).header);
  });

  it('does not store a key that another client owns', async () => {
    const other = withLeasing(plain, prefix);
    await plain.put(k, '1');
    await other.get(k);
    for (const value of ['1', '2']) {
      await other.put(k, value);
      expect([await client.getText(k), client.connection.ownedKeys]).toEqual([value, 0]);
    }
    expect(other.connection.ownedKeys).toBe(1);
    await other.connection.release();
  });

  it('stops serving a key once a transaction attaches it to a lease', async () => {
    await own(k);
    const { ID: lease } = await client.grantLease(60);
    await client
      .txn()
      .then(op.put(k, 'v', { lease }))
      .commit();
    expect(await client.getText(k)).toBe('v');
    await client.revokeLease(lease);
    expect(await client.getText(k)).toBeUndefined();
  });

  it('is emptied synchronously by release()', async () => {
    await own(k);
    const released = client.connection.release();
    expect(client.connection.ownedKeys).toBe(0);
    await released;
  });

  it('evicts a key when the watch on its leasing key fails', async () => {
    await own(k);
    await until('the watch', () => spy.watches?.onEnd !== undefined);
    spy.watches?.onEnd?.(errors.permissionDenied);
    await until('the key to be forgotten', () => client.connection.ownedKeys === 0);
    spy.watches?.cancel();
  });
});

describe('withLeasing ownership', () => {
  it("is released when the acquiring read raced with the client's own write", async () => {
    await own(`${k}other`);
    const held = gate();
    spy.before = held.wait;
    const read = client.getText(k);
    await held.reached;
    await client.put(k, '2');
    held.open();
    expect([await read, client.connection.ownedKeys]).toEqual(['2', 1]);
    await until('its lease to go', async () => (await leases()) === 1);
  });

  it('is released on REVOKE even if the first attempt fails', async () => {
    await own(k);
    spy.before = () => Promise.reject(new Error('away'));
    await plain.put(`${prefix}${k}`, 'REVOKE', { ignoreLease: true });
    await until('its lease to go', async () => (await leases()) === 0);
    expect(client.connection.ownedKeys).toBe(0);
  });

  it('is released by a range delete, and not reacquired for two seconds', async () => {
    // Slow the clock 100-fold, so that a stalled test machine does not use up the two seconds.
    const now = performance.now.bind(performance);
    const began = now();
    let ahead = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => began + (now() - began) / 100 + ahead);
    try {
      await own(`${k}a`);
      await client.delete(k, { prefix: true });
      await client.get(`${k}a`);
      expect(client.connection.ownedKeys).toBe(0);
      ahead += 2000;
      await client.get(`${k}a`);
      expect(client.connection.ownedKeys).toBe(1);
    } finally {
      clock.mockRestore();
    }
  });
});

it('withLeasing does not treat a one-byte range end as an open-ended range', async () => {
  await plain.put('y', 'v');
  await own('y');
  await client.delete('w', { end: 'x' });
  asked();
  expect([await client.getText('y'), asked(), client.connection.ownedKeys]).toEqual(['v', [], 1]);
  await client.connection.release();
});

it('withLeasing bypasses the cache after the process was paused beyond the lease TTL', async () => {
  await plain.put(`${k}a`, 'old');
  await own(`${k}a`);
  await plain.put(`${k}a`, 'new');
  asked();
  const now = performance.now();
  const clock = vi.spyOn(performance, 'now').mockReturnValue(now + 61_000);
  try {
    expect(await client.getText(`${k}a`)).toBe('new');
    expect(asked()).not.toEqual([]);
  } finally {
    clock.mockRestore();
  }
  await client.connection.release();
});

describe('withLeasing leaves a key writable for other clients', () => {
  const lose = (): Promise<never> =>
    Promise.reject(new RpcError({ code: Code.Unavailable, message: 'connection lost' }));
  const accidents = {
    async 'a refused write'() {
      await own(k);
      await expect(client.put(k, 'v', { lease: 1n })).rejects.toThrow('lease not found');
    },
    async 'a write whose response was lost'() {
      await own(k);
      spy.after = lose;
      await expect(client.put(k, 'v')).rejects.toThrow('connection lost');
    },
    async 'an aborted first read'() {
      await own(`${k}-other`);
      const abort = new AbortController();
      spy.after = async () => abort.abort();
      await expect(client.get(k, { signal: abort.signal })).rejects.toThrow('context canceled');
    },
    async 'a first read whose response was lost'() {
      await own(`${k}-other`);
      spy.after = lose;
      await expect(client.get(k)).rejects.toThrow('connection lost');
    },
    async 'a first read that a frozen member did not answer'() {
      await own(`${k}-other`);
      const held = gate();
      spy.after = (options) => (options![onHang]!(), held.wait());
      expect(await client.getText(k)).toBeUndefined();
      held.open();
    },
  };

  it.each(Object.keys(accidents))('after %s', async (accident) => {
    await accidents[accident]();
    await withLeasing(plain, prefix).put(k, 'theirs', { timeoutMs: 20_000 });
    expect(await client.getText(k)).toBe('theirs');
  });
});

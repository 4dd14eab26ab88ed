// Tests the grpc-js name resolver: how it reports a service's addresses, changes to them, and lookup failures.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { RangeRequest, RangeResponse, WatchRequest, WatchResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { Client } from '../../../../src/client/client.ts';
import { type GrpcModule, registerGrpcResolver } from '../../../../src/client/recipes/grpc-resolver.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

interface Resolver {
  updateResolution(): void;
  destroy(): void;
}
type Outcome =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly error: { readonly code: number; readonly details: string } };
type ResolverClass = {
  new (
    target: { path: string },
    listener: (outcome: Outcome, attributes: object, config: null, note: string) => boolean,
  ): Resolver;
  getDefaultAuthority(target: { path: string }): string;
};

let script: ScriptedLayer<WatchRequest, WatchResponse> & ScriptedLayer<RangeRequest, RangeResponse>;
let schemes: Map<string, ResolverClass>;
let reported: [Outcome, string][];
let resolver: Resolver;
const grpc: GrpcModule = {
  Metadata: class {},
  experimental: { registerResolver: (scheme, made) => void schemes.set(scheme, made as unknown as ResolverClass) },
};
const registered = (...addresses: string[]): void => {
  const kvs = addresses.map((Addr, i) => ({
    key: Buffer.from(`s/${i}`),
    value: Buffer.from(JSON.stringify({ Op: 0, Addr })),
  }));
  script.answers.push({ header: { revision: 5 }, kvs });
};
const pass = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  script = new ScriptedLayer() as typeof script;
  [schemes, reported] = [new Map(), []];
  registerGrpcResolver(grpc, new Client(script.layer));
  const Made = schemes.get('etcd') as ResolverClass;
  expect(Made.getDefaultAuthority({ path: '/s' })).toBe('s');
  resolver = new Made({ path: '/s' }, (outcome, _, __, note) => reported.push([outcome, note]) > 0);
});
afterEach(() => {
  resolver.destroy();
  vi.useRealTimers();
});

it('the gRPC resolver reports registered addresses to grpc-js, and updates them on change', async () => {
  registered('10.0.0.1:80', '[::1]:81', ':82', 'unix:/tmp/a', 'unix:///tmp/b', 'nonsense');
  resolver.updateResolution();
  resolver.updateResolution();
  await pass(0);
  const addresses = [
    { host: '10.0.0.1', port: 80 },
    { host: '::1', port: 81 },
    { host: 'localhost', port: 82 },
    { path: '/tmp/a' },
    { path: '/tmp/b' },
  ];
  expect(reported).toEqual([[{ ok: true, value: addresses.map((a) => ({ addresses: [a] })) }, '']]);
  expect(script.calls.map(({ request }) => String((request as RangeRequest).key))).toEqual(['s/']);
  expect(script.last.sent.map((m) => m.createRequest?.startRevision)).toEqual([6]);
  const base = {
    header: undefined,
    watchId: 1,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment: false,
  };
  script.last.answer({ ...base, created: true, events: [] });
  script.last.answer({
    ...base,
    events: [0, 1, 2, 3, 4, 5].map((i) => ({
      type: 1,
      kv: { key: Buffer.from(`s/${i}`), value: Buffer.alloc(0), modRevision: 7 } as never,
      prevKv: undefined,
    })),
  });
  await pass(0);
  expect(reported[1]).toEqual([{ ok: true, value: [] }, 'no endpoint of "s" is registered']);
});

it('the gRPC resolver reports a failed lookup, and retries after 1 s until destroyed', async () => {
  script.answers.push(new Error('no luck'));
  resolver.updateResolution();
  await pass(0);
  expect(reported[0]?.[0]).toMatchObject({
    ok: false,
    error: { code: 14, details: 'the endpoints of "s" cannot be looked up: Error: no luck' },
  });
  registered('a:1');
  await pass(999);
  expect(reported.length).toBe(1);
  await pass(1);
  expect(reported[1]?.[0]).toMatchObject({ ok: true });
  resolver.destroy();
  await pass(5000);
  expect([reported.length, vi.getTimerCount()]).toEqual([2, 0]);
  registered('a:1');
  resolver.updateResolution();
  await pass(0);
  expect(reported.length).toBe(3);
});

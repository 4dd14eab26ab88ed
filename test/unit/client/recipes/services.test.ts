// Tests service registration: the stored value, registering again after a lost lease, and cleanup on close.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { Client } from '../../../../src/client/client.ts';
import { listService, registerService } from '../../../../src/client/recipes/services.ts';
import { ScriptedLayer } from '../scripted-layer.ts';

let script: ScriptedLayer<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
let client: Client;
const sent = (): unknown[] =>
  script.calls.splice(0).map(({ method, request }) => {
    const { TTL, ID, key, value, lease } = request as {
      TTL?: number;
      ID?: bigint;
      key?: Uint8Array;
      value?: Uint8Array;
      lease?: bigint;
    };
    return method === 'Put' ? [method, String(key), String(value), lease] : [method, TTL ?? ID];
  });
const pass = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  script = new ScriptedLayer();
  client = new Client(script.layer);
});
afterEach(() => vi.useRealTimers());

it('registerService uses a 10 s lease, re-registers if it is lost, and revokes it on close', async () => {
  script.answers.push({ ID: 7n, TTL: 10 });
  const registration = await registerService(client, 's', 'a:1', { metadata: { zone: 'b' } });
  const value = '{"Op":0,"Addr":"a:1","Metadata":{"zone":"b"}}';
  expect(sent()).toEqual([
    ['LeaseGrant', 10],
    ['Put', 's/a:1', value, 7n],
  ]);
  await pass(1);
  script.answers.push(new Error('away'), { ID: 8n, TTL: 10 });
  const renewals = script.streams[script.streamRequests.findIndex(({ path }) => path.endsWith('LeaseKeepAlive'))];
  renewals?.answer({ header: undefined, ID: 7n, TTL: 0 });
  await pass(999);
  expect(sent()).toEqual([['LeaseGrant', 10]]);
  await pass(1);
  expect(sent()).toEqual([
    ['LeaseGrant', 10],
    ['Put', 's/a:1', value, 8n],
  ]);
  await registration.close();
  expect([sent(), vi.getTimerCount()]).toEqual([[['LeaseRevoke', 8n]], 0]);
});

it('registerService revokes its lease if the put fails, and rejects empty arguments', async () => {
  const refused = new Error('refused');
  script.answers.push({ ID: 7n, TTL: 5 }, refused);
  await expect(registerService(client, 's', 'a:1', { ttlSeconds: 5 })).rejects.toBe(refused);
  expect(sent()).toEqual([
    ['LeaseGrant', 5],
    ['Put', 's/a:1', '{"Op":0,"Addr":"a:1","Metadata":null}', 7n],
    ['LeaseRevoke', 7n],
  ]);
  for (const [service, address] of [
    ['', 'a'],
    ['s', ''],
    [undefined, 'a'],
  ] as [string, string][])
    await expect(registerService(client, service, address)).rejects.toThrow(TypeError);
});

it('listService returns addresses with metadata, and skips malformed values', async () => {
  const values = ['{"Addr":"a:1","Metadata":5}', '{"Addr":"b:1"}', '{"Addr":""}', '{"Addr":5}', 'text'];
  script.answers.push({ kvs: values.map((value) => ({ key: Buffer.from('s/x'), value: Buffer.from(value) })) });
  expect(await listService(client, 's')).toEqual([
    { address: 'a:1', metadata: 5 },
    { address: 'b:1', metadata: null },
  ]);
});

it('listService omits the endpoints of a nested service, such as api/v2 under api', async () => {
  const entry = (key: string, Addr: string): object => ({
    key: Buffer.from(key),
    value: Buffer.from(JSON.stringify({ Addr })),
  });
  script.answers.push({
    kvs: [
      entry('api/a:1', 'a:1'),
      entry('api/by-go', 'b:1'),
      entry('api/unix:/s', 'unix:/s'),
      entry('api/v2/c:1', 'c:1'),
    ],
  });
  expect((await listService(client, 'api')).map(({ address }) => address)).toEqual(['a:1', 'b:1', 'unix:/s']);
});

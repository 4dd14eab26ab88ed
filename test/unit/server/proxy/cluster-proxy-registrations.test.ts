// Tests how a proxy tracks other registered proxies: the watch's start revision, parsing registrations, and retries.
import { PassThrough } from 'node:stream';
import { beforeEach, expect, it } from 'vitest';
import { Cluster } from '../../../../src/api/gen/methods.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { ClusterProxy } from '../../../../src/server/proxy/cluster-proxy.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { callUnary, flushTasks } from './fake-members.ts';

let clock: FakeClock;
/** The requests sent to the members, in order. */
let asked: unknown[];
let stored: readonly object[];
let away: boolean;
let watch: PassThrough;
let cancelled: number;
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000 });
  [asked, stored, away, cancelled] = [[], [], false, 0];
});

const kv = (key: string, value = ''): object => ({ key: Buffer.from(key), value: Buffer.from(value) });
const named = (address: string, name: string): string =>
  JSON.stringify({ Op: 0, Addr: address, Metadata: JSON.stringify({ name }) });
const client = {
  get: (key: string, options: object) => {
    asked.push(['get', key, options]);
    return away ? Promise.reject(new Error('away')) : Promise.resolve({ header: { revision: 10 }, kvs: stored });
  },
  watch: (key: string, options: object) => {
    asked.push(['watch', key, options]);
    watch = new PassThrough({ objectMode: true });
    return Object.assign(watch, {
      cancel: () => {
        cancelled++;
        watch.end();
      },
    });
  },
  // The proxy's own registration always fails, since these tests do not cover it.
  grantLease: () => Promise.reject(new Error('away')),
};

async function start(): Promise<{ readonly proxy: ClusterProxy; readonly members: () => string[] }> {
  const proxy = new ClusterProxy({
    upstream: { pass: () => undefined },
    client,
    clock,
    log: silentLog,
    hostname: 'edge',
    advertiseClientUrl: 'self:1',
    resolverPrefix: 'p',
    resolverTtlSeconds: 60,
  } as unknown as ConstructorParameters<typeof ClusterProxy>[0]);
  const table = new GrpcHandlerTable();
  proxy.register(table);
  await flushTasks();
  const members = (): string[] => {
    const list = callUnary(table, Cluster.memberList, {}).response?.['members'] as {
      name: string;
      clientURLs: string[];
    }[];
    return list.map((m) => `${m.name}@${m.clientURLs.join()}`);
  };
  return { proxy, members };
}
async function tell(...events: readonly object[]): Promise<void> {
  watch.write({ events });
  await flushTasks();
}

it('ClusterProxy lists registered proxies and watches for changes from the next revision', async () => {
  stored = [kv('p/a', named('a:1', 'ann')), kv('p/b', named('b:1', 'bob'))];
  const { proxy, members } = await start();
  expect(asked).toEqual([
    ['get', 'p', { prefix: true }],
    ['watch', 'p', { prefix: true, startRevision: 11 }],
  ]);
  expect(members()).toEqual(['ann@a:1', 'bob@b:1']);
  await tell({ type: 1, kv: kv('p/a') }, { type: 0 }, { type: 0, kv: kv('p/c', named('c:1', 'cat')) });
  expect(members()).toEqual(['bob@b:1', 'cat@c:1']);
  await tell(
    { type: 0, kv: kv('p/b', 'none') },
    { type: 0, kv: kv('p/c', '{"Addr":"c:2","Metadata":"{\\"name\\":1}"}') },
  );
  expect(members()).toEqual(['bob@b:1', '@c:2']);
  await tell({ type: 1, kv: kv('p/b') }, { type: 1, kv: kv('p/c') });
  expect(members()).toEqual(['edge@self:1']);
  await proxy.close();
  await flushTasks();
  expect([cancelled, asked.length]).toEqual([1, 2]);
});

it('ClusterProxy reloads registrations one second after a failed read or an ended watch', async () => {
  away = true;
  const { proxy, members } = await start();
  expect([asked.length, members()]).toEqual([1, ['edge@self:1']]);
  away = false;
  stored = [kv('p/a', named('a:1', 'ann'))];
  /** Runs the one-second retry delay of both the registration loop and the watch loop. */
  const pause = async (): Promise<number> => {
    const before = clock.mono();
    clock.fire();
    clock.fire();
    await flushTasks();
    return clock.mono() - before;
  };
  expect([await pause(), asked.length, members()]).toEqual([1000, 3, ['ann@a:1']]);
  stored = [kv('p/b', named('b:1', 'bob'))];
  watch.end();
  await flushTasks();
  expect([asked.length, members()]).toEqual([3, ['ann@a:1']]);
  expect([await pause(), asked.length, members()]).toEqual([1000, 5, ['bob@b:1']]);
  await proxy.close();
});

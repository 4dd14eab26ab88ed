// Tests that clients get complete responses through reverse proxies, which merge and split DATA frames. Our test proxy
// also delays frames. The nginx and HAProxy tests are skipped if these are not installed.
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { Http2Proxy } from '../../support/net/http2-proxy.ts';
import { startSingleMember, program, referenceProgram, run, scratch } from '../../support/member.ts';
import { isInstalled, type RunningProxy, startSystemProxy } from '../../support/net/system-proxies.ts';
import { sleep, until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 120_000 });

const keys = 300;
const temp = scratch();
const required = process.env['TSETCD_REQUIRE_REFERENCE'] === '1';
const channels = [
  ['grpc-js', connectGrpcJs],
  ['http2', connectHttp2],
] as const;
const tools: [string, string[]][] = [['tsetcd', [program]]];
const etcdctl = referenceProgram('etcdctl');
if (etcdctl !== undefined) tools.push(['etcdctl', [etcdctl]]);

let member: Awaited<ReturnType<typeof startSingleMember>>;
beforeAll(async () => {
  member = await startSingleMember();
  const client = new Client({ endpoints: [member.endpoint], connect: connectHttp2 });
  const { ID } = await client.grantLease(3600);
  for (let i = 0; i < keys; i++) await client.put(`x/${String(i).padStart(4, '0')}`, 'v'.repeat(i * 20), { lease: ID });
  client.close();
});

const kinds = ['our own proxy', 'nginx', 'haproxy'] as const;
const missing = (kind: (typeof kinds)[number]): boolean => kind !== 'our own proxy' && !required && !isInstalled(kind);

// Report each proxy that is not installed as a skipped suite.
describe.skip.each(kinds.filter(missing))('a member behind %s (not installed)', behind);
describe.each(kinds.filter((kind) => !missing(kind)))('a member behind %s', behind);

function behind(kind: (typeof kinds)[number]): void {
  const own = kind === 'our own proxy';
  let proxy: RunningProxy;
  /** Closes the open streams as a proxy's idle timeout would. */
  let endIdle: (() => void) | undefined;
  beforeAll(async () => {
    if (own) {
      const made = await Http2Proxy.start(member.endpoint);
      endIdle = () => made.endIdle();
      proxy = made;
    } else proxy = await startSystemProxy(kind, member.endpoint);
  });
  afterAll(() => proxy.close());

  it.each(channels)(
    'the client over %s reads large ranges, watches and renews leases through a proxy',
    async (_kind, connect) => {
      const client = new Client({ endpoints: [proxy.endpoint], connect });
      for (let i = 0; i < 5; i++) expect((await client.get('x/', { prefix: true })).kvs.length).toBe(keys);
      const seen: string[] = [];
      const watcher = client.watch('w/', { prefix: true });
      watcher.onBatch = (batch) => seen.push(...batch.events.map((e) => String(e.kv?.value)));
      await new Promise<void>((resolve) => (watcher.onCreated = () => resolve()));
      const { ID } = await client.grantLease(60);
      const kept = client.keepLease(ID, 60);
      let renewed = 0;
      kept.onRenewed = () => renewed++;
      const wanted = Array.from({ length: 100 }, (_, i) => String(i));
      for (const value of wanted.slice(0, 50)) await client.put('w/a', value);
      // The client must resume both of its streams after the proxy closes them.
      endIdle?.();
      for (const value of wanted.slice(50)) await client.put('w/a', value);
      await until('every event, once', () => seen.length >= wanted.length);
      expect(seen).toEqual(wanted);
      expect(watcher.ended).toBe(false);
      await until('a renewal', () => renewed > 0);
      expect((await client.keepLeaseOnce(ID)).TTL).toBe(60);
      client.close();
    },
  );

  it.each(tools)('%s reads a large range and saves a snapshot through a proxy', async (name, [command = '']) => {
    const at = ['--endpoints', proxy.endpoint];
    const got = await run(command, [...at, 'get', '--prefix', 'x/', '--keys-only']);
    expect(got.stdout.match(/^x\//gm)?.length).toBe(keys);
    const file = join(temp.dir, `${kind}-${name}.db`);
    const saved = await run(command, [...at, 'snapshot', 'save', file]);
    expect([saved.code, saved.stderr.includes('rror')]).toEqual([0, false]);
    const direct = join(temp.dir, `${kind}-${name}-direct.db`);
    await run(command, ['--endpoints', member.endpoint, 'snapshot', 'save', direct]);
    expect(statSync(file).size).toBe(statSync(direct).size);
  });

  it('export returns every key through a proxy, and diff finds no difference', async () => {
    const exported = await run(program, ['--endpoints', proxy.endpoint, 'export', 'x/']);
    expect(exported.stdout.match(/"key"/g)?.length).toBe(keys);
    const difference = await run(program, [
      '--endpoints',
      proxy.endpoint,
      'diff',
      'x/',
      '--other-endpoints',
      member.endpoint,
      '--keys-only',
    ]);
    expect([difference.code, difference.stdout.trim()]).toEqual([0, '']);
  });

  if (own) return;
  it.each(channels)("a watch over %s survives the proxy's idle timeout", async (_kind, connect) => {
    const impatient = await startSystemProxy(kind, member.endpoint, 1);
    const client = new Client({ endpoints: [impatient.endpoint], connect });
    const direct = new Client({ endpoints: [member.endpoint], connect });
    const seen: string[] = [];
    const watcher = client.watch('idle');
    watcher.onBatch = (batch) => seen.push(...batch.events.map((e) => String(e.kv?.value)));
    await new Promise<void>((resolve) => (watcher.onCreated = () => resolve()));
    for (const value of ['a', 'b']) {
      await sleep(2_500);
      await direct.put('idle', value);
      await until('the event', () => seen.at(-1) === value);
    }
    expect([seen, watcher.ended]).toEqual([['a', 'b'], false]);
    client.close();
    direct.close();
    await impatient.close();
  });
}

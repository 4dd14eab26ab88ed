// Tests DNS SRV discovery: the order of records, and the errors when there are none.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { discoverClients, formatSrvAddress, lookupHost, lookupSrv } from '../../../src/host/srv.ts';
import { DnsServer } from '../../support/net/dns.ts';

let dns: DnsServer;
const before = process.env.TSETCD_DNS_SERVERS;

beforeAll(async () => {
  dns = await DnsServer.start();
  process.env.TSETCD_DNS_SERVERS = dns.address;
});
afterAll(() => {
  if (before === undefined) delete process.env.TSETCD_DNS_SERVERS;
  else process.env.TSETCD_DNS_SERVERS = before;
  dns.close();
});
beforeEach(() => dns.records.clear());

it('lookupSrv orders records by priority, then randomly by weight', async () => {
  dns.records.set('_etcd-server._tcp.test', [
    { target: 'last.test', port: 3, priority: 20, weight: 100 },
    { target: 'often.test', port: 1, priority: 10, weight: 90 },
    { target: 'seldom.test', port: 2, priority: 10, weight: 10 },
  ]);
  const random = new SeededRandom(5);
  const spy = vi.spyOn(Math, 'random').mockImplementation(() => random.u32() / 2 ** 32);
  const first = new Map<string, number>();
  for (let i = 0; i < 200; i++) {
    const found = await lookupSrv('etcd-server', 'test');
    expect(found).toHaveLength(3);
    expect(found[2]).toEqual({ target: 'last.test', port: 3, priority: 20, weight: 100 });
    const { target } = found[0] as (typeof found)[0];
    first.set(target, (first.get(target) ?? 0) + 1);
  }
  spy.mockRestore();
  // The weights give expected counts of 180 and 20.
  expect(first.get('often.test')).toBeGreaterThan(160);
  expect(first.get('seldom.test')).toBeGreaterThan(10);
});

it('lookupSrv applies the DNS search list and names the original domain in errors', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'srv-'));
  const conf = join(dir, 'resolv.conf');
  writeFileSync(conf, 'search default.svc.test svc.test\noptions ndots:5\n');
  dns.records.set('_etcd-server._tcp.etcd.svc.test', [{ target: 'm0.test', port: 2380 }]);
  expect(await lookupSrv('etcd-server', 'etcd', conf)).toMatchObject([{ target: 'm0.test', port: 2380 }]);
  await expect(lookupSrv('etcd-server', 'other', conf)).rejects.toThrow(
    `lookup _etcd-server._tcp.other on ${dns.address}: no such host`,
  );
  await expect(lookupSrv('etcd-server', 'etcd.', conf)).rejects.toThrow('no such host');
  rmSync(dir, { recursive: true });
});

it("discoverClients returns only the named service's endpoints, TLS ones first", async () => {
  dns.records.set('_etcd-client._tcp.test', [{ target: 'a.test', port: 1 }]);
  dns.records.set('_etcd-client-ssl._tcp.test', [{ target: 'b.test', port: 2 }]);
  dns.records.set('_etcd-client-blue._tcp.test', [{ target: 'c.test', port: 3 }]);
  const urls = async (service: string): Promise<string[]> => (await discoverClients('test', service)).map((e) => e.url);
  expect(await urls('')).toEqual(['https://b.test:2', 'http://a.test:1']);
  expect(await urls('blue')).toEqual(['http://c.test:3']);
  await expect(urls('red')).rejects.toThrow(
    `dns lookup errors: lookup _etcd-client-ssl-red._tcp.test on ${dns.address}: no such host and lookup _etcd-client-red._tcp.test on ${dns.address}: no such host`,
  );
});

it('lookupHost returns IP literals unchanged, and formatSrvAddress brackets IPv6', async () => {
  expect([await lookupHost('127.0.0.1'), await lookupHost('::1')]).toEqual([['127.0.0.1'], ['::1']]);
  expect([formatSrvAddress({ target: 'a', port: 1 }), formatSrvAddress({ target: '::1', port: 2 })]).toEqual([
    'a:1',
    '[::1]:2',
  ]);
});

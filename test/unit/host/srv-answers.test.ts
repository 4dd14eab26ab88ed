// Tests the order of SRV records and the Go-style lookup errors. DNS is mocked, so no real query is sent.
import { promises as dns } from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { discoverClients, lookupHost, lookupSrv } from '../../../src/host/srv.ts';

const before = process.env.TSETCD_DNS_SERVERS;
const failure = (code: string): Error => Object.assign(new Error(`querySrv ${code} x`), { code });
const answers = () => vi.spyOn(dns.Resolver.prototype, 'resolveSrv');
let resolveSrv: ReturnType<typeof answers>;

beforeEach(() => {
  process.env.TSETCD_DNS_SERVERS = '192.0.2.1:54,192.0.2.2';
  resolveSrv = answers();
});
afterEach(() => {
  vi.restoreAllMocks();
  if (before === undefined) delete process.env.TSETCD_DNS_SERVERS;
  else process.env.TSETCD_DNS_SERVERS = before;
});

it.each([
  ['ENOTFOUND', 'no such host'],
  ['ENODATA', 'no such host'],
  ['ESERVFAIL', 'server misbehaving'],
  ['ETIMEOUT', 'i/o timeout'],
  ['ECONNREFUSED', 'connection refused'],
  ['EREFUSED', 'querySrv EREFUSED x'],
])('lookupSrv reports %s as "%s"', async (code, words) => {
  resolveSrv.mockRejectedValue(failure(code));
  await expect(lookupSrv('etcd-server', 'test')).rejects.toThrow(
    `lookup _etcd-server._tcp.test on 192.0.2.1:54: ${words}`,
  );
});

it.each([
  ['192.0.2.9', '192.0.2.9:53'],
  ['[2001:db8::1]', '[2001:db8::1]:53'],
  ['[2001:db8::1]:54', '[2001:db8::1]:54'],
])('lookupSrv errors name the DNS server %s as %s', async (server, named) => {
  process.env.TSETCD_DNS_SERVERS = server;
  resolveSrv.mockRejectedValue(failure('ENODATA'));
  await expect(lookupSrv('a', 'b')).rejects.toThrow(`lookup _a._tcp.b on ${named}: no such host`);
});

it('lookupSrv orders records by priority, then randomly by weight', async () => {
  const record = (
    name: string,
    priority: number,
    weight: number,
  ): { name: string; port: number; priority: number; weight: number } => ({
    name,
    port: 1,
    priority,
    weight,
  });
  resolveSrv.mockImplementation(() =>
    Promise.resolve([record('late.', 2, 0), record('heavy.', 1, 90), record('none.', 1, 0), record('light.', 1, 10)]),
  );
  const random = vi.spyOn(Math, 'random');
  const order = async (...throws: number[]): Promise<string> => {
    for (const value of throws) random.mockReturnValueOnce(value);
    random.mockReturnValue(0);
    return (await lookupSrv('a', 'b')).map((r) => r.target).join(' ');
  };
  expect([await order(0), await order(0.01), await order(0.1), await order(0.11), await order(0.99, 0.5)]).toEqual([
    'none light heavy late',
    'light none heavy late',
    'light none heavy late',
    'heavy none light late',
    'heavy light none late',
  ]);
});

it('discoverClients succeeds when only one of its two SRV lookups fails', async () => {
  resolveSrv.mockImplementation((name) =>
    name === '_etcd-client-ssl._tcp.d'
      ? Promise.reject(failure('ESERVFAIL'))
      : Promise.resolve([{ name: 'a', port: 7, priority: 3, weight: 4 }]),
  );
  expect(await discoverClients('d', '')).toEqual([
    { url: 'http://a:7', record: { target: 'a', port: 7, priority: 3, weight: 4 } },
  ]);
  resolveSrv.mockResolvedValue([]);
  expect(await discoverClients('d', '')).toEqual([]);
});

it('lookupHost returns all addresses, and reports an unknown host as Go does', async () => {
  const lookup = vi.spyOn(dns, 'lookup');
  syncBuiltinESMExports();
  try {
    lookup.mockResolvedValue([
      { address: '192.0.2.1', family: 4 },
      { address: '2001:db8::1', family: 6 },
    ] as never);
    expect(await lookupHost('a.test')).toEqual(['192.0.2.1', '2001:db8::1']);
    lookup.mockRejectedValue(failure('ENOTFOUND'));
    await expect(lookupHost('a.test')).rejects.toThrow('lookup a.test: no such host');
  } finally {
    lookup.mockRestore();
    syncBuiltinESMExports();
  }
});

// Tests that members' lookups and SRV lookups ask the next name server when one fails.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { lookupSrv } from '../../../src/host/srv.ts';
import { createPeerDnsLookup } from '../../../src/server/peer/resolve.ts';
import { DnsServer } from '../../support/net/dns.ts';
import { scratch } from '../../support/scratch.ts';

const resolv = join(scratch().dir, 'resolv.conf');
let servers: DnsServer[];

beforeEach(async () => {
  servers = await Promise.all([1, 2, 3].map(() => DnsServer.start()));
  for (const server of servers) {
    server.addresses.set('a.test', ['127.0.0.5']);
    server.records.set('_etcd._tcp.test', [{ target: 'a.test', port: 1 }]);
  }
  writeFileSync(resolv, servers.map(({ address }) => `nameserver ${address}\n`).join(''));
  vi.stubEnv('TSETCD_DNS_SERVERS', servers.map(({ address }) => address).join());
});
afterEach(() => {
  vi.unstubAllEnvs();
  for (const server of servers) server.close();
});

describe.each([
  [
    "the peers' lookup",
    () =>
      new Promise((resolve, reject) =>
        createPeerDnsLookup(() => 0, { resolv })('a.test.', {}, (e, at) => (e ? reject(e) : resolve(at))),
      ),
    '127.0.0.5',
  ],
  ['lookupSrv', async () => (await lookupSrv('etcd', 'test.', resolv))[0].target, 'a.test'],
])('%s', (_name, find, answer) => {
  it.each([[['SERVFAIL']], [['REFUSED']], [['REFUSED', 'SERVFAIL']]] as const)(
    'asks the next server after %j',
    async (failures) => {
      failures.forEach((failure, i) => (servers[i].failure = failure));
      expect(await find()).toBe(answer);
    },
  );

  it('takes NXDOMAIN as final, also from the second server', async () => {
    [servers[0].failure, servers[1].failure] = ['SERVFAIL', 'NXDOMAIN'];
    await expect(find()).rejects.toThrow('no such host');
    expect(servers[2].queries).toEqual([]);
  });

  it('fails if all servers do', async () => {
    for (const server of servers) server.failure = 'SERVFAIL';
    await expect(find()).rejects.toThrow('server misbehaving');
  });
});

// Tests how long a DNS lookup waits for IPv6 addresses: briefly if there is an IPv4 address, and otherwise until the
// answer.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createPeerDnsLookup } from '../../../../src/server/peer/resolve.ts';
import { DnsServer } from '../../../support/net/dns.ts';
import { scratch } from '../../../support/member.ts';

let temp: ReturnType<typeof scratch>;
let dns: DnsServer;
let lookup: ReturnType<typeof createPeerDnsLookup>;

beforeEach(async () => {
  temp = scratch();
  dns = await DnsServer.start();
  const files = { hosts: join(temp.dir, 'hosts'), resolv: join(temp.dir, 'resolv.conf') };
  writeFileSync(files.hosts, '');
  writeFileSync(files.resolv, `nameserver ${dns.address}\n`);
  lookup = createPeerDnsLookup(() => 0, files);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
  dns.close();
  temp.remove();
});

const find = (name: string): Promise<string> =>
  new Promise((resolve) => {
    lookup(name, { all: true }, (error, all) =>
      resolve(
        error === null ? (all as unknown as { address: string }[]).map((a) => a.address).join(' ') : error.message,
      ),
    );
  });

it('the peer DNS lookup waits for a late IPv6 answer when there is no IPv4 address', async () => {
  dns.addresses.set('six', ['fd00::5']);
  dns.addresses.set('both', ['127.0.0.5', 'fd00::6']);
  dns.silentOnIpv6 = true;
  const found = find('six.');
  while (dns.late.length === 0) await new Promise((resolve) => setImmediate(resolve));
  dns.silentOnIpv6 = false;
  // This second lookup ensures that the first has already received its empty IPv4 answer.
  expect(await find('both.')).toBe('127.0.0.5 fd00::6');
  vi.advanceTimersByTime(1000);
  for (const send of dns.late.splice(0)) send();
  expect(await found).toBe('fd00::5');
});

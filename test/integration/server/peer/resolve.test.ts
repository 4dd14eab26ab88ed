// Tests peer name resolution: the search list of resolv.conf, /etc/hosts, multiple addresses, and IPv4 and IPv6.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { dnsSearchNames, parseResolvConf, createPeerDnsLookup } from '../../../../src/server/peer/resolve.ts';
import { DnsServer } from '../../../support/net/dns.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
const files = { hosts: join(temp.dir, 'hosts'), resolv: join(temp.dir, 'resolv.conf') };
let dns: DnsServer;
beforeAll(async () => {
  dns = await DnsServer.start();
});
beforeEach(() => {
  dns.addresses.clear();
  dns.queries.length = 0;
  dns.late.length = 0;
  dns.silentOnIpv6 = false;
  dns.silentFor = 0;
  writeFileSync(files.hosts, '127.0.0.1 localhost\n127.0.0.9 one two.test two # 127.0.0.8 three\n::9 two\n');
  writeFileSync(
    files.resolv,
    `search default.svc.cluster.local svc.cluster.local\nnameserver ${dns.address}\noptions ndots:5\n`,
  );
});
afterAll(() => dns.close());

const find = (lookup: ReturnType<typeof createPeerDnsLookup>, name: string): Promise<string> =>
  new Promise((resolve) => {
    lookup(name, { all: true }, (error, all) => {
      resolve(
        error === null ? (all as unknown as { address: string }[]).map((a) => a.address).join(' ') : error.message,
      );
    });
  });

describe('DNS search list', () => {
  const pod = { search: ['a.local', 'local'], ndots: 2 };
  it.each([
    ['etcd-0', 'etcd-0.a.local. etcd-0.local. etcd-0.'],
    ['etcd-0.etcd', 'etcd-0.etcd.a.local. etcd-0.etcd.local. etcd-0.etcd.'],
    ['x.y.z', 'x.y.z. x.y.z.a.local. x.y.z.local.'],
    ['x.', 'x.'],
  ])('expands %s into candidate names according to ndots', (name, all) =>
    expect(dnsSearchNames(name, pod).join(' ')).toBe(all),
  );

  it.each([
    ['search a b.\nsearch . c.d.\n', 'm', 'c.d', 1],
    ['domain x.y\noptions ndots:99 rotate\n', 'm', 'x.y', 15],
    ['domain x.y z\n', 'm', 'x.y', 1],
    ['# search a\n', 'm.example.org', 'example.org', 1],
    ['options ndots:0', 'm', '', 0],
  ])('is parsed together with ndots from the resolv.conf %j', (text, host, search, ndots) => {
    const conf = parseResolvConf(text, host);
    expect([conf.search.join(' '), conf.ndots]).toEqual([search, ndots]);
  });
});

describe('createPeerDnsLookup', () => {
  it("completes short names with a Kubernetes pod's search domains", async () => {
    dns.addresses.set('etcd-0.etcd.svc.cluster.local', ['127.0.0.5']);
    expect(
      await find(
        createPeerDnsLookup(() => 0, files),
        'etcd-0.etcd',
      ),
    ).toBe('127.0.0.5');
    expect([...new Set(dns.queries)]).toEqual([
      'etcd-0.etcd.default.svc.cluster.local',
      'etcd-0.etcd.svc.cluster.local',
    ]);
  });

  it('returns IPv4 and IPv6 addresses, or only IPv4 if the IPv6 query is unanswered', async () => {
    dns.addresses.set('far', ['fd00::5', '127.0.0.5', '127.0.0.6']);
    expect(
      await find(
        createPeerDnsLookup(() => 0, files),
        'far',
      ),
    ).toBe('127.0.0.5 127.0.0.6 fd00::5');
    dns.silentOnIpv6 = true;
    expect(
      await find(
        createPeerDnsLookup(() => 0, files),
        'far.',
      ),
    ).toBe('127.0.0.5 127.0.0.6');
  });

  it('retries when the name server does not answer the first two attempts', async () => {
    dns.addresses.set('slow', ['127.0.0.5']);
    // Each attempt sends two queries, for IPv4 and IPv6.
    dns.silentFor = 4;
    const answer = await find(
      createPeerDnsLookup(() => 0, files),
      'slow.',
    );
    expect(answer).toBe('127.0.0.5');
  });

  it('calls back only once when the IPv6 answer arrives late', async () => {
    dns.addresses.set('slow', ['127.0.0.5', 'fd00::5']);
    dns.silentOnIpv6 = true;
    const lookup = createPeerDnsLookup(() => 0, files);
    const answers: unknown[] = [];
    lookup('slow.', {}, (_, address) => answers.push(address));
    await until('the first answer', () => answers.length > 0);
    for (const send of dns.late.splice(0)) send();
    dns.silentOnIpv6 = false;
    dns.addresses.set('next', ['127.0.0.6']);
    expect(await find(lookup, 'next.')).toBe('127.0.0.6');
    expect(answers).toEqual(['127.0.0.5']);
  });

  it('checks the hosts file first, including aliases', async () => {
    const lookup = createPeerDnsLookup(() => 0, files);
    expect(await find(lookup, 'TWO')).toBe('127.0.0.9 ::9');
    expect(await find(lookup, 'one.')).toBe('127.0.0.9');
    expect(await find(lookup, 'three')).toBe('lookup three: no such host');
  });

  it('honours the `all` and `family` options', async () => {
    const lookup = createPeerDnsLookup(() => 0, files);
    const one = (options: object): Promise<unknown[]> =>
      new Promise((resolve) => lookup('two', options, (...args) => resolve(args)));
    expect(await one({})).toEqual([null, '127.0.0.9', 4]);
    expect(await one({ family: 4 })).toEqual([null, '127.0.0.9', 4]);
    expect(await one({ family: 6 })).toEqual([null, '::9', 6]);
    expect(await one({ family: 6, all: true })).toEqual([null, [{ address: '::9', family: 6 }]]);
    expect(await new Promise((resolve) => lookup('one', { family: 6 }, (error) => resolve(error?.code)))).toBe(
      'ENOTFOUND',
    );
  });

  it('distinguishes a name without addresses from an unreachable name server', async () => {
    dns.addresses.set('bare', []);
    const lookup = createPeerDnsLookup(() => 0, files);
    expect(await find(lookup, 'bare.')).toBe('lookup bare.: no such host');
    writeFileSync(files.resolv, 'nameserver 127.0.0.1:1\n');
    expect(await find(lookup, 'bare.')).toBe('lookup bare.: no name server answers');
    // Without resolv.conf, the system's name servers would be used, but a name in the hosts file needs no query.
    rmSync(files.resolv);
    expect(await find(lookup, 'two')).toBe('127.0.0.9 ::9');
  });

  it('caches up to 256 names for 5 s and does not cache failures', async () => {
    let now = 0;
    const lookup = createPeerDnsLookup(() => now, files);
    const names = Array.from({ length: 257 }, (_, i) => `n${i}`);
    const put = (address: string): void => writeFileSync(files.hosts, `${address} ${names.join(' ')}\n`);
    expect(await find(lookup, 'n0')).toContain('no such host');
    put('127.0.0.1');
    expect(await find(lookup, 'n0')).toBe('127.0.0.1');
    put('127.0.0.2');
    now = 4999;
    expect(await find(lookup, 'n0')).toBe('127.0.0.1');
    now = 5000;
    expect(await find(lookup, 'n0')).toBe('127.0.0.2');
    for (const name of names.slice(1, 256)) await find(lookup, name);
    put('127.0.0.3');
    expect(await find(lookup, 'n0')).toBe('127.0.0.2');
    await find(lookup, 'n256');
    expect(await find(lookup, 'n0')).toBe('127.0.0.3');
  });

  it('merges concurrent lookups, caches the result and reloads a changed resolv.conf', async () => {
    let now = 0;
    // Count only this test's queries, since those of an earlier test may still be retried.
    const asked = (): number => dns.queries.filter((name) => name.startsWith('m.')).length;
    const lookup = createPeerDnsLookup(() => now, files);
    dns.addresses.set('m.default.svc.cluster.local', ['127.0.0.7']);
    expect(await Promise.all(['m', 'm', 'm'].map((name) => find(lookup, name)))).toEqual([
      '127.0.0.7',
      '127.0.0.7',
      '127.0.0.7',
    ]);
    expect(asked()).toBe(2);
    await find(lookup, 'm');
    expect(dns.queries.length).toBe(2);
    now = 10_000;
    writeFileSync(files.resolv, `search elsewhere\nnameserver ${dns.address}\n`);
    dns.addresses.set('m.elsewhere', ['127.0.0.8']);
    expect(await find(lookup, 'm')).toBe('127.0.0.8');
  });
});

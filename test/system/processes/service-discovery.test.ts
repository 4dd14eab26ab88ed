// Tests that nginx, Traefik and CoreDNS track the registrations of two Python servers, under continuous requests
// through nginx.
import { Resolver } from 'node:dns/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { atTestEnd } from '../../support/teardown.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { freePorts, httpGet, repoRoot } from '../../support/member.ts';
import { isInstalled } from '../../support/net/system-proxies.ts';
import { canInstallReaders, installReaders } from '../../support/sidecar/readers.ts';
import { Workspace } from '../../support/sidecar/workspace.ts';
import { sleep, until } from '../../support/wait.mjs';

const canRun = isInstalled('nginx') && canInstallReaders;

/** This configuration disables nginx's failover, so any request routed to a stopped server fails visibly. */
const nginxConfig = (port: number): string => `daemon off;
pid nginx.pid;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`).join(' ')}
  include upstream.conf;
  server { listen 127.0.0.1:${port}; location / { proxy_pass http://web; proxy_next_upstream off; } }
}`;

async function findServersBehind(port: number): Promise<Set<string>> {
  const bodies = new Set<string>();
  for (let i = 0; i < 10; i++) bodies.add((await httpGet(`http://127.0.0.1:${port}/`)).body);
  return bodies;
}

it.skipIf(!canRun)(
  'no request to discovered services fails during a drain, a leader kill or a cluster outage',
  { timeout: 300_000 },
  async () => {
    const { traefik, coredns } = await installReaders();
    const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
    const endpoints = cluster.members.map(({ endpoint }) => endpoint).join();
    const work = new Workspace(endpoints);
    const [nginxPort = 0, traefikPort = 0, dnsPort = 0, ...ports] = await freePorts(5);
    const [first = '', second = ''] = ports.map((port) => `127.0.0.1:${port}`);
    const register = (address: string) =>
      work.tsetcd(
        `register web ${address} --as grpc,traefik,dns=example.test --ttl 8 --drain 3s --interval 300ms --check http://${address}/ --`,
        join(repoRoot, 'test/support/sidecar/server.py'),
        address,
      );
    const [staying, leaving] = [register(first), register(second)];

    const nginx = `nginx -p ${work.dir} -e stderr -c nginx.conf`;
    work.write('nginx.conf', nginxConfig(nginxPort));
    work.write('upstream.tmpl', 'upstream web { {{range .kvs}}server {{.value.Addr}}; {{end}}}');
    const renderer = work.tsetcd(
      'render web/ --decode json --template-file upstream.tmpl --to upstream.conf --min-keys 1 --watch --reload',
      `${nginx} -s reload`,
    );
    await until('the first rendering', () => work.read('upstream.conf') !== '');
    work.start(...nginx.split(' '));

    const client = cluster.client(cluster.member(0));
    await client.put('traefik/http/routers/web/rule', 'Path(`/`)');
    await client.put('traefik/http/routers/web/service', 'web@etcd');
    work.start(
      traefik,
      `--providers.etcd.endpoints=${endpoints}`,
      `--entrypoints.web.address=127.0.0.1:${traefikPort}`,
      '--providers.providersthrottleduration=100ms',
      '--global.checknewversion=false',
    );
    const urls = cluster.members.map(({ url }) => url).join(' ');
    work.write('Corefile', `example.test:${dnsPort} {\nbind 127.0.0.1\netcd {\nendpoint ${urls}\n}\n}\n`);
    work.start(coredns);
    const resolver = new Resolver({ timeout: 1000, tries: 1 });
    resolver.setServers([`127.0.0.1:${dnsPort}`]);

    const readers = {
      nginx: () => findServersBehind(nginxPort),
      Traefik: () => findServersBehind(traefikPort),
      CoreDNS: async () =>
        new Set((await resolver.resolveSrv('web.example.test')).map(({ port }) => `127.0.0.1:${port}`)),
    };
    const expectInstances = async (...addresses: string[]): Promise<void> => {
      for (const [message, read] of Object.entries(readers))
        await expect.poll(read, { message, timeout: 60_000, interval: 200 }).toEqual(new Set(addresses));
    };
    await expectInstances(first, second);

    const end = new AbortController();
    atTestEnd(() => end.abort());
    const results: unknown[] = [];
    const load = (async () => {
      for (; !end.signal.aborted; await sleep(10))
        results.push(await httpGet(`http://127.0.0.1:${nginxPort}/`, 20_000).then(({ status }) => status, String));
    })();

    expect(await leaving.stop()).toBe(143);
    await expectInstances(first);

    const lock = work.tsetcd('lock job --ttl 30 --on-lost stop -- sh -c', 'echo ready; exec sleep 200');
    await lock.waitForOutput('ready');
    await (await cluster.leader()).stop('SIGKILL');
    const successor = register(second);
    await expectInstances(first, second);
    expect(await lock.stop(), 'the election must not stop a locked command').toBe(143);

    await Promise.all(cluster.running.map((member) => member.stop('SIGKILL')));
    for (const job of [staying, successor]) await job.waitForOutput('session lease expired');
    await Promise.all(cluster.members.map((member) => member.start()));
    for (const job of [staying, successor])
      await until('a new registration', () => /expired[^]*: registered/.test(job.output()));
    await expectInstances(first, second);
    await renderer.waitForOutput('reconnected');
    expect(await staying.stop()).toBe(143);
    await expectInstances(second);

    end.abort();
    await load;
    expect(results.length).toBeGreaterThan(100);
    expect(results.filter((status) => status !== 200)).toEqual([]);
    expect(renderer.output().split('up to date').slice(1).join()).not.toContain('--min-keys');
  },
);

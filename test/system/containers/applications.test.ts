// Runs Patroni and Traefik against three containers of the `tsetcd` image, and kills one of the members.
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createVolume, execIn, isLongForm, startContainer, toolPath } from './container.ts';
import { eventually, type Host, Network } from './network.ts';

const application = (name: string): string => toolPath(name, 'applications');

async function startCluster(network: Network) {
  const hosts = [await network.addHost(), await network.addHost(), await network.addHost()];
  const members = hosts.map((host) => {
    const env = {
      ETCD_NAME: host.address,
      ETCD_LISTEN_PEER_URLS: `http://${host.address}:2380`,
      ETCD_INITIAL_ADVERTISE_PEER_URLS: `http://${host.address}:2380`,
      ETCD_INITIAL_CLUSTER: hosts.map(({ address }) => `${address}=http://${address}:2380`).join(','),
      ETCD_BCRYPT_COST: '4',
    };
    return startContainer(host, { image: 'tsetcd', env, mounts: { '/var/lib/tsetcd': createVolume() } });
  });
  const endpoints = hosts.map(({ address }) => `${address}:2379`);
  const ctl = (...words: string[]) =>
    execIn(hosts[0]!, { image: 'tsetcd' }, 'tsetcd', `--endpoints=${endpoints.join(',')}`, ...words);
  await eventually('the cluster', () => ctl('endpoint', 'health'));
  const killLeader = async (): Promise<void> => {
    const metrics = await Promise.all(hosts.map((host) => host.curl('http://127.0.0.1:2379/metrics')));
    await members[metrics.findIndex((text) => /^etcd_server_is_leader 1$/m.test(text))]!.stop('SIGKILL');
  };
  return { endpoints, ctl, killLeader };
}

/** The user ID of `nobody`, used because PostgreSQL refuses to run as root. */
const postgresUser = 65534;

function startPatroni(host: Host, endpoints: readonly string[]) {
  const dir = createVolume(postgresUser);
  const config = {
    scope: 'db',
    name: host.address,
    etcd3: { hosts: endpoints, username: 'root', password: 'secret' },
    restapi: { listen: `${host.address}:8008`, connect_address: `${host.address}:8008` },
    watchdog: { mode: 'off' },
    bootstrap: { dcs: { ttl: 20, loop_wait: 2, retry_timeout: 9 }, initdb: ['no-sync'] },
    postgresql: {
      listen: `${host.address}:5432`,
      connect_address: `${host.address}:5432`,
      data_dir: '/mnt/data',
      bin_dir: dirname(application('postgres')),
      pgpass: '/mnt/pgpass',
      parameters: { unix_socket_directories: '/mnt', dynamic_shared_memory_type: 'mmap' },
      pg_hba: ['host all all samenet trust', 'host replication all samenet trust'],
      authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
    },
  };
  writeFileSync(join(dir, 'patroni.yml'), JSON.stringify(config));
  // Only root can enter the volume's parent directory, so bind-mount the volume at /mnt in a private mount namespace.
  const user = `--reuid=${postgresUser} --regid=${postgresUser} --clear-groups`;
  const script = `mount --bind "$1" /mnt && cd /mnt && exec setpriv ${user} "$2" patroni.yml`;
  // PostgreSQL detaches from its parent, so use a PID namespace to make sure that it is killed when Patroni exits.
  const namespaces = ['--ipc', '--pid', '--fork', '--mount-proc'];
  return host.start(['unshare', ...namespaces, 'sh', '-c', script, 'sh', dir, application('patroni')]);
}

describe.skipIf(!isLongForm)('a cluster of the image tsetcd', { timeout: 600_000 }, () => {
  it('lets Patroni keep its primary when a member fails, and fail over when the primary does', async () => {
    const network = new Network();
    const { endpoints, ctl, killLeader } = await startCluster(network);
    await ctl('user', 'add', 'root:secret');
    await ctl('auth', 'enable');
    const [first, second] = [await network.addHost(), await network.addHost()];
    const sql = (host: Host, query: string) =>
      host.run([application('psql'), `--host=${host.address}`, '--username=postgres', '-Atc', query]);
    const waitForRole = (host: Host, role: string) =>
      eventually(`${host.address} to be the ${role}`, () => host.curl(`http://${host.address}:8008/${role}`));
    const readLeader = () => ctl('--user=root:secret', 'get', '/service/db/leader', '--print-value-only');

    const primary = startPatroni(first, endpoints);
    await waitForRole(first, 'primary');
    startPatroni(second, endpoints);
    await waitForRole(second, 'replica');

    await killLeader();
    // Patroni logs this line at each lease renewal. Twelve renewals take longer than the lease's TTL.
    const countRenewals = (): number => primary.output.split('the leader with the lock').length;
    const wanted = countRenewals() + 12;
    await eventually('Patroni to renew its lease', () => countRenewals() >= wanted);
    expect(primary.output).not.toMatch(/demot/i);
    expect(await readLeader()).toBe(`${first.address}\n`);
    await sql(first, 'create table notes as select 1 as number');
    await eventually('the row to be replicated', () => sql(second, 'table notes'));

    await primary.stop('SIGKILL');
    await waitForRole(second, 'primary');
    await eventually('a write on the new primary', () => sql(second, 'insert into notes values (2)'));
    expect(await sql(second, 'table notes')).toBe('1\n2\n');
    expect(await readLeader()).toBe(`${second.address}\n`);
  });

  it('lets Traefik follow its routes before and after a member fails', async () => {
    const network = new Network();
    const { endpoints, ctl, killLeader } = await startCluster(network);
    const host = await network.addHost();
    const backend = `require('node:http').createServer((request, reply) => reply.end(request.url)).listen(8000)`;
    host.start([process.execPath, '--eval', backend]);
    const put = (key: string, value: string) => eventually('a write', () => ctl('put', `traefik/http/${key}`, value));
    const addRoute = async (name: string): Promise<void> => {
      await put(`routers/${name}/service`, 'echo');
      await put(`routers/${name}/rule`, `Path(\`/${name}\`)`);
      expect(await eventually(`the route ${name}`, () => host.curl(`http://127.0.0.1/${name}`))).toBe(`/${name}`);
    };
    await put('services/echo/loadbalancer/servers/0/url', 'http://127.0.0.1:8000');
    const flags = [`--providers.etcd.endpoints=${endpoints.join(',')}`, '--entrypoints.web.address=:80'];
    host.start([application('traefik'), ...flags, '--global.checknewversion=false']);

    await addRoute('before');
    await killLeader();
    await addRoute('after');
    await ctl('del', '--prefix', 'traefik/http/routers/before/');
    await expect.poll(() => host.curl('http://127.0.0.1/before').catch(String)).toContain('404');
  });
});

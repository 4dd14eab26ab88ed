// Tests the commands and the library with names, URLs and certificates, where etcd and etcdctl have the answer.
import dns from 'node:dns';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { probeHttp } from '../../../src/client/health/endpoint-probe.ts';
import { clusterHealth, connect } from '../../../src/client/index.ts';
import { parseEndpoint } from '../../../src/client/options.ts';
import { httpGetText } from '../../../src/wire/client/fetch-text.ts';
import { TestCA } from '../../support/certificates.ts';
import { exitsWith, jsonErrors, parseFailure } from '../../support/error-reason.ts';
import {
  command,
  freePorts,
  MemberProcess,
  referenceProgram,
  run,
  scratch,
  startSingleMember,
} from '../../support/member.ts';
import { DnsServer } from '../../support/net/dns.ts';
import { until } from '../../support/wait.mjs';

const systemLookup = dns.lookup;
const temp = scratch();
const env = { XDG_CONFIG_HOME: temp.dir, XDG_CACHE_HOME: temp.dir };
/** Runs a line of bash in which `tsetcd` is the program. */
const shell = (line: string, more = {}) =>
  run('bash', ['-c', `tsetcd() { ${command.map((word) => `'${word}'`).join(' ')} "$@"; }; ${line}`], {
    env: { ...env, ...more },
  });
const hasEtcd = referenceProgram('etcd') !== undefined;
const ca = new TestCA(join(temp.dir, 'ca'));
const { cert, key } = ca.issue('member', { san: 'DNS:*.etcd,IP:127.0.0.1' });

describe.runIf(hasEtcd)('an etcd with a certificate for *.etcd', () => {
  let etcd: Awaited<ReturnType<typeof startSingleMember>>;
  let port: number;
  beforeAll(async () => {
    const [clientPort, plainPort] = await freePorts(2);
    port = clientPort;
    const urls = `--listen-client-urls=https://127.0.0.1:${port},http://127.0.0.1:${plainPort}`;
    etcd = await startSingleMember({
      kind: 'etcd',
      clientPort: plainPort,
      args: [urls, `--cert-file=${cert}`, `--key-file=${key}`],
    });
    const addresses = [{ address: '127.0.0.1', family: 4 }];
    vi.spyOn(dns.promises, 'lookup').mockResolvedValue(addresses);
    vi.spyOn(dns, 'lookup').mockImplementation((host, options, done) =>
      host.includes('.etcd') ? void setImmediate(done, null, addresses) : systemLookup(host, options, done),
    );
  });
  afterAll(() => {
    vi.restoreAllMocks();
    return etcd.remove();
  });

  describe.each(['a.etcd', 'a.etcd.'])('at the name %s', (host) => {
    const options = () => ({ endpoints: `https://${host}:${port}`, tls: { caFile: ca.ca }, reachTimeoutMs: 10_000 });
    it.each(['grpc-js', 'builtin'] as const)('serves the %s transport', async (transport) => {
      const client = connect({ ...options(), transport });
      await expect(client.put('k', 'v').finally(() => client.close())).resolves.toBeDefined();
    });

    it('serves HTTP requests and health probes', async () => {
      expect(await httpGetText(`https://${host}:${port}/version`, { ca: readFileSync(ca.ca) })).toContain('etcdserver');
      expect((await clusterHealth(options())).members).toMatchObject([{ presence: 'serves' }]);
      const client = { endpoints: [], tls: { ca: readFileSync(ca.ca) } };
      const target = parseEndpoint(options().endpoints, true);
      expect(await probeHttp(target, '/metrics', { client, probeTimeoutMs: 30_000 })).toMatchObject({ code: 200 });
    });
  });

  it('is refused at a name with two labels in place of the wildcard', async () => {
    const client = connect({
      endpoints: `https://a.b.etcd:${port}`,
      tls: { caFile: ca.ca },
      failFast: true,
      reachTimeoutMs: 500,
    });
    await expect(client.put('k', 'v').finally(() => client.close())).rejects.toThrow();
  });

  it.each(['put k v', 'endpoint status', 'doctor'])('serves `%s` with its CA from a pipe', async (words) => {
    const at = `--endpoints=https://127.0.0.1:${port} --command-timeout=20s --dial-timeout=20s`;
    const { stdout, stderr } = await shell(`tsetcd ${at} --cacert <(cat ${ca.ca}) ${words}`);
    expect(stdout + stderr).not.toMatch(/unknown authority|known CA|Error/);
    expect(stdout).not.toBe('');
  });
});

it('context add refuses a CA from a pipe', async () => {
  const added = await shell(`tsetcd ${jsonErrors} context add piped --endpoints=a:1 --cacert <(cat ${ca.ca})`);
  expect(parseFailure(added)).toEqual(exitsWith(128, 'pipeInContext', '--cacert'));
});

it.runIf(hasEtcd)('MemberAdd refuses and stores the same URLs as etcd', async () => {
  const hosts = [
    '${HOST}:1',
    ' a:1',
    '[127.0.0.4]:1',
    '[::1%lo]:1',
    '[::1%25lo]:1',
    '[a]:1',
    'a]:1',
    '::1:1',
    'a:1:2',
    'a%41:1',
    'a|b:1',
    'u p@a:1',
    'u@localhost:1',
    'a:1#%z',
    'localhost:1?q',
    'a',
    ':1',
    '127.0.0.444:1',
    '127.0.0.1:238000',
  ];
  const urls = [
    ...hosts.map((host) => `http://${host}`),
    'HTTP://127.0.0.1:1',
    'http://127.0.0.1:2\r',
    'http:a:1',
    'unix://',
    'unix:/none/s',
  ];
  const outcomes = await Promise.all(
    (['tsetcd', 'etcd'] as const).map(async (kind) => {
      const member = await startSingleMember({ kind, args: ['--strict-reconfig-check=false'] });
      const call = async (change: string, body: object) =>
        (
          await fetch(`${member.url}/v3/cluster/member/${change}`, { method: 'POST', body: JSON.stringify(body) })
        ).json();
      const outcome = {};
      for (const url of urls) {
        const { member: added, message } = await call('add', { peerURLs: [url], isLearner: true });
        outcome[url] = added?.peerURLs ?? message;
        if (added !== undefined) await call('remove', { ID: added.ID });
      }
      await member.remove();
      return outcome;
    }),
  );
  expect(outcomes[0]).toEqual({ ...outcomes[1], 'unix://': ['unix://'] });
});

it('member add and member update warn of a URL that cannot be dialled, and of no other', async () => {
  const member = await startSingleMember({ args: ['--strict-reconfig-check=false'] });
  onTestFinished(() => member.remove());
  const tsetcd = (words: string) => shell(`tsetcd --endpoints=${member.endpoint} member ${words}`);
  const added = await tsetcd('add m --learner --peer-urls=http://127.0.0.444:2380');
  expect(added).toMatchObject({ code: 0, stderr: expect.stringContaining('127.0.0.444 is not a valid IP address') });
  const update = `update ${/Member +(\w+)/.exec(added.stdout)[1]} --peer-urls=http://127.0.0.1:`;
  expect(await tsetcd(`${update}238000`)).toMatchObject({ code: 0, stderr: expect.stringContaining('port 238000') });
  expect(await tsetcd(`${update}1`)).toMatchObject({ code: 0, stderr: '' });
});

it('--join names the TLS error of a wrong peer CA, and adds no learner', async () => {
  const flags = (peerPort: number, caFile: string) => [
    ...['listen-peer-urls', 'initial-advertise-peer-urls'].map((flag) => `--${flag}=https://127.0.0.1:${peerPort}`),
    ...[`--peer-cert-file=${cert}`, `--peer-key-file=${key}`, `--peer-trusted-ca-file=${caFile}`],
  ];
  const [firstPort, clientPort, peerPort] = await freePorts(3);
  const first = await startSingleMember({
    initialCluster: `default=https://127.0.0.1:${firstPort}`,
    args: flags(firstPort, ca.ca),
  });
  const args = [`--join=${first.url}`, ...flags(peerPort, new TestCA(join(temp.dir, 'other'), 'other').ca)];
  const late = new MemberProcess({
    name: 'late',
    dataDir: join(temp.dir, 'late'),
    clientPort,
    peerPort,
    initialCluster: '',
    args,
  });
  onTestFinished(() => Promise.all([late.stop('SIGKILL'), first.remove()]));
  late.spawn();
  const line = await until('the reason', () => late.log.split('\n').find((each) => each.includes('peersUnreachable')));
  expect(line).toContain('x509: certificate signed by unknown authority');
  expect(line).not.toContain('member update');
  expect((await shell(`tsetcd --endpoints=${first.endpoint} member list`)).stdout.trim().split('\n')).toHaveLength(1);
});

describe('with --discovery-srv', () => {
  let server: DnsServer;
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  let closedPort: number;
  const tsetcd = (words: string, more = {}) =>
    shell(`tsetcd ${words}`, { TSETCD_DNS_SERVERS: server.address, ...more });
  beforeAll(async () => {
    [server, member, [closedPort]] = await Promise.all([DnsServer.start(), startSingleMember(), freePorts(1)]);
    for (const name of [
      '_etcd-client._tcp.prod.test',
      '_etcd-client-other._tcp.prod.test',
      '_etcd-client._tcp.dev.test',
    ])
      server.records.set(name, [{ target: '127.0.0.1', port: member.options.clientPort }]);
    server.records.set('_etcd-client._tcp.down.test', [{ target: '127.0.0.1', port: closedPort }]);
    await tsetcd('context add prod --discovery-srv=prod.test --protected');
    await tsetcd('context add dev --discovery-srv=dev.test');
  });
  afterAll(() => {
    server.close();
    return member.remove();
  });

  it.concurrent.each([
    ['--discovery-srv=prod.test', {}],
    ['--context=dev --discovery-srv=Prod.Test.', {}],
    ['', { ETCDCTL_DISCOVERY_SRV: 'prod.test' }],
  ])("a protected context's domain needs confirmation with %j %j", async (flags, variables) => {
    const { code, stderr } = await tsetcd(`${flags} del --prefix app/`, variables);
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('cluster prod is protected') });
  });

  it.concurrent.each([
    '--discovery-srv=dev.test',
    '--discovery-srv=prod.test --discovery-srv-name=other',
    '--context=dev',
  ])('other records need no confirmation with %s', async (flags) =>
    expect(await tsetcd(`${flags} del --prefix app/`)).toMatchObject({ code: 0, stdout: '0\n' }),
  );

  it('the hint names the endpoints that were found', async () => {
    const { stderr } = await tsetcd('--discovery-srv=down.test --command-timeout=2s get k');
    expect(stderr).toContain(`127.0.0.1:${closedPort}`);
  });
});

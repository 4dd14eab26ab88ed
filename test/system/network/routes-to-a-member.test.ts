// Tests the less usual routes to a member with the built program and library: IPv6 zones, proxies, and wrong ports.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { connect as connectTcp, createServer as createTcpServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { TestCA } from '../../support/certificates.ts';
import { command, freePorts, program, repoRoot, run, scratch, startSingleMember } from '../../support/member.ts';
import { httpGet } from '../../support/server-process.mjs';
import { until } from '../../support/wait.mjs';

const temp = scratch();
const ca = new TestCA(join(temp.dir, 'ca'));
const { cert, key } = ca.issue('member', { san: 'DNS:etcd.test,IP:127.0.0.1,IP:::1' });
const library = [join(program, '../..'), repoRoot].map((top) => join(top, 'dist/client.cjs')).find(existsSync);
const hasZone = networkInterfaces()['lo']?.some(({ address }) => address === '::1') === true;
const ports = { http: 0, https: 0 };
let member;

beforeAll(async () => {
  [ports.http, ports.https] = await freePorts(2);
  const urls = ['127.0.0.1', ...(hasZone ? ['[::1]'] : [])].flatMap((host) =>
    Object.entries(ports).map(([scheme, port]) => `${scheme}://${host}:${port}`),
  );
  const args = [`--listen-client-urls=${urls}`, `--cert-file=${cert}`, `--key-file=${key}`];
  member = await startSingleMember({ clientPort: ports.http, args });
});
afterAll(() => member.remove());

const tsetcd = (...words: string[]) =>
  run(command[0], [...command.slice(1), ...words], { env: { XDG_CONFIG_HOME: temp.dir, XDG_CACHE_HOME: temp.dir } });

/** Runs a program that must exit by itself. It has the library's exports as `lib`, and `options`. */
async function runLibrary(body: string, options: object, env = {}): Promise<string> {
  const script = `const lib = require(${JSON.stringify(library)}), options = ${JSON.stringify(options)}; ${body}`;
  const { code, stdout, stderr } = await run(process.execPath, ['-e', script], { env });
  expect(code, stderr).toBe(0);
  return stdout.trim();
}
const put = `const client = lib.connect(options);
  client.put('k', 'v').then(() => 'written', String).then(console.log).finally(() => client.close())`;

async function listen(server): Promise<number> {
  const sockets = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})));
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

describe.runIf(hasZone).each(['http', 'https'])('an %s endpoint with an IPv6 zone', (scheme) => {
  const endpoint = () => `${scheme}://[::1%25lo]:${ports[scheme]}`;
  const tls = scheme === 'https' ? { caFile: ca.ca } : undefined;
  const caFlags = tls ? [`--cacert=${ca.ca}`] : [];

  it.each(['grpc-js', 'builtin'])('serves the %s transport', async (transport) => {
    expect(await runLibrary(put, { endpoints: endpoint(), tls, transport, reachTimeoutMs: 10_000 })).toBe('written');
  });

  it('serves clusterHealth', async () => {
    const body = 'lib.clusterHealth(options).then(({ members }) => console.log(members[0].presence))';
    expect(await runLibrary(body, { endpoints: endpoint(), tls })).toBe('serves');
  });

  it('serves get --at', async () => {
    await tsetcd(`--endpoints=${member.endpoint}`, 'put', 'zone', 'value');
    const read = () =>
      tsetcd(`--endpoints=${endpoint()}`, ...caFlags, 'get', 'zone', `--at=${new Date().toISOString()}`);
    // The time of a revision is rounded, so it may still lie ahead.
    await expect.poll(read).toMatchObject({ stdout: 'zone\nvalue\n' });
  });

  it.each(['gateway', 'grpc-proxy'])('serves its metrics through the %s', async (kind) => {
    const [port] = await freePorts(1);
    const flags = [
      `--endpoints=${endpoint()}`,
      `--listen-addr=127.0.0.1:${port}`,
      ...(kind === 'gateway' ? [] : caFlags),
    ];
    const child = spawn(command[0], [...command.slice(1), kind, 'start', ...flags], { stdio: 'ignore' });
    onTestFinished(() => void child.kill('SIGKILL'));
    const url = `${kind === 'gateway' ? scheme : 'http'}://127.0.0.1:${port}/metrics`;
    const { body } = await until('a response', () => httpGet(url, 20_000).catch(() => undefined), 30_000, 100);
    expect(body).toContain('etcd_server_has_leader');
  });
});

describe('the default transport with https_proxy', () => {
  const useProxy = (port: number, user = '') => ({
    https_proxy: `http://${user}127.0.0.1:${port}`,
    no_grpc_proxy: 'x',
  });

  it.each(['http', 'https'])("reaches an %s endpoint, with the proxy's password", async (scheme) => {
    const requests = [];
    const proxy = createHttpServer().on('connect', ({ url, headers }, near) => {
      requests.push({ url, authorization: headers['proxy-authorization'] });
      const far = connectTcp(ports[scheme], '127.0.0.1').on('error', () => near.destroy());
      near.write('HTTP/1.1 200 OK\r\n\r\n');
      near.pipe(far).pipe(near);
    });
    const options = { endpoints: `${scheme}://etcd.test:2379`, tls: { caFile: ca.ca } };
    expect(await runLibrary(put, options, useProxy(await listen(proxy), 'me:p%40ss@'))).toBe('written');
    expect(requests[0]).toEqual({ url: 'etcd.test:2379', authorization: `Basic ${btoa('me:p@ss')}` });
  });

  it('names the status of a refused CONNECT', async () => {
    const proxy = createHttpServer().on('connect', (_request, socket) => socket.end('HTTP/1.1 403 Forbidden\r\n\r\n'));
    const options = { endpoints: 'etcd.test:2379', failFast: true, connectTimeoutMs: 20_000, reachTimeoutMs: 1 };
    expect(await runLibrary(put, options, useProxy(await listen(proxy)))).toContain('403 Forbidden');
  });

  it('lets the program exit after close, although the proxy is silent', async () => {
    const options = { endpoints: 'etcd.test:2379', connectTimeoutMs: 500, reachTimeoutMs: 1 };
    expect(await runLibrary(put, options, useProxy(await listen(createTcpServer())))).toContain('no connection');
  });
});

describe('the hint of a command', () => {
  it('names HTTP/2 at a TLS port that lacks it', async () => {
    const port = await listen(createHttpsServer({ cert: readFileSync(cert), key: readFileSync(key) }));
    const { stderr } = await tsetcd(`--endpoints=https://127.0.0.1:${port}`, `--cacert=${ca.ca}`, 'get', 'k');
    expect(stderr).toMatch(/hint: .*HTTP\/2/);
  });

  it.each(['get k', 'snapshot save FILE'])('names the 502 of a proxy, for %s', async (words) => {
    const port = await listen(createHttp2Server((_request, response) => response.writeHead(502).end()));
    const { stderr } = await tsetcd(
      `--endpoints=127.0.0.1:${port}`,
      '--command-timeout=4s',
      ...words.replace('FILE', join(temp.dir, 'db')).split(' '),
    );
    expect(stderr).toMatch(/hint: .*502/);
  });
});

it.skipIf(process.platform === 'win32')("doctor does not look up a peer URL's socket as a host name", async () => {
  const [{ ID }] = JSON.parse(
    (await tsetcd(`--endpoints=${member.endpoint}`, 'member', 'list', '-wjson', '--hex')).stdout,
  ).members;
  const update = ['member', 'update', ID, '--peer-urls=unix://peer.sock:1'];
  expect(await tsetcd(`--endpoints=${member.endpoint}`, ...update)).toMatchObject({ code: 0 });
  const { stdout } = await tsetcd(`--endpoints=${member.endpoint}`, 'doctor');
  expect(stdout).toMatch(/\S/);
  expect(stdout).not.toMatch(/resolve/);
});

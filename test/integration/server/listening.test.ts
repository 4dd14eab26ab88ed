// Tests what a member's ports serve to clients, browsers, scrapers and peers, and that shutdown releases everything.
import { get as httpGet, type IncomingHttpHeaders, request as httpRequest } from 'node:http';
import { connect as connectPlain, createServer } from 'node:http2';
import { Agent, get as httpsGet } from 'node:https';
import type { AddressInfo } from 'node:net';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { KV, Lease } from '../../../src/api/gen/methods.ts';
import { type Client, connect } from '../../../src/client/index.ts';
import { TestCA, type CertKeyPair } from '../../support/certificates.ts';
import { TrackingClock, TrackingDisk } from '../../support/resource-tracking.ts';
import { freePorts } from '../../support/free-ports.mjs';
import { recordingLog, type Member, startOn } from '../../unit/server/bootstrap/harness.ts';
import { sleep, until } from '../../support/wait.mjs';
import type { ServerOptions } from '../../../src/server/server-types.ts';

interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

function get(url: string, pair?: CertKeyPair, headers: Readonly<Record<string, string>> = {}): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const client = pair === undefined ? {} : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) };
    const secure = url.startsWith('https:');
    const options = {
      headers: { connection: 'close', ...headers },
      ...(secure ? { agent: new Agent({ rejectUnauthorized: false, ...client }) } : {}),
    };
    (secure ? httpsGet : httpGet)(url, options, (response) => {
      let text = '';
      response.on('data', (part: Buffer) => (text += part.toString()));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, text }));
      response.on('error', reject);
    }).on('error', reject);
  });
}

const statusOf = async (url: string, pair?: CertKeyPair): Promise<number | string> =>
  get(url, pair).then(
    ({ status }) => status,
    () => 'refused',
  );

/** Requests a WebSocket upgrade, and returns the HTTP status code. */
const upgrade = (url: string, headers: Readonly<Record<string, string>> = {}): Promise<number> =>
  new Promise((resolve, reject) => {
    const key = Buffer.alloc(16).toString('base64');
    const asked = {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': key,
      ...headers,
    };
    const request = httpRequest(url, { headers: asked });
    request.on('upgrade', (response, socket) => {
      socket.destroy();
      resolve(response.statusCode ?? 0);
    });
    request.on('response', (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    request.on('error', reject);
    request.end();
  });

const open: Member[] = [];
async function start(args: readonly string[], more: Partial<ServerOptions> = {}): Promise<Member> {
  const member = await startOn(new TrackingDisk(new TrackingClock()), { args, listen: true, ...more });
  open.push(member);
  return member;
}
const stopAll = async (): Promise<void> => {
  for (const m of open.splice(0)) await m.stop();
};

/** Whether `url` serves gRPC. If it does not, finding that out may take `timeoutMs`. */
const speaksGrpc = async (url: string, timeoutMs = 30_000): Promise<boolean> => {
  const client = connect({ endpoints: [url] });
  try {
    await client.get('k', { timeoutMs });
    return true;
  } catch {
    return false;
  } finally {
    client.close();
  }
};

/** Whether `url` serves HTTP/2 without TLS. */
const speaksHttp2 = (url: string): Promise<boolean> =>
  new Promise((resolve) => {
    const session = connectPlain(url);
    const over = (spoken: boolean): void => {
      session.destroy();
      resolve(spoken);
    };
    session.on('error', () => over(false));
    session.on('close', () => over(false));
    session.on('remoteSettings', () => over(true));
  });

describe('a member with separate gRPC, HTTP, metrics, peer and console ports', () => {
  let [client, http, metrics, peer, console]: string[] = [];
  beforeAll(async () => {
    const [httpPort, consolePort] = await freePorts(2);
    http = `http://127.0.0.1:${httpPort}`;
    console = `http://127.0.0.1:${consolePort}`;
    const { server } = await start([
      `--listen-client-http-urls=${http}`,
      `--console-listen-urls=${console}`,
      '--listen-metrics-urls=http://127.0.0.1:0',
    ]);
    [client, metrics, peer] = [server.clientUrls[0], server.metricsUrls[0], server.peerUrls[0]];
  });
  afterAll(stopAll);

  it('serves only the intended protocols and paths on each port', async () => {
    const table = await Promise.all(
      [client, http, metrics, peer, console].map(async (url) => [
        await speaksGrpc(url as string, url === client ? undefined : 2000),
        await speaksHttp2(url as string),
        ...(await Promise.all(
          ['/health', '/metrics', '/version', '/members', '/'].map((path) => statusOf(url + path)),
        )),
      ]),
    );
    expect(table).toEqual([
      [true, true, 404, 404, 404, 404, 404],
      [false, false, 200, 200, 200, 404, 404],
      [false, false, 200, 200, 404, 404, 404],
      [false, false, 404, 404, 200, 200, 404],
      [false, false, 404, 404, 404, 404, 200],
    ]);
  });

  it('serves the console API for itself on the console port', async () => {
    const me = await new Promise<string>((resolve, reject) => {
      const headers = { 'content-type': 'application/json' };
      const request = httpRequest(`${console}/api/me`, { method: 'POST', headers }, (response) => {
        response.on('data', (part: Buffer) => resolve(part.toString()));
      });
      request.on('error', reject);
      request.end('{}');
    });
    expect(JSON.parse(me)).toMatchObject({ user: '', readOnly: false, program: 'default' });
  });
});

describe('a client port', () => {
  afterEach(stopAll);

  it('serves HTTP, JSON and WebSockets beside gRPC', async () => {
    const { server } = await start(['--host-whitelist=good.test'], { debugVars: () => ({ more: 5 }) });
    const [url = ''] = server.clientUrls;
    expect(await speaksGrpc(url)).toBe(true);
    const good = { host: 'good.test' };
    expect((await get(`${url}/health`, undefined, good)).status).toBe(200);
    expect(JSON.parse((await get(`${url}/debug/vars`, undefined, good)).text)).toMatchObject({ more: 5 });
    expect(await upgrade(`${url}/v3/watch`, good)).toBe(101);
    expect(await upgrade(`${url}/v3/watch`, { host: 'bad.test' })).toBe(403);
    // Status 501 shows that the JSON gateway serves this path, but not with GET.
    expect((await get(`${url}/v3/kv/range`, undefined, good)).status).toBe(501);
    expect(JSON.parse((await get(`${url}/revision?ago=0`, undefined, good)).text)).toMatchObject({ revision: 1 });
  });

  it('rejects JSON and WebSocket calls with --enable-grpc-gateway=false', async () => {
    const { server } = await start(['--enable-grpc-gateway=false']);
    const [url = ''] = server.clientUrls;
    expect(await statusOf(`${url}/v3/kv/range`)).toBe(404);
    expect(await upgrade(`${url}/v3/watch`).catch(() => 0)).not.toBe(101);
    expect(await statusOf(`${url}/health`)).toBe(200);
  });

  it.each([
    [[], 404],
    [['--enable-pprof'], 200],
    [['--log-level=debug'], 200],
  ])('with flags %j answers /debug/log/level with %i', async (args, status) => {
    const { server } = await start(args, { logLevel: { level: () => 'info', setLevel: () => true } });
    expect(await statusOf(`${server.clientUrls[0]}/debug/log/level`)).toBe(status);
  });

  it('records reads in the audit log and warns about slow ones', async () => {
    const lines: string[] = [];
    const { log, lines: logged } = recordingLog();
    const args = ['--audit-log=audit', '--warning-unary-request-duration=1ns', '--warning-apply-duration=1ns'];
    const { server, client: inside } = await start(args, { auditSink: { write: (line) => lines.push(line) }, log });
    const client = connect({ endpoints: server.clientUrls });
    await client.get('by-network');
    client.close();
    await inside.get('inside');
    expect(lines.join('')).toContain('by-network');
    expect(lines.join('')).toContain('inside');
    expect(logged.filter((l) => l.message === 'apply request took too long')).not.toHaveLength(0);
    expect((await get(`${server.clientUrls[0]}/metrics`)).text).toMatch(/^etcd_server_slow_apply_total [1-9]/m);
  });
});

describe('TLS listeners', () => {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-listening-'));
  let [here, elsewhere]: CertKeyPair[] = [];
  let args: string[] = [];
  beforeAll(() => {
    const ca = new TestCA(dir);
    const own = ca.issue('own', { san: 'IP:127.0.0.1' });
    here = ca.issue('here', { san: 'IP:127.0.0.1' });
    elsewhere = ca.issue('elsewhere', { san: 'IP:10.1.2.3' });
    args = [`--cert-file=${own.cert}`, `--key-file=${own.key}`, `--trusted-ca-file=${ca.ca}`];
    args = [...args, ...args.map((flag) => flag.replace('--', '--peer-'))];
  });
  afterEach(stopAll);
  afterAll(() => rmSync(dir, { recursive: true }));

  it('follow the URL scheme, and check client SANs on peer and metrics ports', async () => {
    const [plain, both, http, console] = await freePorts(4);
    const { log, lines } = recordingLog();
    const own = [
      ...args,
      `--listen-client-urls=http://127.0.0.1:${plain},https://127.0.0.1:${both},http://127.0.0.1:${both}`,
      `--listen-client-http-urls=https://127.0.0.1:${http}`,
      `--console-listen-urls=https://127.0.0.1:${console}`,
      '--listen-metrics-urls=https://127.0.0.1:0',
      '--listen-peer-urls=https://127.0.0.1:0',
    ];
    const { server } = await start(own, { log });
    const statuses = async (url: string): Promise<unknown[]> => [
      await statusOf(url, here),
      await statusOf(url, elsewhere),
      await statusOf(url),
      await statusOf(url.replace('https:', 'http:')),
    ];
    const refused = 'refused';
    expect(await statuses(`https://127.0.0.1:${both}/`)).toEqual([404, 404, refused, 404]);
    expect(await statuses(`https://127.0.0.1:${http}/health`)).toEqual([200, 200, refused, refused]);
    expect(await statuses(`https://127.0.0.1:${console}/`)).toEqual([200, 200, refused, refused]);
    expect(await statuses(`${server.metricsUrls[0]}/health`)).toEqual([200, refused, refused, refused]);
    expect(await statuses(`${server.peerUrls[0]}/version`)).toEqual([200, refused, refused, refused]);
    expect(await statusOf(`https://127.0.0.1:${plain}/`, here)).toBe(refused);
    expect(await statusOf(`http://127.0.0.1:${plain}/`)).toBe(404);
    await stopAll();
    // The log must show which ports serve without TLS.
    const told = (text: string): unknown[] =>
      lines.filter((l) => l.message.startsWith(text)).map((l) => l.fields['address']);
    const [plainAt, bothAt, httpAt] = [plain, both, http].map((port) => `127.0.0.1:${port}`);
    expect(told('serving client traffic insecurely').sort()).toEqual([plainAt, bothAt].sort());
    expect(told('serving client traffic securely').sort()).toEqual([bothAt, httpAt].sort());
    expect([told('stopped insecure grpc server'), told('stopped secure grpc server')]).toEqual([[plainAt], [bothAt]]);
  });

  it('accept any SAN with --peer-skip-client-san-verification, and plain HTTP if configured', async () => {
    const [both] = await freePorts(1);
    const peer = `--listen-peer-urls=https://127.0.0.1:${both},http://127.0.0.1:${both}`;
    const { server } = await start([...args, peer, '--peer-skip-client-san-verification']);
    expect(server.peerUrls).toEqual([`https://127.0.0.1:${both}`]);
    expect(await statusOf(`https://127.0.0.1:${both}/version`, elsewhere)).toBe(200);
    expect(await statusOf(`http://127.0.0.1:${both}/version`)).toBe(200);
  });
});

describe('graceful shutdown', () => {
  it('leaves no timer, file, lock or thread', async () => {
    const clock = new TrackingClock();
    const disk = new TrackingDisk(clock);
    const [console] = await freePorts(1);
    const args = [
      '--auto-free-space',
      '--auto-compaction-retention=1h',
      '--corrupt-check-time=1h',
      '--snapshot-count=2',
      // These two flags keep a compaction running until the shutdown.
      '--compaction-batch-limit=1',
      '--compaction-sleep-interval=1h',
      '--listen-metrics-urls=http://127.0.0.1:0',
      `--console-listen-urls=http://127.0.0.1:${console}`,
    ];
    const member = await startOn(disk, { args, clock, listen: true });
    const channel = member.server.channel();
    const client = connect({ endpoints: member.server.clientUrls });
    for (let i = 0; i < 5; i++) await client.put('k', 'v');
    await client.compact(5);
    await client.call(Lease.leaseGrant, { TTL: 100 });
    client.close();
    await until('a snapshot', () => disk.list('data/member/snap').some((name) => name.endsWith('.snap')));
    const { clientUrls, peerUrls, metricsUrls } = member.server;
    await member.stop();
    expect([...disk.held.values()]).toEqual([]);
    expect([...clock.timers.values()]).toEqual([]);
    const urls = [...clientUrls, ...peerUrls, ...metricsUrls, `http://127.0.0.1:${console}`];
    expect(await Promise.all(urls.map((url) => statusOf(url)))).toEqual(urls.map(() => 'refused'));
    // After the shutdown, an open in-process channel rejects calls, and reports that they were never sent.
    await expect(channel.unary(KV.range, { key: Buffer.from('k') })).rejects.toMatchObject({ unsent: true });
  });

  it('does not wait for open watch streams', async () => {
    const clock = new TrackingClock();
    const member = await startOn(new TrackingDisk(clock), { clock, listen: true });
    const client = connect({ endpoints: member.server.clientUrls });
    const watcher = client.watch('k');
    await new Promise<void>((resolve) => {
      watcher.onCreated = () => resolve();
    });
    // Freeze the clock, so that the shutdown cannot rely on a timeout.
    clock.stopped = clock.mono();
    await member.stop();
    client.close();
  });

  describe('with a request in flight', () => {
    const pause = (): Promise<void> => sleep(30);
    const clock = new TrackingClock();
    let disk: TrackingDisk;
    let member: Member;
    let outcome: string | undefined;
    let client: Client;
    beforeEach(async () => {
      disk = new TrackingDisk(clock);
      member = await startOn(disk, { clock, listen: true });
      client = connect({ endpoints: member.server.clientUrls });
      await client.put('k', 'v');
    });
    async function putLate(): Promise<void> {
      disk.stalled = [];
      outcome = undefined;
      client.put('k', 'late', { timeoutMs: 60_000 }).then(
        () => (outcome = 'answered'),
        () => (outcome = 'ended'),
      );
      await until('the put', () => disk.stalled?.length !== 0);
    }
    afterEach(() => client.close());

    it('waits for the response', async () => {
      await putLate();
      const stopped = member.stop();
      await pause();
      expect(outcome).toBeUndefined();
      disk.resume();
      await stopped;
      expect(outcome).toBe('answered');
    });

    it('aborts the request after 5 s plus two election timeouts', async () => {
      const begun = clock.mono();
      clock.stopped = begun;
      await putLate();
      const stopped = member.stop();
      clock.stopped = begun + 6999;
      await pause();
      expect(outcome).toBeUndefined();
      clock.stopped = begun + 7000;
      await until('the end of the call', () => outcome === 'ended');
      clock.ahead += 7000;
      clock.stopped = undefined;
      disk.resume();
      await stopped;
    });
  });
});

it('a listening member exports its trace spans to the OTLP collector', async () => {
  const asked: string[] = [];
  const collector = createServer().on('stream', (stream, headers) => {
    asked.push(String(headers[':path']));
    stream.respond({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '0' }, { endStream: true });
  });
  await new Promise<void>((resolve) => collector.listen(0, '127.0.0.1', resolve));
  const address = `--distributed-tracing-address=127.0.0.1:${(collector.address() as AddressInfo).port}`;
  const args = ['--enable-distributed-tracing', address, '--distributed-tracing-sampling-rate=1000000'];
  for (const listen of [false, true]) {
    const member = await startOn(new TrackingDisk(new TrackingClock()), { args, listen });
    if (listen) expect(await speaksGrpc(member.server.clientUrls[0] as string)).toBe(true);
    expect(asked).toEqual([]);
    await member.stop();
  }
  expect(new Set(asked)).toEqual(new Set(['/opentelemetry.proto.collector.trace.v1.TraceService/Export']));
  await new Promise((resolve) => collector.close(resolve));
});

// Tests how `doctor` diagnoses an unusable endpoint, using servers that each have one specific fault.
import { readFileSync } from 'node:fs';
import { createServer as createHttp, type Server as HttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Maintenance } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError, type Status } from '../../../../src/api/status.ts';
import type { ClientOptions } from '../../../../src/client/options.ts';
import {
  isHostResolvable,
  probeHttp,
  type EndpointProbe,
  probeEndpoint,
} from '../../../../src/client/health/endpoint-probe.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { TestCA, type CertKeyPair } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { ScriptedMember } from '../../commands/scripted-member.ts';

const temp = scratch();
let testCA: TestCA;
let pair: CertKeyPair;
beforeAll(() => {
  testCA = new TestCA(join(temp.dir, 'ca'));
  pair = testCA.issue('member', { san: 'IP:127.0.0.1' });
});

const open: { close(): unknown }[] = [];
afterEach(async () => {
  for (const one of open.splice(0)) await one.close();
});
async function member(options: Parameters<typeof ScriptedMember.start>[0] = {}): Promise<ScriptedMember> {
  const one = await ScriptedMember.start(options);
  open.push(one);
  return one.on(Maintenance.status, () => ({ version: '3.7.1' }));
}
async function listening(server: Server | HttpServer): Promise<string> {
  open.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
const look = (endpoint: string, client: Partial<ClientOptions> = {}, lookMs = 3000): Promise<EndpointProbe> =>
  probeEndpoint(endpoint, true, {
    client: { endpoints: [endpoint], connect: connectHttp2, ...client },
    probeTimeoutMs: lookMs,
    lookup: () => Promise.resolve(),
  });
const files = ({ cert, key }: CertKeyPair) => ({ cert: readFileSync(cert), key: readFileSync(key) });

describe('probeEndpoint with a reachable member', () => {
  it('reports the status, metrics and clock offset', async () => {
    const one = await member();
    one.pages['/metrics'] = () => 'etcd_server_has_leader 1\n';
    const seen = await look(one.endpoint);
    expect(seen).toMatchObject({
      endpoint: one.endpoint,
      address: one.url,
      host: '127.0.0.1',
      secure: false,
      given: true,
    });
    expect([seen.failure, seen.status?.version, seen.metrics?.sum('etcd_server_has_leader')]).toEqual([
      undefined,
      '3.7.1',
      1,
    ]);
    one.pages['/metrics'] = () => '# nothing of use\n';
    expect((await look(one.endpoint)).metrics).toBeUndefined();
  });

  it('reads the metrics again after Status times out', async () => {
    const one = await member();
    const leaders = [1, 0];
    one.pages['/metrics'] = () => `etcd_server_has_leader ${leaders.shift()}\n`;
    one.hold(Maintenance.status);
    const seen = await look(one.endpoint, {}, 1000);
    expect([seen.status, seen.metrics?.sum('etcd_server_has_leader')]).toEqual([undefined, 0]);
  });

  it('reports the validity period of the TLS certificate', async () => {
    const one = await member({ tls: { options: files(pair) } });
    const ca = readFileSync(testCA.ca);
    const seen = await look(one.endpoint, { tls: { ca, insecureSkipVerify: false } });
    expect([seen.failure, seen.address, seen.status?.version]).toEqual([undefined, `https://${one.endpoint}`, '3.7.1']);
    const { fromMs = 0, untilMs = 0 } = seen.certificate ?? {};
    expect(Math.round((untilMs - fromMs) / 86_400_000)).toBe(10);
  });
});

describe('probeEndpoint failures', () => {
  const reason = async (endpoint: string, client: Partial<ClientOptions> = {}, lookMs = 1500): Promise<string> => {
    const { failure: trouble } = await look(endpoint, client, lookMs);
    return trouble === undefined
      ? 'none'
      : `${trouble.kind}: ${trouble.text}${trouble.instead === undefined ? '' : `, but ${trouble.instead}`}`;
  };
  const page = (body: string, path = /./): HttpServer =>
    createHttp((request, response) => {
      response.statusCode = path.test(request.url ?? '') ? 200 : 404;
      response.end(response.statusCode === 200 ? body : '');
    });

  it('reports a refused connection when nothing listens', async () => {
    expect(await reason(unreachableEndpoint)).toBe('refused: nothing listens there (connection refused)');
  });

  it('reports a timeout when the server accepts but never responds', async () => {
    const sockets: Socket[] = [];
    const endpoint = await listening(createServer((socket) => void sockets.push(socket.on('error', () => undefined))));
    expect(await reason(endpoint, {}, 400)).toBe('silent: no answer within 0.4 s');
    for (const socket of sockets) socket.destroy();
  });

  it('reports a TLS mismatch when only one side uses TLS', async () => {
    const [secure, plain] = [await member({ tls: { options: files(pair) } }), await member()];
    expect(await reason(secure.endpoint)).toBe('needs-tls: it requires TLS, but the endpoint does not use it');
    expect(await reason(`https://${plain.endpoint}`)).toBe(
      'speaks-plain: it does not support TLS, but the endpoint uses it',
    );
  });

  it('reports an untrusted certificate unless verification is skipped', async () => {
    const one = await member({ tls: { options: files(pair) } });
    expect(await reason(`https://${one.endpoint}`)).toMatch(
      /^certificate: x509: certificate signed by unknown authority/,
    );
    expect(await reason(`https://${one.endpoint}`, { tls: { insecureSkipVerify: true } })).toBe('none');
  });

  it('reports a missing client certificate', async () => {
    const options = { ...files(pair), ca: readFileSync(testCA.ca), requestCert: true, rejectUnauthorized: true };
    const one = await member({ tls: { options } });
    const tls = { ca: readFileSync(testCA.ca), insecureSkipVerify: false };
    expect(await reason(one.endpoint, { tls })).toBe(
      'client-certificate: it rejects the client certificate, or requires one',
    );
    expect(await reason(one.endpoint, { tls: { ...tls, ...files(pair) } })).toBe('none');
  });

  it("detects a peer port and suggests the member's client URL", async () => {
    const members = '[{"id":1,"peerURLs":["http://a:1"],"name":"m","clientURLs":["http://a:2","http://a:3"]}]';
    expect(await reason(await listening(page(members, /^\/members$/)))).toBe(
      'peer-port: this is the peer port, but http://a:2',
    );
    expect(await reason(await listening(page('{"peerURLs":[]}', /^\/members$/)))).toBe(
      'peer-port: this is the peer port',
    );
    // If several members are listed, the suggestion comes from the one with this peer URL.
    const asked = createHttp(({ url, headers }, response) => {
      response.statusCode = url === '/members' ? 200 : 404;
      response.end(
        `${members.slice(0, -1)},{"id":2,"peerURLs":["http://${headers.host}"],"name":"n","clientURLs":["http://b:2"]}]`,
      );
    });
    expect(await reason(await listening(asked))).toBe('peer-port: this is the peer port, but http://b:2');
  });

  it('distinguishes a non-etcd service from a member whose Status fails', async () => {
    expect(await reason(await listening(page('<html>')))).toBe('not-etcd: the service at this address is not etcd');
    const one = await member();
    one.pages['/metrics'] = () => 'etcd_server_has_leader 1\n';
    const refused: readonly (readonly [Status, string])[] = [
      [errors.corrupt, `failing: ${errors.corrupt.message}`],
      [errors.permissionDenied, `login: ${errors.permissionDenied.message}`],
      [errors.userEmpty, `login: ${errors.userEmpty.message}`],
      [errors.invalidAuthToken, `login: ${errors.invalidAuthToken.message}`],
    ];
    for (const [status, text] of refused) {
      one.on(Maintenance.status, () => {
        throw new RpcError(status);
      });
      expect(await reason(one.endpoint)).toBe(text);
    }
  });
});

it.each([5000.5, 30 * 86_400_000, 90 * 86_400_000])('probeHttp accepts a timeout of %d ms', async (probeTimeoutMs) => {
  const endpoint = await listening(createHttp((_request, response) => void setTimeout(() => response.end(), 20)));
  const target = { text: endpoint, address: endpoint, secure: false, unix: false };
  const { code } = await probeHttp(target, '/', { client: { endpoints: [endpoint] }, probeTimeoutMs });
  expect(code).toBe(200);
});

describe('clock offset estimation', () => {
  it.each([
    [0, 0],
    [90_000, 90_000],
    [-90_000, -89_000],
  ])('derives a lower bound from a Date header that is %d ms ahead', async (aheadMs, atLeast) => {
    const endpoint = await listening(
      createHttp((_request, response) => {
        response.setHeader('date', new Date(Date.now() + aheadMs).toUTCString());
        response.end();
      }),
    );
    const target = { text: endpoint, address: endpoint, secure: false, unix: false };
    const beganMs = Date.now();
    const { clockAheadMs = NaN, code } = await probeHttp(target, '/', {
      client: { endpoints: [endpoint] },
      probeTimeoutMs: 30_000,
    });
    const responseMs = Date.now() - beganMs;
    expect(code).toBe(200);
    // Allow for the response time and the Date header's one-second resolution.
    expect(Math.abs(clockAheadMs - atLeast)).toBeLessThanOrEqual(aheadMs === 0 ? 0 : 1000 + responseMs);
  });
});

describe('host name resolution', () => {
  const failing = (code: string) => () => Promise.reject(Object.assign(new Error('x'), { code }));
  it.each<readonly [string, () => Promise<unknown>, boolean]>([
    ['is true when the lookup succeeds', () => Promise.resolve(), true],
    ['is false on ENOTFOUND', failing('ENOTFOUND'), false],
    ['is false on ENODATA', failing('ENODATA'), false],
    ['is true on ESERVFAIL', failing('ESERVFAIL'), true],
    ['is true when the lookup times out', () => new Promise(() => undefined), true],
  ])('isHostResolvable %s', async (_what, lookup, has) => {
    expect(await isHostResolvable('name', { client: { endpoints: [] }, probeTimeoutMs: 50, lookup })).toBe(has);
  });

  it('probeEndpoint reports a name that does not resolve', async () => {
    const client = { endpoints: [], connect: connectHttp2 };
    const seen = await probeEndpoint('gone.test:1', false, {
      client,
      probeTimeoutMs: 3000,
      lookup: failing('ENOTFOUND'),
    });
    expect(seen).toEqual({
      endpoint: 'gone.test:1',
      address: 'http://gone.test:1',
      host: 'gone.test',
      secure: false,
      given: false,
      failure: { kind: 'unknown-name', text: 'the name gone.test does not resolve' },
    });
  });
});

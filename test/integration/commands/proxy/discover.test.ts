// Tests which endpoints from DNS SRV records the proxies accept.
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createServer, type Server, TLSSocket } from 'node:tls';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { discoverSrvEndpoints } from '../../../../src/commands/cli/connection/srv-endpoints.ts';
import { CommandError, ExitCode } from '../../../../src/commands/process/exit.ts';
import { discoverProxyEndpoints } from '../../../../src/commands/proxy/discover.ts';
import * as srv from '../../../../src/host/srv.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';

const temp = scratch();
const servers: Server[] = [];
let ca: string;
/** Four endpoints: with a certificate for the domain, with one for another domain, without TLS, and unreachable. */
let urls: string[];
let found: srv.DiscoveredEndpoint[];
const at = (url: string): srv.DiscoveredEndpoint => {
  const { hostname: target, port } = new URL(url);
  return { url, record: { target, port: Number(port), priority: 0, weight: 0 } };
};

beforeAll(async () => {
  const testCA = new TestCA(join(temp.dir, 'ca'));
  ({ ca } = testCA);
  for (const name of ['cluster.test', 'other.test']) {
    const { cert, key } = testCA.issue(name, { san: `DNS:${name}` });
    const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) });
    server.on('tlsClientError', () => undefined);
    server.on('secureConnection', (socket) => socket.on('error', () => undefined));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    servers.push(server);
  }
  const ports = servers.map((s) => (s.address() as AddressInfo).port);
  urls = [
    ...ports.map((port) => `https://127.0.0.1:${port}`),
    `http://127.0.0.1:${ports[0]}`,
    `https://${unreachableEndpoint}`,
  ];
  found = urls.map(at);
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => {
  for (const server of servers) server.close();
});

it('discoverProxyEndpoints keeps only endpoints certified for the domain, unless insecure', async () => {
  const asked = vi.spyOn(srv, 'discoverClients').mockResolvedValue(found);
  const flags = { domain: 'cluster.test', serviceName: 'of', insecure: false, caFile: ca };
  expect(await discoverProxyEndpoints(flags, silentLog)).toEqual([found[0]]);
  // Without a CA file, the system CAs apply, and they do not trust the test certificate.
  expect(await discoverProxyEndpoints({ ...flags, caFile: '' }, silentLog)).toEqual([]);
  expect(await discoverProxyEndpoints({ ...flags, insecure: true }, silentLog)).toEqual(found);
  expect(asked.mock.calls).toEqual(Array(3).fill(['cluster.test', 'of']));
  expect(await discoverProxyEndpoints({ ...flags, domain: '' }, silentLog)).toEqual([]);
  expect(asked).toHaveBeenCalledTimes(3);
});

it('discoverProxyEndpoints does not have Node read the chain, which never ends with cross-signed CAs', async () => {
  vi.spyOn(srv, 'discoverClients').mockResolvedValue([found[0]]);
  const read = vi.spyOn(TLSSocket.prototype, 'getPeerCertificate');
  const flags = { domain: 'cluster.test', serviceName: '', insecure: false, caFile: ca };
  expect(await discoverProxyEndpoints(flags, silentLog)).toEqual([found[0]]);
  expect(read).toHaveBeenCalled();
  expect(read).not.toHaveBeenCalledWith(true);
});

it('discoverSrvEndpoints keeps only TLS endpoints, unless insecure', async () => {
  const asked = vi.spyOn(srv, 'discoverClients').mockResolvedValue(found);
  expect(await discoverSrvEndpoints('cluster.test', 'of', false)).toEqual([urls[0], urls[1], urls[3]]);
  expect(await discoverSrvEndpoints('cluster.test', 'of', true)).toEqual(urls);
  expect(asked.mock.calls).toEqual(Array(2).fill(['cluster.test', 'of']));
  asked.mockRejectedValue(new Error('no such host'));
  await expect(discoverSrvEndpoints('cluster.test', '', true)).rejects.toThrow(
    new CommandError(ExitCode.Error, 'no such host'),
  );
});

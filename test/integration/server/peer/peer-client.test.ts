// Tests that PeerClient verifies a TLS server before it sends any request.
import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import { type AddressInfo, createServer as createNetServer, type Socket } from 'node:net';
import { join } from 'node:path';
import tls from 'node:tls';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { type PeerHttpResponse, PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
const testCa = new TestCA(join(temp.dir, 'ca'));
let server: Server;
/** `paths` lists the server's requests. `connections` and `ended` count its opened and closed connections. */
let paths: string[];
let connections: number;
let ended: number;

beforeAll(async () => {
  const { cert, key } = testCa.issue('peer', { san: 'IP:127.0.0.1' });
  server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (request, response) => {
    paths.push(request.url ?? '');
    response.end('here');
  });
  server.on('secureConnection', (socket) => {
    connections++;
    socket.on('close', () => ended++);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
});
beforeEach(() => {
  [paths, connections, ended] = [[], 0, 0];
});

const clientThat = (
  refuses: string | undefined,
  { port = (server.address() as AddressInfo).port, dialMs = 5000 } = {},
): PeerClient =>
  new PeerClient({
    urls: [`https://127.0.0.1:${port}`],
    dialMs,
    lookup: () => undefined,
    tls: { dialOptions: () => ({}), verifyServer: () => refuses },
  });
const ask = (
  client: PeerClient,
  bytesMax = 1000,
): Promise<{ error: string | undefined; answer: PeerHttpResponse | undefined }> =>
  new Promise((resolve) =>
    client.request({ method: 'GET', path: '/version', timeoutMs: 10_000, bytesMax }, (error, answer) =>
      resolve({ error: error?.message, answer }),
    ),
  );

it('PeerClient reuses its TLS connection to a verified server', async () => {
  const client = clientThat(undefined);
  for (let i = 0; i < 2; i++) expect(String((await ask(client)).answer?.body)).toBe('here');
  expect([paths, connections]).toEqual([['/version', '/version'], 1]);
  // A response exactly at the size limit is accepted.
  expect((await ask(client, 4)).error).toBeUndefined();
  expect((await ask(client, 3)).error).toContain('the response is too large');
  expect((await ask(client)).error).toBeUndefined();
  client.close();
  await until('all connections to end', () => ended === connections);
});

it('PeerClient without TLS files does not have Node read the chain, which never ends with cross-signed CAs', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  // Stands in for the system's CAs.
  const trusted = tls.createSecureContext({ ca: readFileSync(testCa.ca) });
  vi.spyOn(tls, 'createSecureContext').mockReturnValue(trusted);
  const read = vi.spyOn(tls.TLSSocket.prototype, 'getPeerCertificate');
  const urls = [`https://127.0.0.1:${(server.address() as AddressInfo).port}`];
  const client = new PeerClient({ urls, dialMs: 5000, lookup: () => undefined, tls: undefined });
  expect(String((await ask(client)).answer?.body)).toBe('here');
  client.close();
  await until('all connections to end', () => ended === connections);
  expect(read).toHaveBeenCalled();
  expect(read).not.toHaveBeenCalledWith(true);
});

it('PeerClient lets a TLS handshake take longer than the dial timeout', async () => {
  const dialMs = 500;
  const slow = createNetServer({ pauseOnConnect: true }, (socket) =>
    setTimeout(() => server.emit('connection', socket), 3 * dialMs),
  );
  await new Promise<void>((resolve) => slow.listen(0, '127.0.0.1', resolve));
  const client = clientThat(undefined, { port: (slow.address() as AddressInfo).port, dialMs });
  try {
    expect(await ask(client)).toMatchObject({ error: undefined, answer: { status: 200 } });
  } finally {
    client.close();
    slow.close();
  }
});

it('PeerClient moves forwarded requests from unfinished handshakes to an idle connection', async () => {
  const sockets: Socket[] = [];
  const busy = createNetServer({ pauseOnConnect: true }, (socket) => {
    if (sockets.push(socket) === 1) server.emit('connection', socket);
  });
  await new Promise<void>((resolve) => busy.listen(0, '127.0.0.1', resolve));
  const client = clientThat(undefined, { port: (busy.address() as AddressInfo).port, dialMs: 500 });
  const forward = (path: string): Promise<unknown> =>
    new Promise((resolve) =>
      client.request({ method: 'POST', path, bytesMax: 1000, isForwarded: true }, (error, answer) =>
        resolve(error ?? answer?.status),
      ),
    );
  try {
    expect(await Promise.all(['/a', '/b', '/c'].map(forward))).toEqual([200, 200, 200]);
    for (const socket of sockets.slice(1)) server.emit('connection', socket);
    await until('the late connections to close', () => sockets.slice(1).every((socket) => socket.destroyed));
    expect(paths.sort()).toEqual(['/a', '/b', '/c']);
  } finally {
    client.close();
    busy.close();
  }
});

it('PeerClient keeps the connections that a burst of forwarded requests has opened', async () => {
  const client = clientThat(undefined, { dialMs: 60_000 });
  await ask(client);
  const forward = (): Promise<unknown> =>
    new Promise((resolve) => client.request({ method: 'POST', path: '/', bytesMax: 1000, isForwarded: true }, resolve));
  for (let burst = 0; burst < 3; burst++) {
    await Promise.all(Array.from({ length: 4 }, forward));
    expect(connections).toBe(4);
  }
  client.close();
});

it('PeerClient sends a TLS alert and no request to a server that fails verification', async () => {
  const alerts: (string | undefined)[] = [];
  server.on('clientError', (error: NodeJS.ErrnoException) => alerts.push(error.code));
  const client = clientThat('x509: of somebody else');
  expect(await ask(client)).toEqual({ error: 'x509: of somebody else', answer: undefined });
  expect(paths).toEqual([]);
  await until('the alert', () => alerts.some((code) => code?.includes('ALERT')));
  client.close();
});

// Tests which certificates of a client's chain count, in real handshakes.
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { TlsFiles } from '../../../../src/host/tls/tls-files.ts';
import { type CertKeyPair, TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
const root = new TestCA(`${temp.dir}/root`, 'root');
const own = root.issue('server');
const concat = (paths: string[]) => Buffer.concat(paths.map((path) => readFileSync(path)));
const readSerial = (path: string) => new X509Certificate(readFileSync(path)).serialNumber;

/** Returns why a server rejects a client that sends its certificate and `sent`; undefined if it accepts it. */
async function verifyClient(client: CertKeyPair, { sent = [] as string[], trusted = [root.ca], crlFile = '' }) {
  const trustedCaFile = `${temp.dir}/trusted.pem`;
  writeFileSync(trustedCaFile, concat(trusted));
  const tls = new TlsFiles({
    certFile: own.cert,
    keyFile: own.key,
    clientCertFile: '',
    clientKeyFile: '',
    trustedCaFile,
    crlFile,
    clientCertAuth: true,
    allowedCommonNames: [],
    allowedHostnames: [],
    ciphers: 'TLS_AES_128_GCM_SHA256',
    minVersion: 'TLSv1.3',
    maxVersion: undefined,
    selfSigned: false,
    log: silentLog,
  }).listenerTls();
  const server = createServer(tls.options).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const identity = { cert: concat([client.cert, ...sent]), key: readFileSync(client.key) };
  const socket = connect({ host: '127.0.0.1', port, ...identity, rejectUnauthorized: false }).on('error', () => {});
  const [accepted] = (await once(server, 'secureConnection')) as [TLSSocket];
  try {
    return await tls.verify(accepted);
  } finally {
    accepted.destroy();
    socket.destroy();
    server.close();
  }
}

it('accepts through two sent intermediate CAs a certificate that only Go accepts', async () => {
  const upper = new TestCA(`${temp.dir}/upper`, 'upper', root);
  const lower = new TestCA(`${temp.dir}/lower`, 'lower', upper);
  const client = lower.issue('client', { keyUsage: 'keyEncipherment' });
  expect(await verifyClient(client, { sent: [lower.ca, upper.ca] })).toBeUndefined();
  expect(await verifyClient(client, { sent: [upper.ca, lower.ca] })).toBeUndefined();
  expect(await verifyClient(client, { sent: [lower.ca] })).toContain('unknown authority');
});

it('rejects a client whose sent intermediate CA is revoked, even if that CA is trusted', async () => {
  const middle = new TestCA(`${temp.dir}/revoked`, 'revoked', root);
  const client = middle.issue('client');
  const crlFile = root.revoke({ cert: middle.ca, key: '' }).pem;
  for (const trusted of [[root.ca], [root.ca, middle.ca]])
    expect(await verifyClient(client, { sent: [middle.ca], trusted, crlFile })).toMatch(/serial \d+ revoked/);
});

it('rejects a client whose revoked intermediate CA is sent out of order', async () => {
  const upper = new TestCA(`${temp.dir}/revoked-upper`, 'upper', root);
  const lower = new TestCA(`${temp.dir}/below-revoked`, 'lower', upper);
  const client = lower.issue('client');
  const sent = [upper.ca, lower.ca];
  expect(await verifyClient(client, { sent, crlFile: root.revoke(root.issue('other')).pem })).toBeUndefined();
  const crlFile = root.revoke({ cert: upper.ca, key: '' }).pem;
  expect(await verifyClient(client, { sent, crlFile })).toMatch(/serial \d+ revoked/);
});

it.each(['root', 'intermediate'])(
  'accepts clients of a trusted %s CA with the serial of a revoked leaf',
  async (kind) => {
    const ca = new TestCA(`${temp.dir}/${kind}-twin`, 'twin', kind === 'root' ? undefined : root);
    const twin = ca.issue('former client', { serial: readSerial(ca.ca) });
    const settings = { trusted: [root.ca, ca.ca], crlFile: ca.revoke(twin).pem };
    expect(await verifyClient(ca.issue('client'), settings)).toBeUndefined();
    expect(await verifyClient(twin, settings)).toMatch(/serial \d+ revoked/);
  },
);

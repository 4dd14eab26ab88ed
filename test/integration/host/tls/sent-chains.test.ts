// Node 20 and 22 leak the CA certificates of a peer each time that they are read. These tests count the reads.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer, TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { SentChains } from '../../../../src/host/platform/peer-certificate.ts';
import { leaksPeerCertificates } from '../../../../src/host/platform/runtime.ts';
import { TlsFiles } from '../../../../src/host/tls/tls-files.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/scratch.ts';

/** A listener that trusts one root, and a peer whose certificate comes from an intermediate CA of `rootOfPeer`. */
async function setUp(rootOfPeer: 'trusted' | 'unknown') {
  const { dir } = scratch();
  const roots = { trusted: new TestCA(`${dir}/trusted`, 'trusted'), unknown: new TestCA(`${dir}/unknown`, 'unknown') };
  const issuer = new TestCA(`${dir}/issuer`, 'issuer', roots[rootOfPeer]);
  const [own, peer] = [roots.trusted.issue('own'), issuer.issue('peer')];
  const [trustedCaFile, crlFile] = [`${dir}/ca.pem`, roots.trusted.revoke().der];
  writeFileSync(trustedCaFile, readFileSync(roots.trusted.ca));
  const listener = new TlsFiles({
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
    selfSigned: false,
    log: silentLog,
  }).listenerTls();
  const server = createServer(listener.options);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const reads = vi.spyOn(TLSSocket.prototype, 'getPeerX509Certificate');
  onTestFinished(() => (reads.mockRestore(), void server.close()));
  const cert = Buffer.concat([readFileSync(peer.cert), readFileSync(issuer.ca)]);
  /** Returns why the listener has refused the peer, or undefined. */
  async function dial(): Promise<string | undefined> {
    const changed = listener.refresh();
    if (changed !== undefined) server.setSecureContext(changed);
    const target = { host: '127.0.0.1', port: server.address().port };
    const client = connect({ ...target, cert, key: readFileSync(peer.key), rejectUnauthorized: false });
    client.on('error', () => {});
    const [socket] = await once(server, 'secureConnection');
    const refusal = await listener.verify(socket);
    for (const end of [client, socket]) end.destroy();
    return refusal;
  }
  return { roots, issuer, trustedCaFile, reads, dial };
}

describe.runIf(leaksPeerCertificates)('a peer that redials', () => {
  it('from an unknown CA has its chain read once, and is accepted as soon as that CA is trusted', async () => {
    const { roots, trustedCaFile, reads, dial } = await setUp('unknown');
    for (let i = 0; i < 5; i++) expect(await dial()).toContain('unknown authority');
    expect(reads).toHaveBeenCalledTimes(1);
    writeFileSync(trustedCaFile, readFileSync(roots.unknown.ca), { flag: 'a' });
    expect(await dial()).toBeUndefined();
  });

  it('under a revocation list has its chain read rarely, and is refused as soon as its issuer is revoked', async () => {
    const { roots, issuer, reads, dial } = await setUp('trusted');
    for (let i = 0; i < 10; i++) expect(await dial()).toBeUndefined();
    expect(reads.mock.calls.length).toBeLessThan(3);
    roots.trusted.revoke({ cert: issuer.ca, key: '' });
    expect(await dial()).toContain('revoked');
  });
});

it('a chain is read again after 10 s, and ever more rarely while its peer keeps dialling', () => {
  const chains = new SentChains();
  const readsMs: number[] = [];
  for (let nowMs = 0; nowMs < 86_400_000; nowMs += 1000) chains.findIssuer('a', nowMs, () => void readsMs.push(nowMs));
  expect(readsMs.slice(0, 3)).toEqual([0, 10_000, 20_000]);
  expect(readsMs.length).toBeLessThan(100);
});

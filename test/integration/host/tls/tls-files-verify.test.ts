// Tests the verification of clients and servers after the TLS handshake, using fake sockets.
import { X509Certificate } from 'node:crypto';
import { promises as dns } from 'node:dns';
import { copyFileSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import type { LookupFunction } from 'node:net';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { TlsFiles, type TlsFilesOptions } from '../../../../src/host/tls/tls-files.ts';
import { TestCA, type CertKeyPair } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
const ca = new TestCA(`${temp.dir}/ca`);
const own = ca.issue('own', { san: 'IP:127.0.0.1' });
const named = ca.issue('named', { san: 'DNS:host.test,DNS:*.wild.test,IP:10.0.0.1' });
const hosts = ca.issue('hosts', { san: 'DNS:host.test,DNS:*.wild.test' });
const plain = ca.issue('plain', { usage: 'serverAuth' });
afterEach(() => vi.restoreAllMocks());

const filesOf = (over: Partial<TlsFilesOptions> = {}): TlsFiles =>
  new TlsFiles({
    certFile: own.cert,
    keyFile: own.key,
    clientCertFile: '',
    clientKeyFile: '',
    trustedCaFile: ca.ca,
    crlFile: '',
    clientCertAuth: false,
    allowedCommonNames: [],
    allowedHostnames: [],
    ciphers: 'TLS_AES_128_GCM_SHA256',
    minVersion: 'TLSv1.3',
    maxVersion: undefined,
    selfSigned: false,
    log: silentLog,
    ...over,
  });

interface Peer {
  readonly error?: string;
  readonly cn?: string | string[] | undefined;
  readonly from?: string | undefined;
}
/** Fakes a TLS socket after its handshake. `error` is OpenSSL's verification error. */
function socket(pair: CertKeyPair | undefined, { error, cn, from = '127.0.0.1' }: Peer = {}): TLSSocket {
  const certificate = pair === undefined ? undefined : new X509Certificate(readFileSync(pair.cert));
  return {
    authorized: error === undefined && pair !== undefined,
    authorizationError: error,
    remoteAddress: from,
    isSessionReused: () => false,
    once() {},
    destroy() {},
    getPeerX509Certificate: () => certificate,
    getPeerCertificate: () => ({
      subject: { CN: cn },
      raw: certificate?.raw,
      fingerprint256: certificate?.fingerprint256,
    }),
  } as unknown as TLSSocket;
}

describe('TlsFiles client verification', () => {
  const verify = (over: Partial<TlsFilesOptions>, from: TLSSocket): unknown => filesOf(over).listenerTls().verify(from);

  it('tries each trusted CA that has the name of the issuer', () => {
    const [second, untrusted] = [new TestCA(`${temp.dir}/second`), new TestCA(`${temp.dir}/untrusted`)];
    const trustedCaFile = `${temp.dir}/bundle.crt`;
    writeFileSync(trustedCaFile, Buffer.concat([readFileSync(ca.ca), readFileSync(second.ca)]));
    const verifyClientOf = (issuer: TestCA) =>
      verify({ trustedCaFile }, socket(issuer.issue('client', {}), { error: 'CERT_SIGNATURE_FAILURE' }));
    expect(verifyClientOf(second)).toBeUndefined();
    expect(verifyClientOf(untrusted)).toContain('unknown authority');
  });

  it('requires a certificate when a trusted CA or clientCertAuth is set', () => {
    const missing = "tls: client didn't provide a certificate";
    expect(verify({}, socket(undefined))).toBe(missing);
    expect(verify({ trustedCaFile: '', clientCertAuth: true }, socket(undefined))).toBe(missing);
    expect(verify({ trustedCaFile: '' }, socket(undefined))).toBeUndefined();
    expect(verify({}, socket(own))).toBeUndefined();
    expect([
      filesOf().listenerTls().options.requestCert,
      filesOf({ trustedCaFile: '' }).listenerTls().options.requestCert,
    ]).toEqual([true, false]);
  });

  it('does not read a certificate that OpenSSL has verified and that no other check needs', () => {
    const unread = (): never => expect.unreachable('the certificate was read');
    const from = Object.assign(socket(own), { getPeerX509Certificate: unread, getPeerCertificate: unread });
    expect(verify({}, from)).toBeUndefined();
  });

  it('requires a certificate of a resumed session, which Node calls authorized without one', () => {
    const from = Object.assign(socket(undefined), { authorized: true, isSessionReused: () => true });
    expect(verify({}, from)).toBe("tls: client didn't provide a certificate");
  });

  it("re-checks a certificate by Go's rules when OpenSSL rejects it", () => {
    expect(verify({}, socket(own, { error: 'INVALID_PURPOSE' }))).toBeUndefined();
    expect(verify({}, socket(plain, { error: 'INVALID_PURPOSE' }))).toBe(
      'tls: failed to verify certificate: x509: certificate specifies an incompatible key usage',
    );
    expect(verify({}, socket(own, { error: 'CERT_HAS_EXPIRED' }))).toContain(
      'certificate has expired or is not yet valid',
    );
    expect(verify({}, socket(own, { error: 'CERT_SIGNATURE_FAILURE' }))).toContain('signed by unknown authority');
  });

  const refused = 'client certificate authentication failed';
  it.each<[Partial<TlsFilesOptions>, string | string[] | undefined, string | undefined]>([
    [{ allowedCommonNames: ['a', 'b'] }, 'b', undefined],
    [{ allowedCommonNames: ['a'] }, 'b', refused],
    [{ allowedCommonNames: ['a'] }, undefined, refused],
    // As in Go, only the last of several common names counts.
    [{ allowedCommonNames: ['a'] }, ['b', 'a'], undefined],
    [{ allowedCommonNames: ['a'] }, ['a', 'b'], refused],
    [{ allowedHostnames: ['other.test', 'host.test'] }, 'b', undefined],
    [{ allowedHostnames: ['10.0.0.1'] }, 'b', undefined],
    [{ allowedHostnames: ['10.0.0.2'] }, 'b', refused],
  ])('applies the allowed names %j to a certificate with common name %j', (over, cn, outcome) =>
    expect(verify(over, socket(named, { cn }))).toBe(outcome),
  );

  it('rejects a revoked certificate, and all certificates if the CRL is unreadable', () => {
    const crlFile = `${temp.dir}/crl`;
    const files = filesOf({ crlFile }).listenerTls();
    const old = (file: string): void => {
      copyFileSync(file, crlFile);
      utimesSync(crlFile, 1, 1);
    };
    expect(files.verify(socket(named))).toBe(`open ${crlFile}: no such file or directory`);
    old(ca.revoke().pem);
    expect(files.verify(socket(named))).toBeUndefined();
    old(ca.revoke(named).der);
    const serial = BigInt(`0x${new X509Certificate(readFileSync(named.cert)).serialNumber}`);
    expect(files.verify(socket(named))).toBe(`transport: certificate serial ${serial} revoked`);
    expect(files.verify(socket(hosts))).toBeUndefined();
    rmSync(crlFile);
    expect(files.verify(socket(hosts))).toContain('no such file');
  });
});

describe('TlsFiles peer SAN verification', () => {
  const addresses: Readonly<Record<string, string>> = { 'host.test': '10.0.0.7' };
  const lookup = ((
    host: string,
    _: unknown,
    done: (error: Error | null, found: { address: string }[]) => void,
  ): void => {
    const address = addresses[host];
    if (address === undefined) done(new Error(`no ${host}`), []);
    else done(null, [{ address: '10.9.9.9' }, { address }]);
  }) as unknown as LookupFunction;
  const from = async (
    pair: CertKeyPair,
    address: string | undefined,
    back: readonly string[] | Error = [],
  ): Promise<unknown> => {
    vi.spyOn(dns, 'reverse').mockImplementation(() =>
      back instanceof Error ? Promise.reject(back) : Promise.resolve([...back]),
    );
    const peer = socket(pair, { from: address });
    if (address === undefined) Object.assign(peer, { remoteAddress: undefined });
    return filesOf().listenerTls(lookup).verify(peer);
  };

  it('requires the remote address to match an IP SAN', async () => {
    expect(await from(own, '127.0.0.1')).toBeUndefined();
    expect(await from(own, '::ffff:127.0.0.1')).toBeUndefined();
    expect(await from(own, '10.0.0.9')).toBe('x509: certificate is valid for 127.0.0.1, not 10.0.0.9');
    expect(await from(own, undefined)).toContain('because the remote address');
    // A certificate without SANs is accepted from any address.
    expect(await from(plain, '10.0.0.9')).toBeUndefined();
  });

  it('matches DNS SANs to the remote address by forward or reverse lookup', async () => {
    expect(await from(named, '10.0.0.1')).toBeUndefined();
    expect(await from(named, '10.0.0.7')).toBeUndefined();
    expect(await from(hosts, '10.0.0.8', ['other.test', 'host.test.'])).toBeUndefined();
    expect(await from(hosts, '10.0.0.8', ['a.wild.test'])).toBeUndefined();
    const wrong = 'tls: "10.0.0.8" does not match any of DNSNames ["host.test" "*.wild.test"]';
    expect(await from(hosts, '10.0.0.8', ['wild.test', 'host.test.other'])).toBe(wrong);
    expect(await from(hosts, '10.0.0.8', new Error('no answer'))).toBe(`${wrong} (no answer)`);
  });
});

describe('TlsFiles server verification', () => {
  const verify = (over: Partial<TlsFilesOptions>, to: TLSSocket, host?: string): unknown =>
    filesOf(over).verifyServer(to, host);

  it('requires the dialled host name and a valid certificate chain', () => {
    expect(verify({}, socket(named), 'host.test')).toBeUndefined();
    expect(verify({}, socket(named, { error: 'UNABLE_TO_GET_ISSUER_CERT' }), 'host.test')).toBeUndefined();
    expect(verify({}, socket(named, { error: 'ERR_TLS_CERT_ALTNAME_INVALID' }), 'other.test')).toBe(
      'tls: failed to verify certificate: x509: certificate is valid for host.test, *.wild.test, not other.test',
    );
    expect(verify({}, socket(named, { error: 'CERT_SIGNATURE_FAILURE' }), 'host.test')).toContain(
      'signed by unknown authority',
    );
    expect(verify({}, socket(undefined, { error: 'x' }), 'host.test')).toBe(
      'tls: failed to verify certificate: tls: no certificate',
    );
    // The host name and chain checks are skipped with `selfSigned`, and are left to Node if no host name is given.
    expect(verify({}, socket(named, { error: 'CERT_SIGNATURE_FAILURE' }))).toBeUndefined();
    expect(
      verify({ selfSigned: true }, socket(named, { error: 'CERT_SIGNATURE_FAILURE' }), 'other.test'),
    ).toBeUndefined();
  });

  it('rejects a disallowed common name, and any server if the CRL is missing', () => {
    expect(verify({ allowedCommonNames: ['a'] }, socket(named, { cn: 'a' }), 'host.test')).toBeUndefined();
    expect(verify({ allowedCommonNames: ['a'] }, socket(named, { cn: 'b' }), 'host.test')).toBe(
      'client certificate authentication failed',
    );
    expect(verify({ crlFile: `${temp.dir}/none` }, socket(named), 'host.test')).toContain('no such file');
  });

  it('matches the host against SANs only, never the common name', () => {
    const { checkServerIdentity, rejectUnauthorized } = filesOf().dialOptions();
    const check = (subjectaltname: string | undefined): Error | undefined =>
      checkServerIdentity?.('host.test', {
        subject: { CN: 'host.test' },
        subjectaltname,
      } as unknown as PeerCertificate);
    expect([rejectUnauthorized, check('DNS:host.test')]).toEqual([true, undefined]);
    expect(check(undefined)?.message).toContain('legacy Common Name');
    expect(check('DNS:other.test')).toBeInstanceOf(Error);
    expect(filesOf({ selfSigned: true }).dialOptions().rejectUnauthorized).toBe(false);
  });
});

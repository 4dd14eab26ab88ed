// Tests detecting changed TLS files by their timestamps, and the certificates that each side of a connection presents.
import { copyFileSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { TlsFiles, type TlsFilesOptions } from '../../../../src/host/tls/tls-files.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { withReason } from '../../../support/error-reason.ts';

const temp = scratch();
const ca = new TestCA(`${temp.dir}/ca`);
const a = ca.issue('a');
const b = ca.issue('b');
const [certFile, keyFile, crlFile] = [`${temp.dir}/cert`, `${temp.dir}/key`, `${temp.dir}/crl`];

const reported: unknown[] = [];
const log: Log = {
  ...silentLog,
  info: (message) => void reported.push(message),
  warn: (_, fields) => void reported.push(fields?.['event']),
};
let now: number;
beforeEach(() => {
  reported.length = 0;
  copyFileSync(a.cert, certFile);
  copyFileSync(a.key, keyFile);
  // Move the clock a second ahead, so that no file counts as just modified.
  now = Date.now() + 1000;
  vi.spyOn(Date, 'now').mockImplementation(() => now);
});
afterEach(() => vi.restoreAllMocks());

const filesOf = (over: Partial<TlsFilesOptions> = {}): TlsFiles =>
  new TlsFiles({
    certFile,
    keyFile,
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
    log,
    ...over,
  });

/** Rewrites a file until its ctime has changed. */
function change(path: string, bytes: Uint8Array | string): void {
  const before = statSync(path, { throwIfNoEntry: false })?.ctimeMs;
  do writeFileSync(path, bytes);
  while (statSync(path).ctimeMs === before);
}

describe('TlsFiles reloading', () => {
  it('reloads a changed certificate and logs it, but ignores unchanged content', () => {
    const files = filesOf();
    const listener = files.listenerTls();
    expect([listener.refresh(), reported]).toEqual([undefined, []]);
    change(certFile, readFileSync(b.cert));
    change(keyFile, readFileSync(b.key));
    expect(listener.refresh()?.cert).toEqual(readFileSync(b.cert));
    // Rewriting the same content does not trigger a reload.
    change(keyFile, readFileSync(b.key));
    expect([listener.refresh(), reported]).toEqual([undefined, ['reloaded TLS files']]);
  });

  it('logs a failed reload once per distinct error', () => {
    const listener = filesOf().listenerTls();
    const failed = 'tlsReloadFailed';
    change(certFile, 'junk');
    listener.refresh();
    change(certFile, 'junk');
    listener.refresh();
    expect(reported).toEqual([failed]);
    change(certFile, readFileSync(b.cert));
    listener.refresh();
    expect(reported).toEqual([failed, failed]);
    change(certFile, readFileSync(a.cert));
    listener.refresh();
    change(certFile, readFileSync(b.cert));
    listener.refresh();
    expect(reported).toEqual([failed, failed, failed]);
  });

  it('reloads a changed CRL and rejects connections while it is malformed', () => {
    const serial = (path: string): string => new X509Certificate(readFileSync(path)).serialNumber;
    const raw = (path: string): Buffer => new X509Certificate(readFileSync(path)).raw;
    /** Fakes a TLS socket. As in Node, its peer certificate links to the issuer's certificate. */
    const peer = (path: string, signedBy?: string): TLSSocket => {
      const issuerCertificate =
        signedBy === undefined ? undefined : { serialNumber: serial(signedBy), raw: raw(signedBy) };
      return {
        authorized: true,
        once() {},
        destroy() {},
        getPeerCertificate: () => ({
          subject: {},
          fingerprint256: path,
          raw: raw(path),
          issuerCertificate: signedBy && { raw: raw(signedBy) },
        }),
        getPeerX509Certificate: () => ({ serialNumber: serial(path), raw: raw(path), issuerCertificate }),
      } as unknown as TLSSocket;
    };
    const files = filesOf({ crlFile });
    change(crlFile, readFileSync(ca.revoke().pem));
    expect(files.verifyServer(peer(a.cert, b.cert))).toBeUndefined();
    change(crlFile, readFileSync(ca.revoke(b).pem));
    const revoked = `transport: certificate serial ${BigInt(`0x${serial(b.cert)}`)} revoked`;
    expect([
      files.verifyServer(peer(b.cert)),
      files.verifyServer(peer(a.cert, b.cert)),
      files.verifyServer(peer(ca.issue('c').cert)),
    ]).toEqual([revoked, revoked, undefined]);
    change(crlFile, 'junk');
    expect([1, 2].map(() => files.verifyServer(peer(a.cert)))).toEqual(['x509: malformed crl', 'x509: malformed crl']);
  });
});

it('TlsFiles.dialOptions reuses one secure context until the files change', () => {
  const files = filesOf();
  const { secureContext } = files.dialOptions();
  expect(secureContext).toBeDefined();
  expect(files.dialOptions().secureContext).toBe(secureContext);
  change(certFile, readFileSync(b.cert));
  change(keyFile, readFileSync(b.key));
  expect(files.dialOptions()).toMatchObject({ cert: readFileSync(b.cert) });
  expect(files.dialOptions().secureContext).not.toBe(secureContext);
  change(certFile, readFileSync(a.cert));
  change(keyFile, readFileSync(a.key));
});

it('TlsFiles.dialOptions presents the separate client certificate if one is configured', () => {
  const read = (path: string): Buffer => readFileSync(path);
  const one = filesOf();
  expect(one.dialOptions()).toMatchObject({ cert: read(a.cert), key: read(a.key), ca: read(ca.ca) });
  const two = filesOf({ clientCertFile: b.cert, clientKeyFile: b.key, maxVersion: 'TLSv1.3' });
  expect(two.dialOptions()).toMatchObject({
    cert: read(b.cert),
    key: read(b.key),
    maxVersion: 'TLSv1.3',
    minVersion: 'TLSv1.3',
  });
  expect(two.listenerTls().options).toMatchObject({
    cert: read(a.cert),
    key: read(a.key),
    maxVersion: 'TLSv1.3',
    honorCipherOrder: true,
    allowPartialTrustChain: true,
    rejectUnauthorized: false,
  });
  expect([one.dialOptions().maxVersion, filesOf({ trustedCaFile: '' }).dialOptions().ca]).toEqual([
    undefined,
    undefined,
  ]);
});

it('TlsFiles rejects a CA bundle over 4 MiB or with a malformed certificate', () => {
  const large = `${temp.dir}/large`;
  const pem = readFileSync(ca.ca, 'latin1');
  const bytesMax = 4 * 1024 * 1024;
  writeFileSync(large, pem.padEnd(bytesMax, '\n'));
  filesOf({ trustedCaFile: large });
  writeFileSync(large, pem.padEnd(bytesMax + 1, '\n'));
  expect(() => filesOf({ trustedCaFile: large })).toThrow(withReason('pemTooLarge', large, bytesMax));
  writeFileSync(large, `${pem}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n`);
  expect(() => filesOf({ trustedCaFile: large })).toThrow(`${large}: x509: malformed certificate: `);
});

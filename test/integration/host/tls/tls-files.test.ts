// Tests loading and reloading certificates, keys and revocation lists.
import { copyFileSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { normalizeCertSerial, parseRevokedSerials } from '../../../../src/host/tls/crl.ts';
import { ensureSelfSignedCert } from '../../../../src/host/tls/self-signed.ts';
import { findNamesInHostsFile, TlsFiles, type TlsFilesOptions } from '../../../../src/host/tls/tls-files.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { withReason } from '../../../support/error-reason.ts';

const temp = scratch();
const ca = new TestCA(`${temp.dir}/ca`);
const a = ca.issue('a', { san: 'IP:127.0.0.1' });
const b = ca.issue('b');
const locked = `${temp.dir}/locked.key`;
const key = createPrivateKey(readFileSync(a.key));
writeFileSync(locked, key.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' }));
const torn = `${temp.dir}/torn.key`;
writeFileSync(torn, readFileSync(a.key, 'latin1').replace(/\n.{20}/, '\n'));

function options(over: Partial<TlsFilesOptions> = {}): TlsFilesOptions {
  return {
    certFile: a.cert,
    keyFile: a.key,
    clientCertFile: '',
    clientKeyFile: '',
    trustedCaFile: ca.ca,
    crlFile: '',
    clientCertAuth: true,
    allowedCommonNames: [],
    allowedHostnames: [],
    ciphers: 'TLS_AES_128_GCM_SHA256:ECDHE-ECDSA-AES128-GCM-SHA256',
    minVersion: 'TLSv1.2',
    maxVersion: undefined,
    selfSigned: false,
    log: silentLog,
    ...over,
  };
}

describe('TlsFiles', () => {
  it.each([
    [{ keyFile: '' }, /^KeyFile and CertFile must both be present/],
    [{ keyFile: b.key }, 'tls: private key does not match public key'],
    [{ keyFile: '/nowhere/k' }, 'open /nowhere/k: no such file or directory'],
    [{ certFile: a.key }, /failed to find certificate PEM data in .*a.key, but did find a private key/],
    [{ keyFile: a.cert }, /found a certificate rather than a key in .*a.pem/],
    [{ keyFile: '/dev/null' }, withReason('noKeyPem', 'tls: failed to find any PEM data', '/dev/null', 'empty')],
    [
      { certFile: '/dev/null' },
      withReason('noCertificatePem', 'tls: failed to find any PEM data', '/dev/null', 'empty'),
    ],
    [{ keyFile: locked }, withReason('keyEncrypted', 'locked.key')],
    [{ keyFile: torn }, withReason('keyCorrupt', 'torn.key')],
    [{ clientCertFile: b.cert, clientKeyFile: b.cert }, /found a certificate rather than a key in .*b.pem/],
    [{ trustedCaFile: a.key }, withReason('noCaCertificate', a.key)],
    [{ clientCertFile: b.cert }, /^ClientKeyFile and ClientCertFile must both be present or both absent/],
    [{ clientCertFile: b.cert, clientKeyFile: a.key }, 'tls: private key does not match public key'],
    [
      { allowedCommonNames: ['x', 'z'], allowedHostnames: ['y'] },
      'mutually exclusive (cns=["x" "z"], hostnames=["y"])',
    ],
  ] as [Partial<TlsFilesOptions>, string | RegExp | Error][])('rejects the invalid options %j', (over, message) => {
    expect(() => new TlsFiles(options(over))).toThrow(message);
  });

  it.each([
    [true, { clientCertAuth: true, trustedCaFile: '' }],
    [true, { clientCertAuth: false }],
    [false, { clientCertAuth: false, trustedCaFile: '' }],
  ] as [boolean, Partial<TlsFilesOptions>][])(
    'sets requestCert to %s with %j, and resumes sessions only without it',
    (asks, over) => {
      const { options: tls } = new TlsFiles(options(over)).listenerTls();
      const resumes = ((tls.secureOptions ?? 0) & constants.SSL_OP_NO_TICKET) === 0;
      expect([tls.requestCert, resumes]).toEqual([asks, !asks]);
    },
  );

  it('reloads changed files and keeps the previous ones if the new are invalid', () => {
    const dir = `${temp.dir}/live`;
    mkdirSync(dir);
    const [certFile, keyFile, trustedCaFile] = [`${dir}/c`, `${dir}/k`, `${dir}/ca`];
    const use = (cert: string, key: string): void => {
      copyFileSync(cert, certFile);
      copyFileSync(key, keyFile);
    };
    use(a.cert, a.key);
    copyFileSync(ca.ca, trustedCaFile);
    const files = new TlsFiles(options({ certFile, keyFile, trustedCaFile }));
    const first = files.listenerTls();
    const second = files.listenerTls();
    expect(first.refresh()).toBeUndefined();
    copyFileSync(b.cert, certFile);
    expect(first.refresh()).toBeUndefined();
    rmSync(keyFile);
    expect(first.refresh()).toBeUndefined();
    copyFileSync(b.key, keyFile);
    // Each listener receives the new certificate exactly once.
    expect(first.refresh()?.cert).toEqual(readFileSync(b.cert));
    expect(first.refresh()).toBeUndefined();
    expect(second.refresh()?.cert).toEqual(readFileSync(b.cert));
    expect(files.dialOptions()).toMatchObject({ cert: readFileSync(b.cert), rejectUnauthorized: true });
    const other = new TestCA(`${temp.dir}/other`);
    copyFileSync(other.ca, trustedCaFile);
    expect(first.refresh()?.ca).toEqual(readFileSync(other.ca));
  });
});

describe('parseRevokedSerials', () => {
  const serial = (path: string): string => normalizeCertSerial(new X509Certificate(readFileSync(path)).serialNumber);

  it('reads serial numbers from PEM and DER CRLs', () => {
    expect(parseRevokedSerials(readFileSync(ca.revoke().der)).size).toBe(0);
    const { pem, der } = ca.revoke(b);
    for (const path of [pem, der])
      expect([...parseRevokedSerials(readFileSync(path))]).toEqual([
        serial(b.cert),
        expect.stringContaining(`${serial(b.cert)} `),
      ]);
  });

  it('S-007: parses a randomly corrupted CRL or rejects it as malformed', () => {
    const whole = readFileSync(ca.revoke().der);
    const random = new SeededRandom(7);
    const below = (n: number): number => Math.floor(random.float() * n);
    let refused = 0;
    for (let i = 0; i < 20_000; i++) {
      const bytes = Buffer.from(whole.subarray(0, 1 + below(whole.length)));
      for (let n = below(4); n > 0; n--) bytes[below(bytes.length)] = below(256);
      try {
        parseRevokedSerials(bytes);
      } catch (error) {
        if ((error as Error).message !== 'x509: malformed crl') throw error;
        refused++;
      }
    }
    expect(refused).toBeGreaterThan(15_000);
  });
});

describe('ensureSelfSignedCert', () => {
  it('S-098: sets hosts, file modes and validity, and reuses a certificate until it expires', async () => {
    const dir = `${temp.dir}/made`;
    const now = Date.now();
    const paths = await ensureSelfSignedCert(
      dir,
      ['127.0.0.1:2379', '[::1]:2379', 'localhost:1', 'localhost:1'],
      2,
      silentLog,
      now,
    );
    const made = new X509Certificate(readFileSync(paths.certFile));
    expect(made.checkIP('127.0.0.1')).toBe('127.0.0.1');
    expect(made.checkIP('::1')).toBeDefined();
    expect(made.checkHost('localhost')).toBe('localhost');
    expect(Math.abs(Date.parse(made.validTo) - now - 730 * 86_400_000)).toBeLessThan(2000);
    for (const path of Object.values(paths)) expect(statSync(path as string).mode & 0o777).toBe(0o600);
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    new TlsFiles(options({ ...paths, trustedCaFile: '', clientCertAuth: false }));
    const before = readFileSync(paths.certFile);
    await ensureSelfSignedCert(dir, [], 2, silentLog, now);
    expect(readFileSync(paths.certFile)).toEqual(before);
    await ensureSelfSignedCert(dir, [], 2, silentLog, now + 3 * 365 * 86_400_000);
    expect(readFileSync(paths.certFile)).not.toEqual(before);
    await expect(ensureSelfSignedCert(dir, [], 0, silentLog, now)).rejects.toThrow(
      'selfSignedCertValidity is invalid,it should be greater than 0',
    );
    writeFileSync(paths.certFile, 'broken');
    await expect(ensureSelfSignedCert(dir, [], 1, silentLog, now)).rejects.toThrow();
  });
});

it('findNamesInHostsFile returns the canonical name and all aliases of an address', () => {
  const text =
    '127.0.0.1 localhost\n10.0.0.7\tm1.cluster.test m1 # 10.0.0.8\n#10.0.0.7 no\n2001:DB8:0::7 six.\n\n10.0.0.7 again\n';
  expect(findNamesInHostsFile(text, '10.0.0.7')).toEqual(['m1.cluster.test', 'm1', 'again']);
  expect(findNamesInHostsFile(text, '2001:db8::7')).toEqual(['six']);
  expect(findNamesInHostsFile(text, '10.0.0.8')).toEqual([]);
});

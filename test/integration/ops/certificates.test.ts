// Tests issuing certificates, and the diagnostics for invalid ones.
import { X509Certificate } from 'node:crypto';
import { chmodSync, copyFileSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { inspectCertificate, type CertificateCheckOptions } from '../../../src/ops/certificates/inspect.ts';
import { issueCertificate, createCa } from '../../../src/ops/certificates/issue.ts';
import type { CertificatePurpose } from '../../../src/ops/certificates/common.ts';
import { TrustedCertificates } from '../../../src/base/certificate-chain.ts';
import { TestCA, type CertKeyPair } from '../../support/certificates.ts';
import { scratch } from '../../support/member.ts';
import { mentioning, withReason } from '../../support/error-reason.ts';

const temp = scratch();
const dir = join(temp.dir, 'pki');
const now = Date.now();
const dayMs = 24 * 3_600_000;
const base = { commonName: '', hosts: [] as string[], days: 90, nowMs: now, force: false };
const issue = (name: string, more: Partial<typeof base> & { purpose?: CertificatePurpose } = {}) =>
  issueCertificate(dir, {
    ...base,
    purpose: 'member',
    hosts: ['localhost', '127.0.0.1', '::1'],
    name,
    ...more,
    commonName: more.commonName ?? name,
  });
const look = (name: string, more: Partial<CertificateCheckOptions> = {}) =>
  inspectCertificate({
    certFile: join(dir, `${name}.crt`),
    keyFile: join(dir, `${name}.key`),
    caFile: join(dir, 'ca.crt'),
    purpose: 'member',
    hosts: ['127.0.0.1'],
    commonName: undefined,
    nowMs: now,
    ...more,
  });
const bad = (name: string, more: Partial<CertificateCheckOptions> = {}): string[] =>
  look(name, more)
    .findings.filter((f) => f.level !== 'ok')
    .map((f) => `${f.level} ${f.about}: ${f.text}`);

beforeAll(async () => {
  await createCa(dir, { name: 'test CA', days: 300, nowMs: now, force: false });
  await issue('m1');
  await issue('alice', { purpose: 'client', hosts: [] });
  await issue('server', { purpose: 'server', hosts: ['db.example.net', '*.svc.example.net'] });
});

describe('certificate tools', () => {
  it('issue member, client and server certificates that pass inspection', () => {
    expect(bad('m1')).toEqual([]);
    expect(bad('alice', { purpose: 'client', hosts: [], commonName: 'alice' })).toEqual([]);
    expect(bad('server', { purpose: 'server', hosts: ['db.example.net', 'a.svc.example.net'] })).toEqual([]);
    expect(look('m1').certificate).toMatchObject({
      subject: 'CN=m1',
      issuer: 'CN=test CA',
      usages: ['serverAuth', 'clientAuth'],
    });
    expect(look('m1').certificate?.names).toEqual(['localhost', '127.0.0.1', '0:0:0:0:0:0:0:1']);
    const ca = new X509Certificate(readFileSync(join(dir, 'ca.crt')));
    expect([ca.ca, ca.verify(ca.publicKey)]).toEqual([true, true]);
  });

  it('create the CA key with mode 0600 regardless of the umask', async () => {
    const before = process.umask(0);
    try {
      const own = join(temp.dir, 'open');
      await createCa(own, { name: 'x', days: 10, nowMs: now, force: false });
      const mode = (f: string): number => statSync(join(own, f)).mode & 0o777;
      expect([mode(''), mode('ca.key'), mode('ca.crt')]).toEqual([0o700, 0o600, 0o644]);
    } finally {
      process.umask(before);
    }
  });

  it('overwrite files only with force, and replace a symlink rather than its target', async () => {
    await expect(createCa(dir, { name: 'x', days: 10, nowMs: now, force: false })).rejects.toThrow(
      withReason('fileExists'),
    );
    await expect(issue('m1')).rejects.toThrow(withReason('fileExists', 'm1.crt'));
    const victim = join(temp.dir, 'victim');
    writeFileSync(victim, 'untouched');
    symlinkSync(victim, join(dir, 'link.crt'));
    await issue('link', { force: true });
    expect(readFileSync(victim, 'utf8')).toBe('untouched');
    expect(bad('link')).toEqual([]);
  });

  it("cap a certificate's validity at the CA's, and refuse an expired CA", async () => {
    const made = await issue('long', { days: 5000 });
    expect(made.notAfter.getTime()).toBe(Date.parse(new X509Certificate(readFileSync(join(dir, 'ca.crt'))).validTo));
    await expect(issue('late', { nowMs: now + 301 * dayMs })).rejects.toThrow(withReason('caExpired'));
  });

  it.each([
    ['../up', {}],
    ['ca', {}],
    ['', {}],
    ['a/b', {}],
    ['-x', {}],
    ['ok', { commonName: 'a,O=root' }],
    ['ok', { commonName: 'a+CN=root' }],
    ['ok', { commonName: 'a\nb' }],
    ['ok', { commonName: '#1234' }],
    ['ok', { hosts: [] }],
    ['ok', { hosts: ['https://x'] }],
    ['ok', { hosts: ['10.0.0.1:2379'] }],
    ['ok', { hosts: ['a b'] }],
    ['ok', { days: 0 }],
    ['ok', { days: Number.NaN }],
  ])('refuse the invalid certificate request %j with options %j', async (name, more) => {
    await expect(issue(name, more)).rejects.toThrow();
  });

  it('sign with an externally created CA, including an RSA one', async () => {
    const foreign = new TestCA(join(temp.dir, 'foreign'));
    copyFileSync(foreign.ca, join(temp.dir, 'foreign/ca.crt'));
    await issueCertificate(join(temp.dir, 'foreign'), { ...base, purpose: 'client', name: 'bob', commonName: 'bob' });
    const at = (f: string): string => join(temp.dir, 'foreign', f);
    const options = {
      certFile: at('bob.crt'),
      keyFile: at('bob.key'),
      caFile: at('ca.crt'),
      hosts: [],
      nowMs: Date.now() + 5000,
    };
    expect(
      inspectCertificate({ ...options, purpose: 'client', commonName: 'bob' }).findings.filter(
        (f) => f.level === 'error',
      ),
    ).toEqual([]);
    // The certificate must also pass Go's rules, which compare issuer names byte by byte.
    const trusted = new TrustedCertificates([new X509Certificate(readFileSync(foreign.ca))]);
    expect(
      trusted.verify(new X509Certificate(readFileSync(at('bob.crt'))), [], { usage: 'client', nowMs: Date.now() }),
    ).toBeUndefined();
  });

  it('verify certificate chains by the same rules as members', () => {
    const root = new TestCA(join(temp.dir, 'as-members'));
    const middle = new TestCA(join(temp.dir, 'between'), 'between', root);
    const about = (pair: CertKeyPair, caFile: string): string[] =>
      inspectCertificate({
        certFile: pair.cert,
        keyFile: pair.key,
        caFile,
        purpose: 'member',
        hosts: ['127.0.0.1'],
        commonName: undefined,
        nowMs: Date.now(),
      })
        .findings.filter((f) => f.level === 'error')
        .map((f) => f.text);
    const san = 'IP:127.0.0.1';
    expect(about(root.issue('k', { san, keyUsage: 'keyEncipherment,dataEncipherment' }), root.ca)).toEqual([]);
    expect(about(middle.issue('m', { san }), middle.ca)).toEqual([]);
    const odd = new TestCA(join(temp.dir, 'odd'), 'odd', root, ['1.2.3.4=critical,ASN1:UTF8String:x']);
    expect(about(odd.issue('o', { san }), odd.ca)).toEqual(['x509: unhandled critical extension']);
  });
});

describe('inspectCertificate', () => {
  it('reports expired, not yet valid and soon expiring certificates', async () => {
    await issue('old', { nowMs: now - 200 * dayMs });
    await issue('new', { nowMs: now + 5 * dayMs });
    await issue('soon', { days: 3 });
    expect(bad('old')).toEqual([expect.stringMatching(/^error validity: the certificate expired on 20/)]);
    expect(bad('new')).toEqual([expect.stringMatching(/^error validity: the certificate is not valid before 20/)]);
    expect(bad('soon')).toEqual([expect.stringMatching(/^warning validity: .* [23] days/)]);
  });

  it('reports a wrong host name, key usage or common name', () => {
    expect(bad('m1', { hosts: ['10.0.0.9', 'localhost', 'elsewhere'] })).toEqual([
      mentioning('error names:', '10.0.0.9', 'localhost'),
      mentioning('error names:', 'elsewhere'),
    ]);
    expect(bad('alice', { hosts: [] })).toEqual([
      mentioning('error usage:', 'serverAuth'),
      mentioning('error names:', 'subject alternative names'),
    ]);
    expect(bad('server', { hosts: [] })).toEqual([mentioning('error usage:', 'clientAuth')]);
    expect(bad('alice', { purpose: 'client', hosts: [], commonName: 'bob' })).toEqual([
      mentioning('error common name:', '"alice"', '"bob"'),
    ]);
  });

  it('reports a mismatched, invalid, encrypted or missing key', () => {
    expect(bad('m1', { keyFile: join(dir, 'alice.key') })).toEqual([
      'error key: the key does not match the certificate',
    ]);
    expect(bad('m1', { keyFile: join(dir, 'm1.crt') })).toEqual([
      expect.stringMatching(/^error key: .* holds no private key/),
    ]);
    expect(bad('m1', { certFile: join(dir, 'm1.key'), keyFile: undefined })).toEqual([
      expect.stringMatching(/^error file: .* holds no certificate, but a key/),
    ]);
    const open = join(dir, 'open.key');
    copyFileSync(join(dir, 'm1.key'), open);
    chmodSync(open, 0o644);
    expect(bad('m1', { keyFile: open })).toEqual([mentioning('warning permissions:', open, '0644')]);
    const locked = join(dir, 'locked.key');
    writeFileSync(locked, '-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n', {
      mode: 0o600,
    });
    expect(bad('m1', { keyFile: locked })).toEqual([expect.stringContaining('is encrypted')]);
    expect(bad('m1', { keyFile: join(dir, 'none.key') })).toEqual([
      expect.stringContaining('no such file or directory'),
    ]);
  });

  it('reports a wrong or expired CA', async () => {
    const other = join(temp.dir, 'other');
    await createCa(other, { name: 'other CA', days: 10, nowMs: now, force: false });
    const twin = join(temp.dir, 'twin');
    await createCa(twin, { name: 'test CA', days: 10, nowMs: now, force: false });
    expect(bad('m1', { caFile: join(other, 'ca.crt') })).toEqual([
      expect.stringMatching(/^error chain: no CA in .* has signed it; the issuer is CN=test CA/),
    ]);
    expect(bad('m1', { caFile: join(twin, 'ca.crt') })).toEqual([
      expect.stringMatching(
        /^error chain: a CA of that name is in .*, but the certificate was signed with another key/,
      ),
    ]);
    expect(bad('m1', { caFile: join(dir, 'alice.crt') })).toEqual([expect.stringContaining('error chain: no CA')]);
    expect(bad('m1', { nowMs: now + 80 * dayMs })).toEqual([expect.stringContaining('warning validity')]);
    expect(bad('m1', { nowMs: now + 400 * dayMs })).toEqual([
      expect.stringContaining('error validity: the certificate expired on'),
      expect.stringContaining('error validity: the CA CN=test CA expired on'),
    ]);
  });

  it('reports a CA certificate that is used as a server certificate', () => {
    const foreign = new TestCA(join(temp.dir, 'weak'));
    const served = inspectCertificate({
      certFile: foreign.ca,
      keyFile: undefined,
      caFile: foreign.ca,
      purpose: 'server',
      hosts: [],
      commonName: undefined,
      nowMs: Date.now() + 5000,
    });
    expect(
      served.findings.filter((f) => f.level !== 'ok' && f.about !== 'validity').map((f) => `${f.level} ${f.about}`),
    ).toEqual(['warning usage', 'error names']);
  });

  it('never throws on randomly corrupted files', () => {
    const r = new SeededRandom(12_345);
    const next = (): number => r.u32();
    const whole = readFileSync(join(dir, 'm1.crt'), 'latin1') + readFileSync(join(dir, 'm1.key'), 'latin1');
    const file = join(dir, 'fuzz.crt');
    for (let i = 0; i < 400; i++) {
      const bytes = Buffer.from(whole, 'latin1');
      for (let n = 1 + (next() % 4); n > 0; n--) bytes[next() % bytes.length] = next() & 255;
      writeFileSync(file, next() % 5 === 0 ? bytes.subarray(0, next() % bytes.length) : bytes, { mode: 0o600 });
      expect(() => look('m1', { certFile: file, keyFile: file, caFile: file })).not.toThrow();
    }
  });
});

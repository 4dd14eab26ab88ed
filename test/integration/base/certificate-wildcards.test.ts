import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { isCertValidForHost, parseSubjectAltNames } from '../../../src/base/certificate-chain.ts';
import { TestCA } from '../../support/certificates.ts';
import { scratch } from '../../support/scratch.ts';

const san = 'DNS:*.etcd,DNS:*.Shop_Default.test,DNS:*.a.test,DNS:*.1,DNS:*,DNS:x*.part,URI:spiffe://a/DNS:*.uri';
const certificate = new X509Certificate(readFileSync(new TestCA(scratch().dir).issue('wild', { san }).cert));

it.each(['etcd-0.etcd', 'ETCD-0.etcd.', 'db.shop_default.test', 'my_db.a.test', 'db.a.test'])(
  'a wildcard matches %s, as in Go',
  (name) => expect(isCertValidForHost(certificate, { name, isAddress: false })).toBe(true),
);

it.each(['etcd', 'a.b.etcd', 'a..etcd', '-a.etcd', 'a.etcd.test', 'single', 'xy.part', 'a.uri', '127.1'])(
  'no wildcard matches %s',
  (name) => expect(isCertValidForHost(certificate, { name, isAddress: false })).toBe(false),
);

it('parseSubjectAltNames does not take a part of a URI for a name', () => {
  expect(parseSubjectAltNames(certificate.subjectAltName).hosts).not.toContain('*.uri');
});

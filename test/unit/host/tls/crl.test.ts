// Tests parsing certificate revocation lists, using hand-built ones with missing optional fields or invalid content.
import { describe, expect, it } from 'vitest';
import { normalizeCertSerial, parseRevokedSerials } from '../../../../src/host/tls/crl.ts';

const der = (tag: number, ...inner: (Buffer | readonly number[])[]): Buffer => {
  const content = Buffer.concat(inner.map((i) => Buffer.from(i as Buffer)));
  return Buffer.concat([
    Buffer.from(content.length < 128 ? [tag, content.length] : [tag, 0x82, content.length >> 8, content.length & 255]),
    content,
  ]);
};
const [sequence, integer, utc, general, bits] = [0x30, 0x02, 0x17, 0x18, 0x03];
const version = der(integer, [1]);
const algorithm = der(sequence);
const issuer = der(sequence);
const time = der(utc, Buffer.from('260101000000Z'));
const later = der(general, Buffer.from('20260201000000Z'));
const signature = der(bits, [0]);
const entry = (...serial: number[]): Buffer => der(sequence, der(integer, serial), time);
const list = (...fields: Buffer[]): Buffer => der(sequence, der(sequence, ...fields), algorithm, signature);
const serials = (file: Buffer): string[] => [
  ...new Set([...parseRevokedSerials(file)].map((entry) => entry.split(' ')[0])),
];

describe('parseRevokedSerials', () => {
  it.each<[string, Buffer[], string[]]>([
    [
      'with all fields',
      [version, algorithm, issuer, time, later, der(sequence, entry(0x0a, 1), entry(5))],
      ['A01', '5'],
    ],
    ['without version and next update', [algorithm, issuer, time, der(sequence, entry(0, 0xff))], ['FF']],
    ['with a negative serial number', [algorithm, issuer, time, der(sequence, entry(0xfb))], ['-5']],
    ['that revokes nothing', [version, algorithm, issuer, later, time], []],
    ['with extensions but no entries', [version, algorithm, issuer, time, der(0xa0, der(sequence))], []],
  ])('parses a CRL %s', (_, fields, found) => expect(serials(list(...fields))).toEqual(found));

  it('parses a PEM CRL with surrounding text', () => {
    const file = list(algorithm, issuer, time, der(sequence, entry(7)));
    const pem = `text\n-----BEGIN X509 CRL-----\n${file.toString('base64')}\n-----END X509 CRL-----\n`;
    expect(serials(Buffer.from(pem))).toEqual(['7']);
  });

  it('parses a DER CRL that is followed by a newline', () => {
    const file = list(algorithm, issuer, time, der(sequence, entry(7)));
    expect(serials(Buffer.concat([file, Buffer.from('\r\n')]))).toEqual(['7']);
  });

  it('returns all serials of a CRL with 100 entries', () => {
    const entries = Array.from({ length: 100 }, (_, i) => entry(1, i));
    expect(serials(list(algorithm, issuer, time, der(sequence, ...entries))).length).toBe(100);
  });
});

const good = [algorithm, issuer, time];
it.each<[string, Buffer]>([
  ['no bytes', Buffer.alloc(0)],
  ['plain text', Buffer.from('no list')],
  ['trailing bytes', Buffer.concat([list(...good), Buffer.from([5, 0])])],
  ['a wrong outer tag', der(0x31, der(sequence, ...good), algorithm, signature)],
  ['no body', der(sequence, version, algorithm, signature)],
  ['no algorithm', der(sequence, der(sequence, ...good), version, signature)],
  ['no signature', der(sequence, der(sequence, ...good), algorithm)],
  ['no inner algorithm', list(version, time, issuer, time)],
  ['no issuer', list(algorithm, time, time)],
  ['no time', list(algorithm, issuer, algorithm)],
  ['a malformed entry', list(...good, der(sequence, version))],
  ['an entry without a serial number', list(...good, der(sequence, der(sequence, time)))],
  ['an empty serial number', list(...good, der(sequence, der(sequence, der(integer))))],
  ['a truncated entry', list(...good, der(sequence, [sequence, 9, 1]))],
  ['more than 16 MiB', Buffer.concat([list(...good), Buffer.alloc(16 * 1024 * 1024)])],
])('parseRevokedSerials rejects input with %s', (_, file) =>
  expect(() => parseRevokedSerials(file)).toThrow('x509: malformed crl'),
);

it('normalizeCertSerial strips leading zeros and converts to upper case', () => {
  expect(['00ab', '0', '000', '10'].map(normalizeCertSerial)).toEqual(['AB', '0', '0', '10']);
});

describe('a list that follows one in PEM', () => {
  const pem = `-----BEGIN X509 CRL-----\n${list(...good).toString('base64')}\n-----END X509 CRL-----\n`;

  it('counts if it is in DER', () => {
    const appended = list(...good, der(sequence, ...Array.from({ length: 10 }, (_, i) => entry(i + 1))));
    const found = serials(Buffer.concat([Buffer.from(pem), appended, Buffer.from(pem)]));
    expect(found).toContain('7');
  });

  it('is an error if its first line is damaged', () => {
    expect(() => serials(Buffer.from(pem + pem.slice(1)))).toThrow('x509: malformed crl');
  });

  it('is text if it is commented out', () => {
    expect(serials(Buffer.from(`${pem}01 January\n${pem.replace(/^/gm, '# ')}`))).toEqual([]);
  });
});

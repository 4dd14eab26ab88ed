/**
 * Reads the serial numbers from certificate revocation lists with a strict DER parser. Ignores
 * signature and dates, as etcd does.
 */
import { parseDerChildren, parseDerValue, type DerValue } from '../../base/der.ts';

/** Larger lists are refused. A MiB holds about 25,000 revoked certificates. */
export const crlBytesMax = 16 * 1024 * 1024;

const sequence = 0x30;
const integer = 0x02;
const utcTime = 0x17;
const generalizedTime = 0x18;
const bitString = 0x03;

/**
 * Returns serial numbers in upper-case hexadecimal without leading zeros, from PEM (one list) or
 * DER.
 * @throws Error `x509: malformed crl`
 */
export function parseRevokedSerials(file: Uint8Array): ReadonlySet<string> {
  const der = decodeCrlToDer(Buffer.from(file.buffer, file.byteOffset, file.byteLength));
  const list = parseDerValue(der, 0, der.length);
  if (list?.tag !== sequence || list.to !== der.length) throw malformed();
  const [body, algorithm, signature] = children(der, list);
  if (body?.tag !== sequence || algorithm?.tag !== sequence || signature?.tag !== bitString) throw malformed();
  const fields = children(der, body);
  let i = fields[0]?.tag === integer ? 1 : 0;
  // Skip algorithm, issuer, this update and next update.
  if (fields[i++]?.tag !== sequence || fields[i++]?.tag !== sequence || !isTime(fields[i++])) throw malformed();
  if (isTime(fields[i])) i++;
  const serials = new Set<string>();
  const entries = fields[i];
  if (entries?.tag !== sequence) return serials;
  for (const entry of children(der, entries)) {
    const serial = entry.tag === sequence ? children(der, entry)[0] : undefined;
    if (serial?.tag !== integer || serial.to === serial.from) throw malformed();
    serials.add(normalizeCertSerial(der.toString('hex', serial.from, serial.to)));
  }
  return serials;
}

export function normalizeCertSerial(hex: string): string {
  return hex.toUpperCase().replace(/^0+(?=.)/, '');
}

function decodeCrlToDer(file: Buffer): Buffer {
  if (file.length > crlBytesMax) throw malformed();
  if (file[0] === sequence) return file;
  const m = /-----BEGIN X509 CRL-----([A-Za-z0-9+/=\s]*)-----END X509 CRL-----/.exec(file.toString('latin1'));
  if (m === null) throw malformed();
  return Buffer.from(m[1] ?? '', 'base64');
}

function isTime(value: DerValue | undefined): boolean {
  return value?.tag === utcTime || value?.tag === generalizedTime;
}

function children(der: Buffer, parent: DerValue): DerValue[] {
  const found = parseDerChildren(der, parent);
  if (found === undefined) throw malformed();
  return found;
}

function malformed(): Error {
  return new Error('x509: malformed crl');
}

/**
 * Reads the serial numbers from certificate revocation lists with a strict DER parser. Ignores
 * signature and dates, as etcd does.
 */
import { createHash, type X509Certificate } from 'node:crypto';
import { parseDerChildren, parseDerValue, type DerValue } from '../../base/der.ts';
import { asBuffer } from '../../base/bytes.ts';
import { readPemBlocks } from '../../base/pem.ts';

/** Larger lists are refused. A MiB holds about 25,000 revoked certificates. */
export const crlBytesMax = 16 * 1024 * 1024;

const sequence = 0x30;
const integer = 0x02;
const utcTime = 0x17;
const generalizedTime = 0x18;
const bitString = 0x03;
const utf8String = 0x0c;
/** Marks the serial numbers whose issuer must be compared, so that other handshakes skip that work. */
const someIssuer = '?';
/** Does the same for the first list. */
const firstIssuer = '!';
/** A serial number of this many hexadecimal digits is random or a timestamp, so no other CA has issued it too. */
const uniqueSerialDigitsMin = 10;

/**
 * Reads one list in DER, or all lists of a PEM file, for `isRevoked`. Serial numbers are in upper-case hexadecimal without
 * leading zeros.
 *
 * A serial number is followed by its list's issuer, since two CAs may count from the same number. A random one in the first
 * list also stands alone: as in etcd's only list, it revokes a peer's own certificate whoever issued it.
 * @throws Error `x509: malformed crl` if any list is unreadable
 */
export function parseRevokedSerials(file: Uint8Array): ReadonlySet<string> {
  const revoked = new Set<string>();
  for (const [index, der] of splitLists(asBuffer(file)).entries()) {
    const { issuer, serials } = parseList(der);
    const name = digestName(der, issuer);
    const mark = index === 0 ? firstIssuer : someIssuer;
    for (const serial of serials) {
      const isUnique = index === 0 && serial.length >= uniqueSerialDigitsMin;
      revoked.add(isUnique ? serial : `${serial} ${mark}`).add(`${serial} ${name}`);
    }
  }
  return revoked;
}

/** What a revocation list needs to know of a certificate. */
export type CertificateIdentity = Pick<X509Certificate, 'serialNumber' | 'raw'>;

/** @param isLeaf  whether it is the peer's own certificate, and not that of a CA */
export function isRevoked(
  revoked: ReadonlySet<string>,
  { serialNumber, raw }: CertificateIdentity,
  isLeaf: boolean,
): boolean {
  const serial = normalizeCertSerial(serialNumber);
  if (isLeaf && revoked.has(serial)) return true;
  if (![serial, `${serial} ${firstIssuer}`, `${serial} ${someIssuer}`].some((entry) => revoked.has(entry)))
    return false;
  const [body] = childrenOrNone(raw, parseDerValue(raw, 0, raw.length));
  const [, issuer] = childrenOrNone(raw, body).filter(({ tag }) => tag === sequence);
  return revoked.has(`${serial} ${digestName(raw, issuer)}`);
}

/** Whether the first list has this serial number, which is too short to revoke a certificate of another CA. */
export const isShortSerialInFirstList = (revoked: ReadonlySet<string>, serialNumber: string): boolean =>
  revoked.has(`${normalizeCertSerial(serialNumber)} ${firstIssuer}`);

/** Identifies a name regardless of string types, case and spacing (RFC 5280, section 7.1). */
function digestName(der: Buffer, name: DerValue | undefined): string {
  const hash = createHash('sha256');
  for (const attribute of childrenOrNone(der, name).flatMap((part) => childrenOrNone(der, part))) {
    const [type, value] = childrenOrNone(der, attribute);
    if (type === undefined || value === undefined) continue;
    const text = der.toString(value.tag === utf8String ? 'utf8' : 'latin1', value.from, value.to);
    // Wide string types pad their characters with zeros.
    const folded = text.replaceAll('\0', '').replace(/\s+/g, ' ').trim().toLowerCase();
    hash.update(der.subarray(type.from, type.to)).update(`=${folded}\n`);
  }
  return hash.digest('base64');
}

function parseList(der: Buffer): { readonly issuer: DerValue | undefined; readonly serials: readonly string[] } {
  const list = parseDerValue(der, 0, der.length);
  if (list?.tag !== sequence || der.toString('latin1', list.to).trim() !== '') throw malformed();
  const [body, algorithm, signature] = children(der, list);
  if (body?.tag !== sequence || algorithm?.tag !== sequence || signature?.tag !== bitString) throw malformed();
  const fields = children(der, body);
  let i = fields[0]?.tag === integer ? 1 : 0;
  const issuer = fields[i + 1];
  // Skip algorithm, issuer, this update and next update.
  if (fields[i++]?.tag !== sequence || fields[i++]?.tag !== sequence || !isTime(fields[i++])) throw malformed();
  if (isTime(fields[i])) i++;
  const serials: string[] = [];
  const entries = fields[i];
  if (entries?.tag !== sequence) return { issuer, serials };
  for (const entry of children(der, entries)) {
    const serial = entry.tag === sequence ? children(der, entry)[0] : undefined;
    if (serial?.tag !== integer || serial.to === serial.from) throw malformed();
    serials.push(formatSerial(der.subarray(serial.from, serial.to)));
  }
  return { issuer, serials };
}

/** RFC 5280 forbids negative serial numbers, but some CAs issue them. Node prints them with a sign. */
function formatSerial(bytes: Buffer): string {
  const hex = bytes.toString('hex');
  return normalizeCertSerial(
    bytes.readInt8() < 0 ? BigInt.asIntN(8 * bytes.length, BigInt(`0x${hex}`)).toString(16) : hex,
  );
}

export function normalizeCertSerial(hex: string): string {
  return hex.toUpperCase().replace(/(?<=^-?)0+(?=.)/, '');
}

function splitLists(file: Buffer): Buffer[] {
  if (file.length > crlBytesMax) throw malformed();
  if (file[0] === sequence) return [file];
  const text = file.toString('latin1');
  const blocks = readPemBlocks(text).filter(({ type }) => type === 'X509 CRL');
  // A list with a damaged BEGIN line would pass for text.
  const endCount = text.match(/^-----END X509 CRL/gm)?.length ?? 0;
  if (blocks.length === 0 || blocks.length < endCount) throw malformed();
  return blocks.flatMap(({ base64, to }, i) => {
    if (base64 === undefined) throw malformed();
    const list = Buffer.from(base64, 'base64');
    // So would an appended list in DER, which starts with a sequence of at least 128 bytes.
    const after = text.slice(to, blocks[i + 1]?.from).trimStart();
    return /^0[\x81-\x83]/.test(after) ? [list, Buffer.from(after, 'latin1')] : [list];
  });
}

function isTime(value: DerValue | undefined): boolean {
  return value?.tag === utcTime || value?.tag === generalizedTime;
}

function children(der: Buffer, parent: DerValue): DerValue[] {
  const found = parseDerChildren(der, parent);
  if (found === undefined) throw malformed();
  return found;
}

function childrenOrNone(der: Buffer, parent: DerValue | undefined): DerValue[] {
  return (parent && parseDerChildren(der, parent)) ?? [];
}

function malformed(): Error {
  return new Error('x509: malformed crl');
}

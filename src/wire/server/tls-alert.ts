/**
 * Tells the other side why its certificate is rejected. Node checks certificates only after the handshake, and can then
 * only close the connection, so that the other side sees an unexplained EOF. Go programs send an alert, and so does
 * this module. In TLS 1.3, either side may send one at any time, as a record encrypted with its application key (RFC
 * 8446 §5.2, §6.2, §7.3).
 */
import { createHmac } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { type AeadParameters, aeadTagBytes, sealAead } from '../../host/platform/aead.ts';
import { countTicketsAfterHandshake } from '../../host/platform/runtime.ts';

/** Alert codes. */
const badCertificate = 42;
const certificateExpired = 45;
const unknownCa = 48;
const certificateRequired = 116;

const fatal = 2;
const alertRecord = 21;
const applicationData = 23;
const nonceBytes = 12;

interface Suite {
  readonly cipher: AeadParameters['algorithm'];
  readonly keyBytes: number;
  readonly hash: 'sha256' | 'sha384';
}

const suites: ReadonlyMap<string, Suite> = new Map([
  ['TLS_AES_128_GCM_SHA256', { cipher: 'aes-128-gcm', keyBytes: 16, hash: 'sha256' }],
  ['TLS_AES_256_GCM_SHA384', { cipher: 'aes-256-gcm', keyBytes: 32, hash: 'sha384' }],
  ['TLS_CHACHA20_POLY1305_SHA256', { cipher: 'chacha20-poly1305', keyBytes: 32, hash: 'sha256' }],
]);

/**
 * Extracts the client's or the server's first application traffic secret from a line of a TLS key log (NSS format).
 * Returns undefined for any other line.
 */
export function parseKeyLogSecret(line: Buffer, side: 'CLIENT' | 'SERVER'): Buffer | undefined {
  const m = /^(CLIENT|SERVER)_TRAFFIC_SECRET_0 [0-9a-f]+ ([0-9a-f]+)/.exec(line.toString('latin1'));
  return m?.[1] === side ? Buffer.from(m[2] as string, 'hex') : undefined;
}

/**
 * Builds the encrypted alert with which a server rejects a client's certificate. The server must not have sent any data
 * since the handshake. Returns undefined unless the connection uses TLS 1.3.
 */
export function buildServerTlsAlert(socket: TLSSocket, secret: Uint8Array): Buffer | undefined {
  return alertAfterHandshake(
    socket,
    secret,
    chooseAlertCode(socket),
    countTicketsAfterHandshake(socket.isSessionReused()),
  );
}

/**
 * Builds the encrypted alert with which a client rejects a server's certificate. The client must not have sent any data
 * since the handshake.
 */
export function buildClientTlsAlert(socket: TLSSocket, secret: Uint8Array): Buffer | undefined {
  return alertAfterHandshake(socket, secret, badCertificate, 0);
}

/** Encrypts a fatal alert as a TLS 1.3 record. `sequence` is the number of records already sent with this secret. */
function alertAfterHandshake(
  socket: TLSSocket,
  secret: Uint8Array,
  alert: number,
  sequence: number,
): Buffer | undefined {
  if (socket.getProtocol() !== 'TLSv1.3') return undefined;
  const suite = suites.get(socket.getCipher().standardName);
  if (suite === undefined) return undefined;
  const key = expandLabel(suite.hash, secret, 'key', suite.keyBytes);
  // The nonce is the record's sequence number XOR the connection's IV.
  const nonce = expandLabel(suite.hash, secret, 'iv', nonceBytes);
  nonce[nonceBytes - 1] = (nonce[nonceBytes - 1] as number) ^ sequence;
  const inner = Buffer.from([fatal, alert, alertRecord]);
  const header = Buffer.from([applicationData, 3, 3, 0, inner.length + aeadTagBytes]);
  return Buffer.concat([header, sealAead({ algorithm: suite.cipher, key, nonce, header }, inner)]);
}

/** The same alert code that Go would choose for this certificate. */
function chooseAlertCode(socket: TLSSocket): number {
  if (socket.getPeerX509Certificate() === undefined) return certificateRequired;
  if (socket.authorized) return badCertificate;
  const code = String(socket.authorizationError ?? '');
  if (/EXPIRED|NOT_YET_VALID/.test(code)) return certificateExpired;
  return /ISSUER|SELF_SIGNED|LEAF_SIGNATURE|UNTRUSTED/.test(code) ? unknownCa : badCertificate;
}

/** HKDF-Expand-Label with an empty context, for results up to the hash's length. */
function expandLabel(hash: string, secret: Uint8Array, label: string, bytes: number): Buffer {
  const name = Buffer.from(`tls13 ${label}`, 'latin1');
  const info = Buffer.concat([Buffer.from([bytes >> 8, bytes & 0xff, name.length]), name, Buffer.from([0, 1])]);
  return createHmac(hash, secret).update(info).digest().subarray(0, bytes);
}

/** Extracts a request's metadata from its HTTP/2 headers. */
import type { CallMetadata } from '../call.ts';

/** A `-bin` header that is not base64. The text is grpc-go's. */
export class BinaryMetadataError extends Error {
  readonly code = 'bad-binary-metadata';
}

/** Headers of the transport, which handlers do not see. */
const reserved = new Set([
  'te',
  'grpc-timeout',
  'grpc-encoding',
  'grpc-accept-encoding',
  'grpc-message-type',
  'grpc-status',
  'grpc-message',
]);

/** @throws BinaryMetadataError */
export function parseRequestMetadata(authority: string, fields: readonly HeaderField[]): CallMetadata {
  const out = new Map<string, (string | Uint8Array)[]>();
  if (authority !== '') out.set(':authority', [authority]);
  for (const { name, value } of fields) {
    if (reserved.has(name)) continue;
    let values = out.get(name);
    if (values === undefined) out.set(name, (values = []));
    if (!name.endsWith('-bin')) values.push(value);
    else for (const one of value.split(',')) values.push(decodeBinaryMetadata(name, one.trim()));
  }
  return out;
}

const base64 = /^[A-Za-z0-9+/]*={0,2}$/;

/**
 * Decodes the value of a `-bin` header: standard base64, with or without padding.
 * @throws BinaryMetadataError if the value is not valid base64
 */
export function decodeBinaryMetadata(name: string, value: string): Uint8Array {
  const digits = value.replace(/=+$/, '').length;
  if (!base64.test(value) || digits % 4 === 1) {
    const at = value.search(/[^A-Za-z0-9+/]/);
    throw new BinaryMetadataError(
      `malformed binary metadata ${JSON.stringify(value)} in header ${JSON.stringify(name)}: ` +
        `illegal base64 data at input byte ${at < 0 ? digits : at}`,
    );
  }
  return Buffer.from(value, 'base64');
}

/**
 * Maximum characters kept of the list of forwarded addresses. The end is kept, since the nearest proxy appends its
 * client there.
 */
const forwardedMax = 512;
export const forwardedForHeader = 'x-forwarded-for';

/**
 * The client addresses that proxies have added, in order; empty without a proxy. Only the last one
 * was written by the connected peer, and any client can send this header, so no permission may
 * depend on it.
 */
export function forwardedForAddresses(metadata: CallMetadata): string {
  const values = metadata.get(forwardedForHeader);
  return values === undefined ? '' : values.map(String).join(', ').slice(-forwardedMax);
}

export interface HeaderField {
  readonly name: string;
  readonly value: string;
}

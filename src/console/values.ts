/** Recognises the kind of a value, and decodes it. */
import { isUtf8 } from 'node:buffer';
import { stringifyDecodedJson } from '../decode/json-text.ts';
import { decodeKubernetes, isKubernetesProtobuf } from '../decode/kubernetes.ts';
import { isKubernetesCompressed } from '../decode/kubernetes-compression.ts';
import { decodedCharsMax } from '../decode/size-limits.ts';
import { BadRequest, toJsonBytes } from './bytes.ts';
import type { JsonBytes, ServerDecodedFormat, ValueKind } from './protocol.ts';

/** Maximum size of a value's preview, in bytes: enough to fill a table cell or a line in the list of live changes. */
const previewBytes = 160;

/** Returns the beginning of a value. A truncated text ends with `…`, by which `maskSecrets` recognises a partial URL. */
export function previewValue(value: Uint8Array): JsonBytes {
  if (value.length <= previewBytes) return toJsonBytes(value);
  let end = previewBytes;
  while (end > 0 && ((value[end] ?? 0) & 0xc0) === 0x80) end--;
  const head = toJsonBytes(value.subarray(0, end));
  return typeof head === 'string' ? `${head}…` : head;
}

export function detectValueKind(value: Uint8Array): ValueKind {
  if (isKubernetesProtobuf(value) || isKubernetesCompressed(value)) return 'kubernetes';
  return isUtf8(value) && !value.includes(0) ? 'text' : 'binary';
}

/**
 * Returns the content as single-line JSON.
 * @throws BadRequest for a value that cannot be decoded
 */
export async function decodeValueToJson(
  value: Uint8Array,
  as: ServerDecodedFormat,
  proto: { readonly schema: string; readonly type: string },
): Promise<string> {
  switch (as) {
    case 'kubernetes': {
      if (!isKubernetesCompressed(value)) return decodeToLine(() => decodeKubernetes(value));
      const { createValueDecoder } = await import('../decode/values.ts');
      return mapDecodeErrors(() => createValueDecoder(as)(value).json());
    }
    case 'proto': {
      const { decodeProto } = await import('../decode/proto.ts');
      return decodeToLine(() => decodeProto(value, proto.schema, proto.type));
    }
    default:
      throw new BadRequest('unknown value format');
  }
}

export async function listSchemaMessageTypes(schema: string): Promise<readonly string[]> {
  const { listProtoMessageTypes } = await import('../decode/proto.ts');
  return mapDecodeErrors(() => listProtoMessageTypes(schema));
}

const decodeToLine = (decode: () => unknown): string =>
  mapDecodeErrors(() => stringifyDecodedJson(decode(), 'json', decodedCharsMax));

/** Reports an undecodable value as a bad request, not as an internal error. */
function mapDecodeErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw new BadRequest((error as Error).message);
  }
}

/**
 * Reads the frames in which Kubernetes 1.38 stores compressed objects (k8s.io/apiserver, storage/value/compression):
 *
 *     4 bytes  `\0k8s`
 *     1 byte   the algorithm: 0 for none, 1 for DEFLATE
 *     4 bytes  the CRC-32C of all other bytes of the frame, little-endian
 *     rest     the object itself; or its length as a varint, and then raw DEFLATE
 */
import { inflateRawSync } from 'node:zlib';
import { ProtoDecodeError, ProtoReader } from '../api/proto-io.ts';
import { asBuffer, hasPrefix } from '../base/bytes.ts';
import { crc32c } from '../base/crc32c.ts';

const magicPrefix = Buffer.from('\0k8s', 'latin1');
const checksumAt = 5;
const headerBytes = 9;
/** The largest object that is decompressed. It is Kubernetes' own limit, above which it compresses nothing. */
const objectBytesMax = 1472 * 1024;

export const isKubernetesCompressed = (value: Uint8Array): boolean =>
  value.length >= headerBytes && hasPrefix(value, magicPrefix);

const invalid = (cause: string): ProtoDecodeError => new ProtoDecodeError(`the compressed Kubernetes object ${cause}`);

/** The object in a frame, as the API server would store it without compression. @throws ProtoDecodeError */
export function decompressKubernetes(frame: Uint8Array): Uint8Array {
  if (crc32c(crc32c(0, frame, 0, checksumAt), frame, headerBytes) !== asBuffer(frame).readUInt32LE(checksumAt))
    throw invalid('has a wrong checksum');
  const [algorithm, body] = [frame[magicPrefix.length], frame.subarray(headerBytes)];
  if (algorithm === 0) return body;
  if (algorithm !== 1) throw invalid(`uses the unknown algorithm ${algorithm}`);
  const reader = new ProtoReader(body);
  const length = Number(reader.bigUint64());
  if (length > objectBytesMax) throw invalid(`has more than ${objectBytesMax} bytes`);
  let object: Uint8Array;
  try {
    object = inflateRawSync(body.subarray(reader.pos), { maxOutputLength: length + 1 });
  } catch {
    throw invalid('is corrupt');
  }
  if (object.length !== length) throw invalid('has another length than it declares');
  return object;
}

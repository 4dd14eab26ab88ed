/** WebSocket frames, read and written by `ws`. Loaded at the first upgrade. */
// oxlint-disable-next-line typescript/triple-slash-reference -- for projects that include only what they import
/// <reference path="./ws.d.ts" />
import { Receiver, Sender } from 'ws';

/** Maximum frames per message, and chunks per frame. Each takes memory, even an empty one. */
const framesMax = 16_384;
const chunksMax = 262_144;
const tooBigCodes = new Set([
  'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH',
  'WS_ERR_UNSUPPORTED_DATA_PAYLOAD_LENGTH',
  'WS_ERR_TOO_MANY_BUFFERED_PARTS',
]);

export interface FrameListener {
  message(payload: Buffer): void;
  ping(payload: Buffer): void;
  /** Called when the client closes the WebSocket or sends invalid or oversized data. Nothing is read after this. */
  close(reason: 'normal' | 'protocol' | 'tooBig'): void;
}

/**
 * Creates a parser for a client's frames, which reports them to `listener`.
 * @returns a function to call with each received chunk. It modifies the chunk, by unmasking it in place
 */
export function createFrameReader(messageBytesMax: number, listener: FrameListener): (chunk: Buffer) => void {
  // Handlers check the text themselves, and answer invalid UTF-8 as they do over HTTP.
  const receiver = new Receiver({
    isServer: true,
    maxPayload: messageBytesMax,
    maxFragments: framesMax,
    maxBufferedChunks: chunksMax,
    skipUTF8Validation: true,
  })
    .on('message', listener.message)
    .on('ping', listener.ping)
    .on('conclude', () => listener.close('normal'))
    .on('error', ({ code = '' }: NodeJS.ErrnoException) =>
      listener.close(tooBigCodes.has(code) ? 'tooBig' : 'protocol'),
    );
  return (chunk) => {
    if (chunk.length > 0) receiver.write(chunk);
  };
}

/**
 * Encodes one server-to-client frame. Returns the buffers to write, in order.
 * @param isFinal  whether the frame ends its message
 */
export function encodeFrame(opcode: number, payload: Uint8Array, isFinal: boolean): readonly Uint8Array[] {
  return Sender.frame(payload, { fin: isFinal, opcode, mask: false });
}

/** Encodes the header of a frame that is a whole message, for a payload that is written afterwards (RFC 6455 §5.2). */
export function encodeFrameHeader(opcode: number, payloadBytes: number): Uint8Array {
  const first = 0x80 | opcode;
  if (payloadBytes < 126) return Uint8Array.of(first, payloadBytes);
  if (payloadBytes < 65_536) return Uint8Array.of(first, 126, payloadBytes >> 8, payloadBytes & 255);
  const header = Buffer.alloc(10);
  header.set([first, 127]);
  header.writeBigUInt64BE(BigInt(payloadBytes), 2);
  return header;
}

/**
 * HTTP calls over WebSocket (RFC 6455), for browsers, which cannot read a streamed answer, or open
 * only six connections to a server. Each message from the client is one JSON request, each message
 * to the client one line of the answer. The token is sent as an `Authorization` header or, from
 * browsers, as the second of two subprotocols: `Bearer, TOKEN`.
 *
 * Frame: 1 bit FIN, 3 bits 0, 4 bits opcode; 1 bit mask, 7 bits length (126: 16 bits follow, 127:
 * 64 bits); 4 bytes of mask (always from clients); payload.
 */
import { createHash } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { utf8Bytes, utf8Text } from '../base/bytes.ts';
import type { HttpHandler, HttpHeaders, HttpRequest, HttpResponse } from './http.ts';

const acceptSuffix = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
const opcode = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;
const closeCode = { normal: 1000, protocol: 1002, tooBig: 1009 } as const;
const controlBytesMax = 125;
/** Frames of one message. Each takes memory, even an empty one. */
const framesMax = 16_384;
const emptyPayload = Buffer.alloc(0);

export interface WebSocketOptions {
  /** Answers the call, which it gets as a POST. */
  readonly handler: HttpHandler;
  /** Largest message, in bytes; a larger one ends the connection. */
  readonly bytesMax: number;
  /** Whether the call takes a single message, and so begins when that has arrived. */
  readonly single: boolean;
}

/** Takes over the socket of an upgrade request. */
export function acceptWebSocket(
  request: HttpRequest,
  socket: Duplex,
  head: Uint8Array,
  options: WebSocketOptions,
): void {
  const key = request.headers.get('sec-websocket-key');
  if (
    request.headers.get('upgrade')?.toLowerCase() !== 'websocket' ||
    key === undefined ||
    request.headers.get('sec-websocket-version') !== '13'
  ) {
    refuseUpgrade(socket, '400 Bad Request');
    return;
  }
  const protocols = request.headers.get('sec-websocket-protocol') ?? '';
  const accept = createHash('sha1')
    .update(key + acceptSuffix)
    .digest('base64');
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n` +
      `${protocols.startsWith('Bearer') ? 'Sec-WebSocket-Protocol: Bearer\r\n' : ''}\r\n`,
  );
  new WebSocketCall(request, socket, protocols, options).feed(Buffer.from(head));
}

/** Answers an upgrade request with an error. */
export function refuseUpgrade(socket: Duplex, status: string): void {
  socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
}

class WebSocketCall {
  readonly #socket: Duplex;
  readonly #request: SocketRequest;
  readonly #response: SocketResponse;
  readonly #bytesMax: number;
  readonly #single: boolean;
  /** What has arrived and is not read yet: the beginning of `#room`. */
  #input: Buffer = emptyPayload;
  #room: Buffer = emptyPayload;
  #message: Buffer[] = [];
  #messageBytes = 0;
  /**
   * The newest ping that came while the client did not read; earlier ones need no answer (RFC 6455
   * §5.5.3).
   */
  #ping: Uint8Array | undefined;
  #open = true;

  constructor(
    request: HttpRequest,
    socket: Duplex,
    protocols: string,
    { handler, bytesMax, single }: WebSocketOptions,
  ) {
    this.#socket = socket;
    this.#bytesMax = bytesMax;
    this.#single = single;
    const headers = new Map(request.headers).set('content-type', 'application/json');
    const token = /^Bearer\s*,\s*(\S+)/.exec(protocols)?.[1];
    if (token !== undefined) headers.set('authorization', `Bearer ${token}`);
    this.#request = new SocketRequest(request, headers, socket);
    this.#response = new SocketResponse(
      (line) => this.#frame(opcode.text, line),
      () => this.#close(closeCode.normal),
    );
    socket.on('data', (chunk: Buffer) => this.feed(chunk));
    socket.on('drain', () => {
      if (this.#ping !== undefined) this.#frame(opcode.pong, this.#ping);
      this.#ping = undefined;
      this.#response.onDrain?.();
    });
    const gone = (): void => {
      if (!this.#open) return;
      this.#open = false;
      this.#request.onAbort?.();
    };
    socket.on('end', () => {
      gone();
      socket.end();
    });
    socket.on('error', gone);
    socket.on('close', gone);
    handler(this.#request, this.#response);
  }

  feed(chunk: Buffer): void {
    if (!this.#open) return;
    this.#hold(chunk);
    while (this.#open && this.#takeFrame());
  }

  /**
   * Keeps room for as much data again, so that a long frame in many chunks is not copied with each
   * of them.
   */
  #hold(chunk: Buffer): void {
    const held = this.#input.length;
    const length = held + chunk.length;
    if (held === 0) this.#room = chunk;
    else {
      if (length > this.#room.length) {
        this.#room = Buffer.allocUnsafe(2 * length);
        this.#input.copy(this.#room);
      }
      chunk.copy(this.#room, held);
    }
    this.#input = this.#room.subarray(0, length);
  }

  /** Reads one frame; returns false when it is incomplete. */
  #takeFrame(): boolean {
    const input = this.#input;
    if (input.length < 2) return false;
    const first = input.readUInt8(0);
    const second = input.readUInt8(1);
    let at = 2;
    let length = second & 127;
    if (length === 126) {
      if (input.length < 4) return false;
      length = input.readUInt16BE(2);
      at = 4;
    } else if (length === 127) {
      if (input.length < 10) return false;
      const long = input.readBigUInt64BE(2);
      length = long > BigInt(this.#bytesMax) ? this.#bytesMax + 1 : Number(long);
      at = 10;
    }
    const kind = first & 15;
    const isControl = kind >= opcode.close;
    // Reserved bits and unmasked frames are errors. Control frames must be short and unfragmented.
    if (
      (first & 0x70) !== 0 ||
      (second & 128) === 0 ||
      (isControl && (length > controlBytesMax || (first & 128) === 0))
    )
      return this.#close(closeCode.protocol);
    if (length + this.#messageBytes > this.#bytesMax) return this.#close(closeCode.tooBig);
    if (input.length < at + 4 + length) return false;
    const payload = unmaskPayload(input.subarray(at + 4, at + 4 + length), input.subarray(at, at + 4));
    this.#input = this.#room = input.subarray(at + 4 + length);
    switch (kind) {
      case opcode.ping:
        if (this.#socket.writableNeedDrain) this.#ping = payload;
        else this.#frame(opcode.pong, payload);
        return true;
      case opcode.pong:
        return true;
      case opcode.close:
        this.#request.onAbort?.();
        return this.#close(closeCode.normal);
      case opcode.continuation:
      case opcode.text:
      case opcode.binary:
        if ((kind === opcode.continuation) !== this.#message.length > 0) return this.#close(closeCode.protocol);
        if (this.#message.length === framesMax) return this.#close(closeCode.tooBig);
        this.#message.push(payload);
        this.#messageBytes += payload.length;
        if ((first & 128) !== 0) this.#takeMessage();
        return true;
      default:
        return this.#close(closeCode.protocol);
    }
  }

  #takeMessage(): void {
    // Messages of a stream are separated by line breaks. A single message gets none, since it would
    // count as part of it.
    const body = Buffer.concat(this.#single ? this.#message : [...this.#message, Buffer.from('\n')]);
    this.#message = [];
    this.#messageBytes = 0;
    this.#request.onData?.(body);
    if (!this.#single) return;
    const end = this.#request.onEnd;
    this.#request.onEnd = undefined;
    this.#request.onData = undefined;
    end?.();
  }

  #frame(kind: number, payload: Uint8Array): boolean {
    if (!this.#open) return true;
    const n = payload.length;
    const head = Buffer.alloc(n < 126 ? 2 : n < 65536 ? 4 : 10);
    head[0] = 0x80 | kind;
    if (n < 126) head[1] = n;
    else if (n < 65536) {
      head[1] = 126;
      head.writeUInt16BE(n, 2);
    } else {
      head[1] = 127;
      head.writeBigUInt64BE(BigInt(n), 2);
    }
    this.#socket.cork();
    this.#socket.write(head);
    const more = this.#socket.write(payload);
    this.#socket.uncork();
    return more;
  }

  #close(code: number): false {
    if (!this.#open) return false;
    const reason = Buffer.alloc(2);
    reason.writeUInt16BE(code);
    this.#frame(opcode.close, reason);
    this.#open = false;
    this.#input = this.#room = emptyPayload;
    this.#message = [];
    if (code !== closeCode.normal) this.#request.onAbort?.();
    this.#socket.end();
    return false;
  }
}

function unmaskPayload(payload: Buffer, mask: Buffer): Buffer {
  const out = Buffer.allocUnsafe(payload.length);
  for (let i = 0; i < payload.length; i++) out[i] = (payload[i] ?? 0) ^ (mask[i & 3] ?? 0);
  return out;
}

/** The upgraded request as its handler sees it: a POST whose body consists of the messages. */
class SocketRequest implements HttpRequest {
  readonly method = 'POST';
  readonly path: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly host: string;
  readonly protocol = '1.1';
  readonly secure: boolean;
  readonly peer: HttpRequest['peer'];
  onData: ((chunk: Uint8Array) => void) | undefined = undefined;
  onEnd: (() => void) | undefined = undefined;
  onAbort: (() => void) | undefined = undefined;
  readonly #socket: Duplex;

  constructor(upgraded: HttpRequest, headers: ReadonlyMap<string, string>, socket: Duplex) {
    this.path = upgraded.path;
    this.headers = headers;
    this.host = upgraded.host;
    this.secure = upgraded.secure;
    this.peer = upgraded.peer;
    this.#socket = socket;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }
}

/** Sends each line of the answer as a message; drops status and headers. */
class SocketResponse implements HttpResponse {
  onDrain: (() => void) | undefined = undefined;
  headSent = false;
  ended = false;
  readonly bufferedBytes = 0;
  readonly #send: (line: Uint8Array) => boolean;
  readonly #close: () => void;

  constructor(send: (line: Uint8Array) => boolean, close: () => void) {
    this.#send = send;
    this.#close = close;
  }

  head(_status: number, _headers: HttpHeaders): void {
    this.headSent = true;
  }

  write(chunk: Uint8Array | string): boolean {
    const text = typeof chunk === 'string' ? chunk : utf8Text(chunk);
    return this.#send(utf8Bytes(text.endsWith('\n') ? text.slice(0, -1) : text));
  }

  abort(): void {
    this.ended = true;
    this.#close();
  }

  end(chunk?: Uint8Array | string): void {
    if (this.ended) return;
    if (chunk !== undefined && chunk.length > 0) this.write(chunk);
    this.ended = true;
    this.#close();
  }
}

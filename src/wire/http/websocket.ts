/**
 * HTTP calls over WebSocket (RFC 6455), for browsers that cannot read a streamed HTTP response or that allow only six
 * HTTP connections per server. Each message from the client is one JSON request, each message to the client one line of
 * the response. The token is sent as an `Authorization` header or, from browsers, as the second of two subprotocols:
 * `Bearer, TOKEN`.
 */
import { createHash } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { asBuffer, utf8Bytes } from '../../base/bytes.ts';
import type { HttpHandler, HttpHeaders, HttpRequest, HttpResponse } from './http.ts';
import type * as Frames from './websocket-frames.ts';

const acceptSuffix = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
const opcode = { continuation: 0, text: 1, close: 8, pong: 10 } as const;
const closeCode = { normal: 1000, protocol: 1002, tooBig: 1009 } as const;
const lineFeed = 0x0a;

let frameCodec: Promise<typeof Frames> | undefined;

export interface WebSocketOptions {
  /** Handles the call, which it receives as a POST. */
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
  const first = Buffer.from(head);
  // Until the call is set up, incoming data stays buffered in the socket.
  void (frameCodec ??= import('./websocket-frames.ts')).then(
    (frames) => {
      if (!socket.destroyed) new WebSocketCall(request, socket, protocols, { ...options, frames }).feed(first);
    },
    (error: Error) => {
      frameCodec = undefined;
      socket.destroy(error);
    },
  );
}

/** Rejects an upgrade request with an HTTP error. */
export function refuseUpgrade(socket: Duplex, status: string): void {
  socket.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`);
}

class WebSocketCall {
  readonly #socket: Duplex;
  readonly #request: SocketRequest;
  readonly #response: SocketResponse;
  readonly #single: boolean;
  readonly #frames: typeof Frames;
  readonly #read: (chunk: Buffer) => void;
  /** The latest ping that could not be answered at once; earlier ones need no pong (RFC 6455 §5.5.3). */
  #ping: Uint8Array | undefined;
  /** The payload bytes that are missing from the frame being sent. No other frame can be sent until it is complete. */
  #frameBytesLeft = 0;
  /** That frame's header, until it can share a packet with the payload. */
  #frameHeader: Uint8Array | undefined;
  /** Why the client's side has ended, while the frame being sent delays our close frame. */
  #closeReason: keyof typeof closeCode | undefined;
  #open = true;

  constructor(
    request: HttpRequest,
    socket: Duplex,
    protocols: string,
    { handler, bytesMax, single, frames }: WebSocketOptions & { readonly frames: typeof Frames },
  ) {
    this.#socket = socket;
    this.#frames = frames;
    this.#read = frames.createFrameReader(bytesMax, {
      message: (payload) => this.#takeMessage(payload),
      ping: (payload) => {
        this.#ping = payload;
        if (!socket.writableNeedDrain) this.#answerPing();
      },
      close: (reason) => this.#takeClose(reason),
    });
    this.#single = single;
    const headers = new Map(request.headers).set('content-type', 'application/json');
    const token = /^Bearer\s*,\s*(\S+)/.exec(protocols)?.[1];
    if (token !== undefined) headers.set('authorization', `Bearer ${token}`);
    this.#request = new SocketRequest(request, headers, socket);
    this.#response = new SocketResponse({
      send: (kind, payload, isFinal) => this.#frame(kind, payload, isFinal),
      begin: (payloadBytes) => this.#beginFrame(payloadBytes),
      append: (payload) => this.#appendToFrame(payload),
      close: () => this.#close(closeCode.normal),
    });
    socket.on('data', (chunk: Buffer) => this.feed(chunk));
    socket.on('drain', () => {
      this.#answerPing();
      this.#response.onDrain?.();
    });
    const onClosed = (): void => {
      if (!this.#open) return;
      this.#open = false;
      this.#request.onAbort?.();
    };
    socket.on('end', () => {
      onClosed();
      socket.end();
    });
    socket.on('error', onClosed);
    socket.on('close', onClosed);
    handler(this.#request, this.#response);
  }

  feed(chunk: Buffer): void {
    if (this.#open && this.#closeReason === undefined) this.#read(chunk);
  }

  #answerPing(): void {
    if (this.#ping === undefined || this.#frameBytesLeft > 0) return;
    this.#frame(opcode.pong, this.#ping);
    this.#ping = undefined;
  }

  #takeClose(reason: keyof typeof closeCode): void {
    this.#closeReason = reason;
    if (this.#frameBytesLeft > 0) return;
    if (this.#open && reason === 'normal') this.#request.onAbort?.();
    this.#close(closeCode[reason]);
  }

  #takeMessage(payload: Buffer): void {
    if (!this.#open) return;
    // In a streaming request, end each message with a line break to separate it from the next. Add none to a
    // single-message request, where it would count as part of the message.
    this.#request.onData?.(this.#single ? payload : Buffer.concat([payload, Buffer.from('\n')]));
    if (!this.#single) return;
    const end = this.#request.onEnd;
    this.#request.onEnd = undefined;
    this.#request.onData = undefined;
    end?.();
  }

  #frame(kind: number, payload: Uint8Array, isFinal = true): boolean {
    if (!this.#open) return true;
    let more = true;
    this.#socket.cork();
    for (const part of this.#frames.encodeFrame(kind, payload, isFinal)) more = this.#socket.write(part);
    this.#socket.uncork();
    return more;
  }

  #beginFrame(payloadBytes: number): void {
    if (!this.#open) return;
    this.#frameBytesLeft = payloadBytes;
    this.#frameHeader = this.#frames.encodeFrameHeader(opcode.text, payloadBytes);
  }

  #appendToFrame(payload: Uint8Array): boolean {
    if (!this.#open || payload.length === 0) return true;
    this.#frameBytesLeft -= payload.length;
    this.#socket.cork();
    if (this.#frameHeader !== undefined) this.#socket.write(this.#frameHeader);
    this.#frameHeader = undefined;
    const more = this.#socket.write(payload);
    this.#socket.uncork();
    this.#answerPing();
    if (this.#closeReason !== undefined) this.#takeClose(this.#closeReason);
    return more;
  }

  #close(code: number): void {
    if (!this.#open) return;
    const reason = Buffer.alloc(2);
    reason.writeUInt16BE(code);
    if (this.#frameBytesLeft === 0) this.#frame(opcode.close, reason);
    this.#open = false;
    if (code !== closeCode.normal) this.#request.onAbort?.();
    this.#socket.end();
  }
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

/** `send` and `append` return false when the caller should wait for a drain. */
interface FrameWriter {
  send(kind: number, payload: Uint8Array, isFinal: boolean): boolean;
  /** Starts a frame that is a whole message. `append` sends its payload. */
  begin(payloadBytes: number): void;
  append(payload: Uint8Array): boolean;
  close(): void;
}

/**
 * Sends each line of the response as a message; drops status and headers. A line that is written in several chunks
 * becomes several frames unless `beginLine` has announced it, so nothing is held back.
 */
class SocketResponse implements HttpResponse {
  onDrain: (() => void) | undefined = undefined;
  headSent = false;
  ended = false;
  readonly bufferedBytes = 0;
  readonly #frames: FrameWriter;
  #state: 'betweenLines' | 'inFragments' | 'inOneFrame' = 'betweenLines';

  constructor(frames: FrameWriter) {
    this.#frames = frames;
  }

  head(_status: number, _headers: HttpHeaders): void {
    this.headSent = true;
  }

  write(chunk: Uint8Array | string): boolean {
    return this.#sendLines(chunk, false);
  }

  beginLine(bytes: number): void {
    this.#state = 'inOneFrame';
    // The line feed is not sent.
    this.#frames.begin(bytes - 1);
  }

  abort(): void {
    this.ended = true;
    this.#frames.close();
  }

  end(chunk?: Uint8Array | string): void {
    if (this.ended) return;
    this.#sendLines(chunk ?? '', true);
    this.ended = true;
    this.#frames.close();
  }

  /** @param isLast  whether the chunk ends the response, and so its last line */
  #sendLines(chunk: Uint8Array | string, isLast: boolean): boolean {
    let rest = asBuffer(typeof chunk === 'string' ? utf8Bytes(chunk) : chunk);
    let more = true;
    for (let end = rest.indexOf(lineFeed); end >= 0; end = rest.indexOf(lineFeed)) {
      more = this.#sendFragment(rest.subarray(0, end), true);
      rest = rest.subarray(end + 1);
    }
    return rest.length > 0 || (isLast && this.#state !== 'betweenLines') ? this.#sendFragment(rest, isLast) : more;
  }

  #sendFragment(payload: Uint8Array, isFinal: boolean): boolean {
    const state = this.#state;
    if (isFinal) this.#state = 'betweenLines';
    else if (state === 'betweenLines') this.#state = 'inFragments';
    if (state === 'inOneFrame') return this.#frames.append(payload);
    return this.#frames.send(state === 'inFragments' ? opcode.continuation : opcode.text, payload, isFinal);
  }
}

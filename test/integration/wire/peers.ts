/**
 * Test servers for the network layer: listeners with a handler per connection, and fake HTTP/2 servers based on
 * node:http2 or on raw frames.
 */
import { createServer as createHttp2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { Http2Flag, Http2FrameType } from '../../../src/wire/h2/frames.ts';
import { headerBlock, frame, type Frame, message, parseFrames, preface } from '../../conformance/wire/raw-http2.ts';
import { until } from '../../support/wait.mjs';

/** Yields to the event loop, so that data in flight between this process's sockets arrives. */
export async function flushSockets(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** A raw TCP client, whose side stays open until the test closes it. */
export interface RawClient {
  readonly socket: Socket;
  /** All received bytes, as Latin-1. */
  received: string;
  /** Whether the server has closed its side. */
  ended: boolean;
}
export function dial(port: number, text = '', localAddress = '127.0.0.1'): RawClient {
  const socket = connect({ port, host: '127.0.0.1', localAddress, allowHalfOpen: true });
  const client: RawClient = { socket, received: '', ended: false };
  socket.on('data', (d: Buffer) => (client.received += d.toString('latin1')));
  for (const event of ['end', 'close']) socket.on(event, () => (client.ended = true));
  socket.on('error', () => {});
  if (text !== '') socket.write(text);
  return client;
}
export const get = (target: string, ...headers: readonly string[]): string =>
  `GET ${target} HTTP/1.1\r\n${['Host: x', ...headers].join('\r\n')}\r\n\r\n`;

export type ConnectionHandler = (socket: Socket) => void;

/** A TCP or Unix socket listener for which the test supplies a handler per connection. */
export class ScriptedListener {
  /** When each connection was accepted, in ms since the port was opened. */
  readonly acceptedAtMs: number[] = [];
  readonly sockets: Socket[] = [];
  /** The number of closed connections. */
  closed = 0;
  readonly address: string;
  readonly port: number;
  readonly #server: Server;

  private constructor(server: Server, address: string) {
    this.#server = server;
    this.address = address;
    this.port = Number(address.split(':')[1]);
  }

  /** Handles the n-th connection with the n-th handler, and all further ones with the last. */
  static async open(greetings: readonly ConnectionHandler[], path?: string): Promise<ScriptedListener> {
    const server = createServer();
    await new Promise<void>((resolve) =>
      path === undefined ? server.listen(0, '127.0.0.1', resolve) : server.listen(path, resolve),
    );
    const listener = new ScriptedListener(server, path ?? `127.0.0.1:${(server.address() as AddressInfo).port}`);
    const began = performance.now();
    server.on('connection', (socket: Socket) => {
      socket.on('error', () => {});
      socket.on('close', () => listener.closed++);
      listener.acceptedAtMs.push(Math.round(performance.now() - began));
      listener.sockets.push(socket);
      greetings[Math.min(listener.sockets.length, greetings.length) - 1]?.(socket);
    });
    return listener;
  }

  async close(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

/** Accepts the connection, but never sends anything. */
export const neverRespond: ConnectionHandler = (socket) => void socket.resume();
/** Responds with HTTP/1.1, which makes an HTTP/2 client fail with `garbageError`. */
export const sendGarbage: ConnectionHandler = (socket) =>
  void socket.once('data', () => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'));
export const garbageError = 'protocol error: frame too large';

export interface RecordedRequest {
  readonly stream: ServerHttp2Stream;
  readonly headers: Readonly<Record<string, unknown>>;
  body: Buffer;
  /** Whether the whole body has arrived. */
  complete: boolean;
}

/** A node:http2 server that records requests. They stay open unless `answer` responds. */
export class Http2Peer {
  readonly requests: RecordedRequest[] = [];
  readonly sessions: ServerHttp2Session[] = [];
  readonly #server = createHttp2Server();
  readonly accept: ConnectionHandler = (socket) => void this.#server.emit('connection', socket);

  constructor(answer: (stream: ServerHttp2Stream, n: number) => void = () => {}) {
    this.#server.on('session', (session) => this.sessions.push(session));
    this.#server.on('stream', (stream, headers) => {
      const asked: RecordedRequest = {
        stream,
        headers: Object.fromEntries(Object.entries(headers)),
        body: Buffer.alloc(0),
        complete: false,
      };
      stream.on('error', () => {});
      stream.on('data', (d: Buffer) => (asked.body = Buffer.concat([asked.body, d])));
      stream.on('end', () => (asked.complete = true));
      const n = this.requests.push(asked);
      // Do not answer a stream that the client has already cancelled.
      if (!stream.closed && !stream.destroyed) answer(stream, n);
    });
  }
}

/** Sends a successful gRPC response with one message. */
export function reply(stream: ServerHttp2Stream, body: Uint8Array): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(message(body));
}

/** An HTTP/2 server that sends raw frames supplied by the test, on one connection at a time. */
export class FramePeer {
  #socket: Socket | undefined;
  #rest: Buffer = Buffer.alloc(0);
  #greeted = false;
  #frames: Frame[] = [];
  #asks = 0;
  #answers = 0;

  readonly accept: ConnectionHandler = (socket) => {
    this.#socket = socket;
    this.#rest = Buffer.alloc(0);
    this.#greeted = false;
    socket.on('data', (chunk: Buffer) => {
      if (socket === this.#socket) this.#read(chunk);
    });
    this.send(frame(Http2FrameType.settings, 0, 0));
  };

  send(...frames: readonly Buffer[]): void {
    this.#socket?.write(Buffer.concat(frames));
  }

  /** Returns the frames received since the last call, except SETTINGS and connection-level WINDOW_UPDATE. */
  take(): Frame[] {
    const ours = (f: Frame): boolean =>
      f.type !== Http2FrameType.settings && !(f.type === Http2FrameType.windowUpdate && f.id === 0);
    return this.#frames.splice(0).filter(ours);
  }

  /** Like `take`, but first pings the client to ensure that it has read all sent frames. */
  async flushAndTake(): Promise<Frame[]> {
    const asked = ++this.#asks;
    this.send(frame(Http2FrameType.ping, 0, 0, probe));
    await until(() => this.#answers >= asked);
    return this.take();
  }

  #read(chunk: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, chunk]);
    if (!this.#greeted) {
      if (this.#rest.length < preface.length) return;
      this.#rest = this.#rest.subarray(preface.length);
      this.#greeted = true;
    }
    const { frames, rest } = parseFrames(this.#rest);
    this.#rest = rest;
    for (const f of frames) {
      if (f.type === Http2FrameType.ping && f.flags === Http2Flag.ack) this.#answers++;
      else this.#frames.push(f);
    }
  }
}

const probe = Buffer.from('are here');

/** Builds the HEADERS frame that starts a gRPC response. */
export const responseHeaders = (id: number): Buffer =>
  frame(
    Http2FrameType.headers,
    Http2Flag.endHeaders,
    id,
    headerBlock([
      [':status', '200'],
      ['content-type', 'application/grpc'],
    ]),
  );
/** Builds the HEADERS frame that ends a gRPC response. */
export const trailers = (id: number, ...fields: readonly (readonly [string, string])[]): Buffer =>
  frame(Http2FrameType.headers, Http2Flag.endHeaders | Http2Flag.endStream, id, headerBlock(fields));
/** Splits a body into DATA frames of at most `most` bytes. */
export function dataFrames(id: number, bytes: Uint8Array, most = 16_384): Buffer {
  const frames: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += most)
    frames.push(frame(Http2FrameType.data, 0, id, bytes.subarray(at, at + most)));
  return Buffer.concat(frames);
}

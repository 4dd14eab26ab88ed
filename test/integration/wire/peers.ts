/** Listeners whose connections a test handles one by one, and scripted HTTP/2 servers (node:http2 or raw frames). */
import { createServer as createHttp2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { Http2Flag, Http2FrameType } from '../../../src/wire/h2/frames.ts';
import { headerBlock, frame, type Frame, message, parseFrames, preface } from '../../conformance/wire/raw-http2.ts';
import { until } from '../../support/wait.mjs';

/** What is on its way between sockets of this process has come. */
export async function flushSockets(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** A client that speaks by hand, and ends its side when it is told to. */
export interface RawClient {
  readonly socket: Socket;
  /** All that came, a character for a byte. */
  received: string;
  /** The server has ended its side. */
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

/** What becomes of a connection that was accepted. */
export type ConnectionHandler = (socket: Socket) => void;

/** A port, or a unix socket, where a test decides about each connection. */
export class ScriptedListener {
  /** When each connection came, in ms since the port was opened. */
  readonly acceptedAtMs: number[] = [];
  readonly sockets: Socket[] = [];
  /** Connections that are over. */
  closed = 0;
  readonly address: string;
  readonly port: number;
  readonly #server: Server;

  private constructor(server: Server, address: string) {
    this.#server = server;
    this.address = address;
    this.port = Number(address.split(':')[1]);
  }

  /** Greets connections one after the other as told, and all further ones like the last. */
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

/** Takes the connection and says nothing. */
export const neverRespond: ConnectionHandler = (socket) => void socket.resume();
/** Speaks, but no HTTP/2: a client gives the connection up with a reason that is always the same. */
export const sendGarbage: ConnectionHandler = (socket) =>
  void socket.once('data', () => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'));
export const garbageError = 'protocol error: frame too large';

/** A request that a server has seen. */
export interface RecordedRequest {
  readonly stream: ServerHttp2Stream;
  readonly headers: Readonly<Record<string, unknown>>;
  body: Buffer;
  /** All of the body is here. */
  complete: boolean;
}

/** Node's own HTTP/2 server. Without an answer requests stay open. */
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
      // One that was given up at once is not answered.
      if (!stream.closed && !stream.destroyed) answer(stream, n);
    });
  }
}

/** One message, and the status in trailers. */
export function reply(stream: ServerHttp2Stream, body: Uint8Array): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(message(body));
}

/** A server that says what a test says, of one connection at a time. */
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

  /** What has come since the last look; SETTINGS and what concerns the whole connection's window are left out. */
  take(): Frame[] {
    const ours = (f: Frame): boolean =>
      f.type !== Http2FrameType.settings && !(f.type === Http2FrameType.windowUpdate && f.id === 0);
    return this.#frames.splice(0).filter(ours);
  }

  /** The same, once the client has read all that was said. */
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

/** Headers that stand before messages. */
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
/** What ends an answer. */
export const trailers = (id: number, ...fields: readonly (readonly [string, string])[]): Buffer =>
  frame(Http2FrameType.headers, Http2Flag.endHeaders | Http2Flag.endStream, id, headerBlock(fields));
/** Bytes of a body, in frames of at most so many. */
export function dataFrames(id: number, bytes: Uint8Array, most = 16_384): Buffer {
  const frames: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += most)
    frames.push(frame(Http2FrameType.data, 0, id, bytes.subarray(at, at + most)));
  return Buffer.concat(frames);
}

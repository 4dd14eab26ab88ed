/** The HTTP/2 server: accepts sockets from the listener, and holds what its connections share. */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Timer } from '../../base/clock.ts';
import type { CallPeerInfo } from '../call.ts';
import { Http2ServerConnection, type Http2ConnectionHost } from '../h2/connection.ts';
import { OutputBufferPool } from '../h2/writer-pool.ts';
import type { HttpHandler } from '../http/http.ts';
import { keepaliveCheckIntervalMs } from './keepalive.ts';
import type { GrpcServer } from './server-call.ts';

export interface Http2Options {
  readonly grpc: GrpcServer;
  /** Handles requests that are not gRPC. */
  readonly http: HttpHandler;
  /** Runs with each check of the timeouts, so that a listener's other connections need no timer of their own. */
  readonly onSweep?: (nowMs: number) => void;
}

export class Http2Binding implements Http2ConnectionHost {
  readonly grpc: GrpcServer;
  readonly http: HttpHandler;
  readonly writers = new OutputBufferPool();
  readonly #connections = new Set<Http2ServerConnection>();
  readonly #sweep: Timer;
  #toFlush: Http2ServerConnection[] = [];
  #draining = false;

  constructor(options: Http2Options) {
    this.grpc = options.grpc;
    this.http = options.http;
    const { clock, limits } = options.grpc;
    this.#sweep = clock.every(keepaliveCheckIntervalMs(limits), () => {
      const now = clock.mono();
      for (const connection of this.#connections) connection.sweep(now);
      options.onSweep?.(now);
    });
  }

  /** Open connections. */
  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Serves an accepted socket.
   * @param head  the bytes already read from the socket, which include the client's HTTP/2 preface; undefined with TLS
   */
  accept(socket: Duplex, head: Uint8Array | undefined, peer: CallPeerInfo, secure: boolean): void {
    const connection = new Http2ServerConnection(this, socket as Socket, peer, secure);
    this.#connections.add(connection);
    connection.start(head);
    if (this.#draining) connection.drain();
  }

  /**
   * Asks every client to use another server (GOAWAY). Open calls continue, and each connection
   * closes after its last one.
   */
  drain(): void {
    this.#draining = true;
    for (const connection of this.#connections) connection.drain();
  }

  /**
   * Whether a call that is not long-lived is still open, a response is not fully sent, or a client has not received the
   * final GOAWAY.
   */
  get busy(): boolean {
    for (const connection of this.#connections) if (connection.busy) return true;
    return false;
  }

  /** Closes all remaining connections at once. */
  close(): void {
    this.#sweep.cancel();
    for (const connection of this.#connections) connection.destroy();
  }

  // ---- called by the connections

  readonly #flushAll = (): void => {
    const list = this.#toFlush;
    this.#toFlush = [];
    for (const connection of list) connection.flush();
  };

  flushSoon(connection: Http2ServerConnection): void {
    if (this.#toFlush.length === 0) process.nextTick(this.#flushAll);
    this.#toFlush.push(connection);
  }

  closed(connection: Http2ServerConnection): void {
    this.#connections.delete(connection);
  }
}

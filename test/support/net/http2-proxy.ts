/**
 * A reverse proxy for HTTP/2 that treats streams like nginx, HAProxy and Envoy. It forwards
 * headers, bodies and trailers, but not the original DATA frames: it holds bytes for a moment,
 * joins them, and sends them in pieces of other sizes, in both directions.
 */
import {
  connect,
  constants,
  createServer,
  type ClientHttp2Session,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { AddressInfo } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { SeededRandom } from '../seeded-random.ts';

/** The longest time for which the proxy buffers data before forwarding it. */
const heldMsMax = 4;

export class Http2Proxy {
  readonly #server: Http2Server;
  readonly #sessions = new Set<ServerHttp2Session>();
  readonly #upstream: string;
  readonly #random: SeededRandom;
  #session: ClientHttp2Session | undefined;
  /** Number of forwarded streams. */
  streams = 0;

  private constructor(upstream: string, seed: number) {
    this.#upstream = upstream;
    this.#random = new SeededRandom(seed);
    this.#server = createServer();
    this.#server.on('session', (session) => {
      this.#sessions.add(session);
      session.on('error', () => {});
      session.on('close', () => this.#sessions.delete(session));
    });
    this.#server.on('stream', (stream, headers) => this.#serve(stream, headers));
  }

  /** @param upstream  `host:port` of the member */
  static async start(upstream: string, seed = 1): Promise<Http2Proxy> {
    const proxy = new Http2Proxy(upstream, seed);
    await new Promise<void>((resolve) => proxy.#server.listen(0, '127.0.0.1', resolve));
    return proxy;
  }

  get endpoint(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /**
   * Ends every open stream like HAProxy's `timeout server`: an empty DATA frame with END_STREAM, no
   * trailers, then a reset.
   */
  endIdle(): void {
    for (const end of this.#ends) end();
  }
  readonly #ends = new Set<() => void>();

  close(): void {
    for (const session of this.#sessions) session.destroy();
    this.#session?.destroy();
    this.#server.close();
  }

  #up(): ClientHttp2Session {
    if (this.#session === undefined || this.#session.closed || this.#session.destroyed) {
      this.#session = connect(`http://${this.#upstream}`);
      this.#session.setMaxListeners(0);
      this.#session.on('error', () => {});
    }
    return this.#session;
  }

  #serve(down: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    this.streams++;
    const up = this.#up().request(headers, { endStream: false });
    let trailers: IncomingHttpHeaders = {};
    let cut = false;
    const end = (): void => {
      cut = true;
      down.end();
      setImmediate(() => down.close(constants.NGHTTP2_CANCEL));
      up.close(constants.NGHTTP2_CANCEL);
    };
    this.#ends.add(end);
    down.on('close', () => this.#ends.delete(end));
    down.on('error', () => {});
    up.on('error', () => {});
    down.on('aborted', () => up.close(constants.NGHTTP2_CANCEL));
    up.on('close', () => {
      if (up.rstCode !== constants.NGHTTP2_NO_ERROR && !cut) down.close(up.rstCode);
    });
    this.#pass(down, up);
    up.on('response', (response, flags) => {
      if ((flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0) {
        down.respond(response, { endStream: true });
        return;
      }
      down.respond(response, { waitForTrailers: true });
      down.on('wantTrailers', () => {
        if (cut) down.close(constants.NGHTTP2_NO_ERROR);
        else down.sendTrailers(trailers);
      });
      this.#pass(up, down);
    });
    up.on('trailers', (t) => (trailers = t));
  }

  #pass(from: Readable, to: Writable): void {
    let held: Buffer[] = [];
    let timer: NodeJS.Timeout | undefined;
    const flush = (): void => {
      timer = undefined;
      const bytes = Buffer.concat(held);
      held = [];
      for (let at = 0; at < bytes.length;) {
        const n = this.#random.float() < 0.5 ? bytes.length : 1 + (this.#random.u32() % 5_000);
        to.write(bytes.subarray(at, at + n));
        at += n;
      }
      if (to.writableNeedDrain) {
        from.pause();
        to.once('drain', () => from.resume());
      }
    };
    from.on('data', (chunk: Buffer) => {
      held.push(chunk);
      timer ??= setTimeout(flush, this.#random.u32() % heldMsMax);
    });
    from.on('end', () => {
      clearTimeout(timer);
      if (to.destroyed || to.writableEnded) return;
      flush();
      to.end();
    });
  }
}

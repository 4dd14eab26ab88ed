/** An HTTP client for one peer. It uses one of the peer's URLs until that fails. */
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { Agent as TlsAgent, request as secureRequest } from 'node:https';
import { connect, type LookupFunction, type NetConnectOpts } from 'node:net';
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { progressBytes } from '../../wire/server/limits.ts';
import { buildClientTlsAlert, parseKeyLogSecret } from '../../wire/server/tls-alert.ts';
import { formatTlsHandshakeError } from '../../wire/server/tls-error-messages.ts';
import { describeUrlProblem, parseMemberUrl } from '../../base/text/member-url.ts';
import { tlsServerName } from '../../base/host-port.ts';
import { checkMemberIdentity } from '../../host/platform/certificate-rules.ts';
import { describeAllAttempts } from '../../host/platform/localhost.ts';
import { preventChainLoop } from '../../host/platform/peer-certificate.ts';

/** Close idle connections before the other side does: etcd's peer port closes them after 5 s. */
const idleMs = 4000;
/**
 * Timeout of a TLS handshake, ms, as in etcd. It starts once the TCP connection is established: a busy machine accepts
 * a connection immediately, but takes much longer for a handshake. If the connect timeout covered both, members would
 * abort every handshake just before it finished, and never elect a leader.
 */
const defaultHandshakeMs = 10_000;
/**
 * Maximum number of concurrent forwarded client requests; further ones wait. Each takes a connection, so a hanging peer
 * would otherwise exhaust this member's file descriptors.
 */
export const concurrentForwardsMax = 128;
/**
 * Forwarded requests open no further connection while this many TLS handshakes are unfinished. Node accepts one
 * connection per event-loop turn, so at a busy leader, the last of a burst would wait until its request times out.
 */
export const concurrentHandshakesMax = 16;

/** TLS options for outgoing peer connections. They are read for each connection, since certificates may change. */
export interface PeerDialTls {
  dialOptions(): ConnectionOptions;
  /**
   * Called after the handshake; returns the reason if the connection must be rejected. Also checks the chain and host
   * name, since Node's own verification is disabled.
   */
  verifyServer(socket: TLSSocket, host: string): string | undefined;
}

export interface PeerClientOptions {
  readonly urls: readonly string[];
  /** Connect timeout, without the TLS handshake, ms. */
  readonly dialMs: number;
  /** Timeout of the TLS handshake, ms; default: 10 s. */
  readonly handshakeMs?: number | undefined;
  readonly lookup: LookupFunction;
  readonly tls?: PeerDialTls | undefined;
  /** The local address for connections; by default, the system chooses one. */
  readonly localAddress?: string | undefined;
}

export interface PeerRequestOptions {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string | undefined;
  /** Timeout for the response, ms, which starts again after each `progressBytes` of it; undefined: none. */
  readonly timeoutMs?: number | undefined;
  /** Maximum response size, in bytes. */
  readonly bytesMax: number;
  /** Whether this is a client's request forwarded to the peer. `concurrentForwardsMax` limits these requests. */
  readonly isForwarded?: boolean;
}

/** A request got no complete response within its `timeoutMs`. */
export class PeerTimeoutError extends Error {}

export interface PeerHttpResponse {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: Buffer;
}

interface ForwardedRequest {
  /** Starts the request. If it is waiting for a handshake, starts it again, on an idle connection. */
  send(): void;
  fail(error: Error): void;
}

type DialCallback = (error: Error | null, socket?: TLSSocket) => void;

/**
 * A timeout that lets the event loop handle pending I/O before it fires. When a busy machine resumes this process after
 * a pause, Node runs timers before it reads any socket. With plain timers, all connection attempts would then time out,
 * even those that have succeeded.
 */
class DeferredTimeout {
  readonly #timer: NodeJS.Timeout;
  #turn: NodeJS.Immediate | undefined;

  constructor(ms: number, onLate: () => void) {
    this.#timer = setTimeout(() => (this.#turn = setImmediate(onLate)), ms).unref();
  }

  restart(): void {
    clearImmediate(this.#turn);
    this.#timer.refresh();
  }

  cancel(): void {
    clearTimeout(this.#timer);
    clearImmediate(this.#turn);
  }
}

interface DialTimeouts {
  readonly dialMs: number;
  readonly handshakeMs: number;
}

/**
 * Connects, and returns the socket only after the server was verified, so that nothing is sent to
 * an untrusted one.
 */
function dial(
  how: ConnectionOptions,
  tls: PeerDialTls,
  { dialMs, handshakeMs }: DialTimeouts,
  done: DialCallback,
): TLSSocket {
  // This may throw, so it comes before the socket, whose errors would otherwise have no listener.
  const certificates = tls.dialOptions();
  const raw = connect(how as NetConnectOpts);
  const socket = preventChainLoop(connectTls({ ...how, ...certificates, rejectUnauthorized: false, socket: raw }));
  let over = false;
  const finish: DialCallback = (error, dialled) => {
    if (over) return;
    over = true;
    timer.cancel();
    done(error, dialled);
  };
  const limit = (ms: number, what: string): DeferredTimeout =>
    new DeferredTimeout(ms, () => socket.destroy(new Error(`dial ${how.host ?? how.path ?? ''}: ${what}`)));
  let timer = limit(dialMs, 'i/o timeout');
  raw.once('connect', () => {
    timer.cancel();
    if (!over) timer = limit(handshakeMs, 'TLS handshake timeout');
  });
  let secret: Buffer | undefined;
  socket.on('keylog', (line: Buffer) => {
    secret ??= parseKeyLogSecret(line, 'CLIENT');
  });
  raw.on('error', (error) => socket.destroy(error));
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code?.startsWith('ERR_SSL_') === true) error.message = formatTlsHandshakeError(error);
    finish(error);
  });
  socket.on('close', () => finish(new Error('EOF')));
  socket.once('secureConnect', () => {
    const refused = tls.verifyServer(socket, how.servername || how.host || 'localhost');
    if (refused === undefined) {
      socket.setNoDelay(true);
      finish(null, socket);
      return;
    }
    // Send a TLS alert with the reason, after the peer has finished its handshake. Bun reports the secret only by then.
    setImmediate(() => {
      const alert = secret === undefined ? undefined : buildClientTlsAlert(socket, secret);
      if (alert !== undefined) raw.write(alert);
      socket.destroy();
    });
    finish(new Error(refused));
  });
  return socket;
}

/**
 * If a host name has several addresses, the connect timeout for each except the last, ms. Node's default of 250 ms is
 * too short for a distant member.
 */
const familyMs = 1000;

export class PeerClient {
  readonly #options: PeerClientOptions;
  #urls: readonly string[];
  #urlIndex = 0;
  #isClosed = false;
  readonly #plain: Agent;
  readonly #secure: TlsAgent;
  readonly #dialling = new Set<TLSSocket>();
  readonly #forwarded = {
    sent: new Set<ForwardedRequest>(),
    waiting: new Set<ForwardedRequest>(),
    /** The requests in `sent` that have waited long for a TLS handshake. The peer has received nothing of them. */
    stalled: new Set<ForwardedRequest>(),
  };

  constructor(options: PeerClientOptions) {
    this.#options = options;
    this.#urls = options.urls;
    this.#plain = new Agent({ keepAlive: true, timeout: idleMs });
    this.#secure = new TlsAgent({ keepAlive: true, timeout: idleMs, checkServerIdentity: checkMemberIdentity });
    const { tls, dialMs, handshakeMs = defaultHandshakeMs } = options;
    // Override `createConnection`, since the agent's default would resume TLS sessions without verifying the peer
    // again.
    if (tls !== undefined) {
      this.#secure.createConnection = (how, done) => {
        const socket = dial(how as ConnectionOptions, tls, { dialMs, handshakeMs }, (error, dialled) => {
          this.#dialling.delete(socket);
          done?.(error, dialled as TLSSocket);
          // By then, the request has got its socket.
          process.nextTick(() => this.#sendForwarded());
        });
        this.#dialling.add(socket);
        return undefined;
      };
    }
  }

  get urls(): readonly string[] {
    return this.#urls;
  }

  setUrls(urls: readonly string[]): void {
    this.#urls = urls;
    this.#urlIndex = 0;
  }

  /** The current URL. */
  get url(): string {
    return this.#urls[this.#urlIndex] ?? '';
  }

  /** Reports that a URL failed. Switches to the next one, unless that has already happened. */
  failed(url: string): void {
    if (url === this.url && this.#urls.length > 1) this.#urlIndex = (this.#urlIndex + 1) % this.#urls.length;
  }

  /**
   * Starts a request. The caller handles `error` and `response`, and ends the request. Connecting
   * has its own timeout.
   * @throws Error if the URL cannot be dialled, or a header is invalid
   */
  open(
    url: string,
    options: { readonly method: string; readonly path: string; readonly headers: Readonly<Record<string, string>> },
  ): ClientRequest {
    const { method, path, headers } = options;
    const { dialMs, lookup, localAddress } = this.#options;
    const address = parseMemberUrl(url);
    if (address.kind === 'undialable') throw new Error(describeUrlProblem({ url, reason: address.reason }));
    const [make, agent] = address.isSecure ? [secureRequest, this.#secure] : [request, this.#plain];
    const base = { method, path, headers, agent, lookup, autoSelectFamilyAttemptTimeout: familyMs };
    const req = make(
      address.kind === 'unix'
        ? { ...base, socketPath: address.path }
        : { ...base, host: address.host, port: address.port, servername: tlsServerName(address.host), localAddress },
    );
    req.on('error', describeAllAttempts).once('socket', (socket) => {
      socket.setNoDelay(true);
      if (!socket.connecting) return;
      preventChainLoop(socket);
      const timer = new DeferredTimeout(dialMs, () => req.destroy(new Error(`dial ${url}: i/o timeout`)));
      const done = (): void => timer.cancel();
      socket.once('connect', done);
      socket.once('close', done);
    });
    return req;
  }

  /**
   * Sends a request and reads the entire response; calls `done` once, and never before it has returned. If an idle
   * connection turns out to be closed, a GET is retried. A POST is not: the peer may already have received it, and a
   * forwarded write could be applied twice.
   */
  request(
    options: PeerRequestOptions,
    done: (error: Error | undefined, answer: PeerHttpResponse | undefined) => void,
  ): { cancel(): void } {
    const url = this.url;
    let over = false;
    let hasReturned = false;
    let req: ClientRequest | undefined;
    let stallTimer: DeferredTimeout | undefined;
    const endHandshakeWait = (): void => {
      stallTimer?.cancel();
      this.#forwarded.stalled.delete(forwarded);
    };
    const forwarded: ForwardedRequest = {
      send: () => {
        const dials = this.#dialling.size;
        const isRestart = req !== undefined;
        req?.destroy();
        attempt();
        if (over || isRestart || this.#dialling.size <= dials) return;
        // A restart wastes the handshake, so without this delay, no connection to a distant peer would be added.
        stallTimer = new DeferredTimeout(this.#options.dialMs / 2, () => {
          this.#forwarded.stalled.add(forwarded);
          this.#sendForwarded();
        });
        req?.once('socket', endHandshakeWait);
      },
      fail: (error) => finish(error, undefined),
    };
    const end = (): void => {
      over = true;
      timer?.cancel();
      this.#forwarded.waiting.delete(forwarded);
      endHandshakeWait();
      // The agent frees the connection only after this callback.
      if (this.#forwarded.sent.delete(forwarded)) process.nextTick(() => this.#sendForwarded());
    };
    const finish = (error: Error | undefined, answer: PeerHttpResponse | undefined): void => {
      if (over) return;
      // Not `nextTick`: a caller that retries at once would keep the event loop from polling.
      if (!hasReturned) return void setImmediate(finish, error, answer);
      if (error !== undefined) this.failed(url);
      end();
      done(error, answer);
    };
    const timer =
      options.timeoutMs === undefined
        ? undefined
        : new DeferredTimeout(options.timeoutMs, () => {
            finish(new PeerTimeoutError(`${options.method} ${url}${options.path}: timed out`), undefined);
            req?.destroy();
          });
    const attempt = (): void => {
      const body = options.body;
      const headers: Record<string, string> = { ...options.headers };
      if (body !== undefined) headers['Content-Length'] = String(Buffer.byteLength(body as string));
      try {
        req = this.open(url, { method: options.method, path: options.path, headers });
      } catch (error) {
        finish(error as Error, undefined);
        return;
      }
      const current = req;
      let answered = false;
      current.on('error', (error: NodeJS.ErrnoException) => {
        if (current !== req) return;
        const idle = current.reusedSocket && error.code === 'ECONNRESET';
        if (!over && !answered && idle && options.method === 'GET') attempt();
        else finish(error, undefined);
      });
      current.on('response', (response) => {
        answered = true;
        const parts: Buffer[] = [];
        let total = 0;
        response.on('data', (chunk: Buffer) => {
          if (!over && (total % progressBytes) + chunk.length >= progressBytes) timer?.restart();
          total += chunk.length;
          if (total > options.bytesMax) {
            finish(new Error(`${options.method} ${url}${options.path}: the response is too large`), undefined);
            current.destroy();
          } else parts.push(chunk);
        });
        response.on('error', (error) => finish(error, undefined));
        response.on('aborted', () => finish(new Error('unexpected EOF'), undefined));
        response.on('end', () =>
          finish(undefined, {
            status: response.statusCode ?? 0,
            headers: response.headers,
            body: Buffer.concat(parts),
          }),
        );
      });
      current.end(body);
    };
    if (options.isForwarded === true) {
      this.#forwarded.waiting.add(forwarded);
      this.#sendForwarded();
    } else attempt();
    hasReturned = true;
    return {
      cancel: () => {
        end();
        req?.destroy();
      },
    };
  }

  /** Sends the forwarded requests that have waited longest, as far as the limits allow. */
  #sendForwarded(): void {
    const { sent, waiting, stalled } = this.#forwarded;
    // Otherwise later requests would keep the peer busy on the open connections, while these time out.
    for (const next of stalled) {
      if (this.#isClosed || !this.#hasIdleTlsConnection()) break;
      stalled.delete(next);
      next.send();
    }
    for (const next of waiting) {
      if (this.#isClosed) {
        next.fail(new Error('the connections to the peer were closed'));
        continue;
      }
      if (sent.size >= concurrentForwardsMax) return;
      if (this.#dialling.size >= concurrentHandshakesMax && !this.#hasIdleTlsConnection()) return;
      waiting.delete(next);
      sent.add(next);
      next.send();
    }
  }

  #hasIdleTlsConnection(): boolean {
    return Object.values(this.#secure.freeSockets).some((sockets) => sockets?.some((socket) => !socket.destroyed));
  }

  close(): void {
    this.#isClosed = true;
    this.#sendForwarded();
    this.#plain.destroy();
    this.#secure.destroy();
    for (const socket of this.#dialling) socket.destroy();
  }
}

/**
 * A client port. It serves gRPC over HTTP/2, other HTTP/2 requests, and HTTP/1.1, with or without
 * TLS, on TCP and unix sockets. The protocol is recognised by the first bytes of a connection, or
 * by ALPN with TLS.
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import {
  createSecureContext,
  createServer as createTlsServer,
  type PeerCertificate,
  type SecureContextOptions,
  type Server as TlsServer,
  type TlsOptions,
  type TLSSocket,
} from 'node:tls';
import { stripCurrentTime } from '../../base/certificate-chain.ts';
import { type Log, silentLog } from '../../base/log.ts';
import { RepeatLimiter } from './repeat-limiter.ts';
import type { CallPeerInfo } from '../call.ts';
import { Http1Binding } from '../http/http1.ts';
import type { HttpHandler, UpgradeHandler } from '../http/http.ts';
import { plainTextContentType, sendHttpResponse } from '../http/http-responses.ts';
import { Http2Binding } from './http2.ts';
import { BoundPort, type ListenAddress, type SharedConnectionCount } from './port.ts';
import type { GrpcServer } from './server-call.ts';
import { parseKeyLogSecret, buildServerTlsAlert } from './tls-alert.ts';
import { formatTlsHandshakeError } from './tls-error-messages.ts';
import { sleep } from '../../base/sleep.ts';
import { bracketHost } from '../../base/host-port.ts';
import { adviseOnConnectionLimit } from './limits.ts';

/** TLS settings of a listener. */
export interface ListenerTls {
  /** Options for `tls.createServer`; ALPN is added here. */
  readonly options: TlsOptions;
  /**
   * Called before each handshake. Returns new certificates when the files have changed, otherwise
   * undefined. If it throws, the connection is closed.
   */
  readonly refresh?: (() => SecureContextOptions | undefined) | undefined;
  /**
   * Checks a client after the handshake (revocation, allowed names). Returning a string rejects the connection, and
   * logs the string. Nothing is read from the client before this check.
   */
  readonly verify?: ((socket: TLSSocket) => string | undefined | Promise<string | undefined>) | undefined;
}

export interface ClientListenerOptions {
  readonly grpc: GrpcServer;
  /** If this returns a positive time, a new connection is served only after it, ms. */
  readonly acceptDelayMs?: () => number;
  readonly http: HttpHandler;
  readonly upgrade?: UpgradeHandler | undefined;
  readonly tls?: ListenerTls | undefined;
  /** With `tls`: also serves connections without TLS, which are recognised by their first byte. */
  readonly plainToo?: boolean | undefined;
  /** The kind of clients, for the log; default: `client`. */
  readonly endpoint?: 'client' | 'peer' | undefined;
  readonly log?: Log | undefined;
  /** Serves only HTTP/1.1 (for metrics URLs, and for `--listen-client-http-urls`). */
  readonly http1Only?: boolean | undefined;
  /**
   * Serves only gRPC, and answers other requests with 404 (for `--listen-client-urls` when HTTP has
   * its own ports).
   */
  readonly grpcOnly?: boolean | undefined;
  /**
   * A connection count shared with other listeners. `connectionsMax` then applies to all of them together, since they
   * share the process's file descriptors.
   */
  readonly shared?: SharedConnectionCount | undefined;
  /** Connections reserved for this port, which it accepts even if other ports have used up the shared limit. */
  readonly ownConnections?: number | undefined;
  /** See `Http1Options.idleMs`. */
  readonly idleMs?: number | undefined;
  /** The largest fraction of the shared limit that this port may use; default: 1. */
  readonly shareMax?: number | undefined;
}

/**
 * The default number of connections reserved per port: enough for health probes and metrics when clients have used up
 * the shared limit.
 */
const ownConnectionsDefault = 8;

/** The shortest time between two log lines about refused connections, ms. */
const refusalLogIntervalMs = 60_000;

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1');

export class ClientListener {
  readonly #options: ClientListenerOptions;
  readonly #log: Log;
  #port: BoundPort | undefined;
  readonly #tls: TlsServer | undefined;
  readonly #http1: Http1Binding;
  readonly #http2: Http2Binding;
  readonly #sockets = new Set<Socket>();
  readonly #handshakes = new Map<Socket, string>();
  readonly #handshakesByAddress = new Map<string, number>();
  readonly #shared: SharedConnectionCount;
  readonly #rejections = new RepeatLimiter();
  #draining = false;

  constructor(options: ClientListenerOptions) {
    this.#options = options;
    this.#shared = options.shared ?? { open: 0 };
    (this.#shared.listeners ??= new Set()).add(this.#sockets);
    this.#log = options.log ?? silentLog;
    const { grpc } = options;
    const http = withErrorGuard(options.grpcOnly === true ? notFound : options.http, grpc);
    this.#http2 = new Http2Binding({ grpc, http, onSweep: (nowMs) => this.#http1.sweep(nowMs) });
    this.#http1 = new Http1Binding({
      limits: grpc.limits,
      clock: grpc.clock,
      handler: http,
      upgrade: options.grpcOnly === true ? undefined : options.upgrade,
      peerOf: socketPeerInfo,
      secureOf: isSecure,
      idleMs: options.idleMs,
    });
    this.#tls = options.tls === undefined ? undefined : this.#tlsServer(options.tls);
  }

  /** Opens a port and serves it. Rejects with the system's error (EADDRINUSE…). */
  async listen(address: ListenAddress): Promise<void> {
    this.serve(await BoundPort.bind(address, (error) => this.#log.warn('listener error', { error: error.message })));
  }

  /** Serves a port that is already bound; `close` closes it, too. */
  serve(port: BoundPort): void {
    this.#port = port;
    port.serve((socket) => this.accept(socket));
  }

  /** `host:port`, or the socket's path. */
  get address(): string {
    return this.#port?.address ?? '';
  }

  get port(): number {
    return this.#port?.number ?? 0;
  }

  /** Open connections, all kinds. */
  get connections(): number {
    return this.#sockets.size;
  }

  /**
   * The first step of a graceful shutdown: stops accepting connections, sends clients to other members (GOAWAY), and
   * resolves when all accepted calls have finished, or after `graceMs`. Does not wait for long-lived calls, such as
   * watches.
   */
  async finishCalls(graceMs: number): Promise<void> {
    this.#drain();
    await this.#waitUntil(graceMs, () => !this.#http1.busy && !this.#http2.busy);
  }

  /**
   * Accepts no more connections, asks clients to disconnect, and waits up to `graceMs`. Then closes
   * the remaining connections; resolves when all are closed.
   */
  async close(graceMs: number): Promise<void> {
    this.#drain();
    for (const socket of this.#handshakes.keys()) socket.destroy();
    await this.#waitUntil(graceMs, () => this.#sockets.size === 0);
    this.#http1.close();
    this.#http2.close();
    this.dropConnections();
    // Sockets emit `close` in a later event loop turn.
    while (this.#sockets.size > 0) await new Promise((resolve) => setImmediate(resolve));
    this.#tls?.close();
  }

  dropConnections(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #drain(): void {
    if (this.#draining) return;
    this.#draining = true;
    this.#port?.close();
    this.#http1.drain();
    this.#http2.drain();
  }

  async #waitUntil(graceMs: number, what: () => boolean): Promise<void> {
    const { clock } = this.#options.grpc;
    const end = clock.mono() + graceMs;
    while (!what() && clock.mono() < end) await sleep(clock, drainPollMs);
  }

  /**
   * Serves a connection that was accepted by a `BoundPort`, which may have been bound before this listener existed. The
   * socket must have been accepted with `noDelay` and `pauseOnConnect`.
   */
  accept(socket: Socket): void {
    const { limits, clock } = this.#options.grpc;
    if (this.#draining || this.#isFull(limits.connectionsMax)) {
      if (!this.#draining) this.#logRefusal(limits.connectionsMax, clock.mono());
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    remoteAddresses.set(socket, formatSocketAddress(socket.remoteAddress, socket.remotePort) ?? '');
    socket.on('error', () => socket.destroy());
    // Detects clients that vanished, and keeps idle connections open in routers and firewalls.
    socket.setKeepAlive(true, tcpKeepAliveMs);
    const address = socket.remoteAddress ?? '';
    const ofAddress = this.#handshakesByAddress.get(address) ?? 0;
    if (this.#handshakes.size >= limits.handshakesMax || ofAddress >= limits.handshakesPerAddressMax) {
      this.#sockets.delete(socket);
      socket.destroy();
      return;
    }
    this.#handshakes.set(socket, address);
    this.#handshakesByAddress.set(address, ofAddress + 1);
    const timer = clock.after(limits.handshakeMs, () => socket.destroy());
    const settled = (): void => {
      timer.cancel();
      this.forgetHandshake(socket);
    };
    this.#shared.open++;
    socket.on('close', () => {
      settled();
      this.#sockets.delete(socket);
      this.#shared.open--;
    });
    const delayMs = this.#options.acceptDelayMs?.() ?? 0;
    if (delayMs > 0) clock.after(delayMs, () => socket.destroyed || this.#beginHandshake(socket, settled));
    else this.#beginHandshake(socket, settled);
  }

  #beginHandshake(socket: Socket, settled: () => void): void {
    if (this.#tls === undefined) this.#sniff(socket, settled);
    else if (this.#options.plainToo === true) this.#sniffTls(socket, settled, this.#tls);
    else this.#acceptTls(socket, settled, this.#tls);
  }

  #isFull(max: number): boolean {
    const { ownConnections = ownConnectionsDefault, shareMax = 1 } = this.#options;
    const here = this.#sockets.size;
    return here >= Math.min(ownConnections, max) && (this.#shared.open >= max || here >= max * shareMax);
  }

  #logRefusal(limit: number, nowMs: number): void {
    if (nowMs - (this.#shared.refusalLoggedMs ?? -Infinity) < refusalLogIntervalMs) return;
    this.#shared.refusalLoggedMs = nowMs;
    const counts = new Map<string, number>();
    // A listener that has only reached its own share is not affected by the others' clients.
    const listeners = this.#shared.open >= limit ? this.#shared.listeners : undefined;
    for (const sockets of listeners ?? [this.#sockets])
      for (const socket of sockets) {
        const host = remoteAddresses.get(socket)?.replace(/:\d+$/, '') ?? '';
        counts.set(host, (counts.get(host) ?? 0) + 1);
      }
    const [address, count] = [...counts].reduce((most, next) => (next[1] > most[1] ? next : most), ['', 0]);
    this.#log.warn('refusing connections, because the connection limit is reached', {
      event: 'connectionLimitReached',
      listener: this.address,
      limit: Math.floor(limit * (this.#options.shareMax ?? 1)),
      'busiest-address': address,
      'its-connections': count,
      hint: adviseOnConnectionLimit(limit),
    });
  }

  #acceptTls(socket: Socket, settled: () => void, server: TlsServer): void {
    try {
      const fresh = this.#options.tls?.refresh?.();
      if (fresh !== undefined) server.setSecureContext(fresh);
    } catch (error) {
      this.#log.warn('failed to load TLS files', { error: (error as Error).message });
      socket.destroy();
      return;
    }
    pendingTls.set(socket, settled);
    server.emit('connection', socket);
  }

  /**
   * Detects TLS from a connection's first byte, and dispatches the socket accordingly. A TLS client begins with a
   * handshake record, which an HTTP client never sends.
   */
  #sniffTls(socket: Socket, settled: () => void, server: TlsServer): void {
    socket.once('data', (chunk: Buffer) => {
      socket.pause();
      socket.unshift(chunk);
      if (chunk[0] === handshakeRecord) this.#acceptTls(socket, settled, server);
      else this.#sniff(socket, settled);
    });
    socket.resume();
  }

  /**
   * Finds the raw TCP socket underneath a TLS socket. Node has no public property for it, so this uses `_parent`, and
   * falls back to matching by address.
   */
  #underlyingSocket(socket: TLSSocket): Socket | undefined {
    const parent = (socket as unknown as { _parent?: Socket })._parent;
    if (parent !== undefined && pendingTls.has(parent)) return parent;
    for (const raw of this.#handshakes.keys()) {
      if (raw.remotePort === socket.remotePort && raw.remoteAddress === socket.remoteAddress) return raw;
    }
    return undefined;
  }

  forgetHandshake(socket: Socket): void {
    const address = this.#handshakes.get(socket);
    if (address === undefined) return;
    this.#handshakes.delete(socket);
    const rest = (this.#handshakesByAddress.get(address) ?? 1) - 1;
    if (rest === 0) this.#handshakesByAddress.delete(address);
    else this.#handshakesByAddress.set(address, rest);
  }

  #tlsServer(tls: ListenerTls): TlsServer {
    // Validate the certificates now, so that invalid ones fail at startup rather than with the first client.
    createSecureContext(tls.options);
    const server = createTlsServer({
      ...tls.options,
      ALPNProtocols: this.#options.http1Only === true ? ['http/1.1'] : ['h2', 'http/1.1'],
      handshakeTimeout: this.#options.grpc.limits.handshakeMs,
    });
    server.on('secureConnection', (socket) => this.#secured(socket, tls));
    if (tls.verify !== undefined) {
      server.on('keylog', (line: Buffer, socket: TLSSocket) => {
        const secret = parseKeyLogSecret(line, 'SERVER');
        if (secret !== undefined) alertSecrets.set(socket, secret);
      });
    }
    server.on('tlsClientError', (error: Error, socket: TLSSocket) => {
      this.#rejected(socket, formatTlsHandshakeError(error), {});
      socket.destroy();
    });
    return server;
  }

  #secured(socket: TLSSocket, tls: ListenerTls): void {
    socket.on('error', (error: NodeJS.ErrnoException) => {
      // With TLS 1.3, a client that rejects our certificate reports that only after the handshake has completed on our
      // side.
      if (error.code?.includes('_ALERT_') === true) this.#rejected(socket, formatTlsHandshakeError(error), {});
      socket.destroy();
    });
    const raw = this.#underlyingSocket(socket);
    const settled = raw === undefined ? undefined : pendingTls.get(raw);
    let refused: ReturnType<NonNullable<ListenerTls['verify']>>;
    try {
      refused = tls.verify?.(socket);
    } catch (error) {
      refused = (error as Error).message;
    }
    const decide = (reason: string | undefined): void => {
      if (socket.destroyed) return;
      if (reason !== undefined) {
        const verified = socket.authorized ? parseAltNames(socket.getPeerX509Certificate()?.subjectAltName) : {};
        this.#rejected(socket, reason, verified);
        this.#alert(socket, raw);
      } else {
        alertSecrets.delete(socket);
        if (tls.verify !== undefined) verifiedSockets.add(socket);
        this.#serve(socket, settled);
      }
    };
    if (refused instanceof Promise)
      refused.then(decide, (error: unknown) => decide(error instanceof Error ? error.message : String(error)));
    else decide(refused);
  }

  /**
   * Sends a TLS alert to a client whose certificate is rejected, gives it time to read the alert, and closes the
   * connection.
   */
  #alert(socket: TLSSocket, raw: Socket | undefined): void {
    const secret = alertSecrets.get(socket);
    const record = secret === undefined ? undefined : buildServerTlsAlert(socket, secret);
    alertSecrets.delete(socket);
    if (raw === undefined || record === undefined) {
      socket.destroy();
      return;
    }
    // Read and discard what the client has already sent: closing with unread data would reset the
    // connection, and lose the alert.
    socket.resume();
    const timer = this.#options.grpc.clock.after(alertMs, () => raw.destroy());
    raw.once('close', () => timer.cancel());
    // Send the alert after the session tickets.
    setImmediate(() => raw.end(record));
  }

  #rejected(socket: TLSSocket, error: string, names: Readonly<Record<string, readonly string[]>>): void {
    // Log EOF only at debug level: load balancers and Kubernetes probe a port by connecting every few seconds without
    // sending anything.
    const level = error === 'EOF' ? 'debug' : 'warn';
    const address = socketRemoteAddress(socket);
    const serverName = typeof socket.servername === 'string' ? socket.servername : '';
    const key = JSON.stringify([address.replace(/:\d+$/, ''), serverName, names, stripCurrentTime(error)]);
    const repeats = level === 'debug' ? {} : this.#rejections.admit(key, this.#options.grpc.clock.mono());
    if (repeats === undefined) return;
    this.#log[level](`rejected connection on ${this.#options.endpoint ?? 'client'} endpoint`, {
      'remote-addr': address,
      'server-name': serverName,
      ...names,
      error,
      ...repeats,
    });
  }

  #serve(socket: TLSSocket, settled: (() => void) | undefined): void {
    if (socket.alpnProtocol === 'h2') {
      settled?.();
      this.#http2.accept(socket, undefined, socketPeerInfo(socket), true);
    } else if (socket.alpnProtocol === 'http/1.1') {
      settled?.();
      this.#http1.accept(socket);
    } else this.#sniff(socket, settled ?? (() => {}));
  }

  /**
   * Reads until it is clear whether the connection begins with HTTP/2's preface. An HTTP/1 request with bare line feeds
   * is read up to the end of its headers.
   */
  #sniff(socket: Socket, settled: () => void): void {
    const { http1Only, grpc } = this.#options;
    let seen: Buffer | undefined;
    const onData = (chunk: Buffer): void => {
      seen = seen === undefined ? chunk : Buffer.concat([seen, chunk]);
      const n = Math.min(seen.length, preface.length);
      const http2 = http1Only !== true && seen.compare(preface, 0, n, 0, n) === 0;
      if (http2 && n < preface.length) return;
      const byHand = !http2 && hasBareLineFeeds(seen);
      if (byHand && !seen.includes('\n\n') && seen.length < grpc.limits.headerListBytesMax) return;
      socket.removeListener('data', onData);
      socket.pause();
      settled();
      if (http2) this.#http2.accept(socket, seen, socketPeerInfo(socket), isSecure(socket));
      else {
        socket.unshift(byHand ? normalizeLineEndings(seen) : seen);
        this.#http1.accept(socket);
        socket.resume();
      }
    };
    socket.on('data', onData);
    socket.resume();
  }
}

/**
 * Whether lines end with a line feed alone, as in `printf 'GET /health HTTP/1.0\\n\\n' | nc`. Go's
 * server accepts that, Node's does not.
 */
function hasBareLineFeeds(seen: Buffer): boolean {
  const end = seen.indexOf(lineFeed);
  // Also require something like an HTTP request line. Other protocols may contain a line feed too, and a client that
  // speaks TLS to this port should get an error immediately.
  return end > 0 && seen[end - 1] !== carriageReturn && /^[A-Z]+ [!-~]/.test(seen.latin1Slice(0, end));
}

/**
 * Converts the line endings before the body to CRLF. Headers with mixed line endings stay unchanged, and are rejected.
 */
function normalizeLineEndings(seen: Buffer): Buffer {
  const end = seen.indexOf('\n\n');
  const head = seen.latin1Slice(0, end + 2);
  if (end < 0 || head.includes('\r')) return seen;
  return Buffer.concat([Buffer.from(head.replaceAll('\n', '\r\n'), 'latin1'), seen.subarray(end + 2)]);
}

const lineFeed = 10;
const carriageReturn = 13;

/** Idle time before TCP keepalive probes start, ms, as in etcd. */
const tcpKeepAliveMs = 30_000;

/** Interval at which shutdown polls for completion, ms. */
const drainPollMs = 10;

/** Time for a refused client to read the reason, ms. */
const alertMs = 1_000;

/**
 * Each socket's TLS traffic secret, kept until the client's certificate has been checked. It is needed to encrypt an
 * alert if the certificate is rejected.
 */
const alertSecrets = new WeakMap<TLSSocket, Buffer>();

/**
 * The connections whose client certificate, if any, passed the listener's own verification. That result may differ from
 * OpenSSL's `authorized` flag.
 */
const verifiedSockets = new WeakSet<Duplex>();

/** Addresses of accepted sockets, since a closed socket no longer has one. */
const remoteAddresses = new WeakMap<Socket, string>();

function socketRemoteAddress(socket: TLSSocket): string {
  // Node has no public property for the socket below a TLS socket.
  const parent = (socket as unknown as { _parent?: Socket })._parent;
  return (
    formatSocketAddress(socket.remoteAddress, socket.remotePort) ??
    (parent === undefined ? '' : (remoteAddresses.get(parent) ?? ''))
  );
}

/** The first byte of a TLS connection: the type of a handshake record. */
const handshakeRecord = 22;

/** Sockets with an unfinished TLS handshake, and the function to call at its end. */
const pendingTls = new WeakMap<Socket, () => void>();

function isSecure(socket: Duplex): boolean {
  return (socket as Partial<TLSSocket>).encrypted === true;
}

const unixConnections = new WeakMap<Duplex, number>();
let unixConnectionsMade = 0;

/** A number that identifies the connection of a request. */
function connectionId(socket: Duplex): number {
  const number = unixConnections.get(socket) ?? ++unixConnectionsMade;
  unixConnections.set(socket, number);
  return number;
}

/** Describes the client of an accepted socket. `commonName` is set only if its certificate was verified. */
export function socketPeerInfo(duplex: Duplex): CallPeerInfo {
  const socket = duplex as Socket;
  const address = formatSocketAddress(socket.remoteAddress, socket.remotePort) ?? 'unix';
  const local = formatSocketAddress(socket.localAddress, socket.localPort) ?? '';
  let commonName: string | undefined;
  const tls = socket as TLSSocket;
  if (tls.encrypted && (tls.authorized || verifiedSockets.has(tls))) {
    const certificate: Partial<PeerCertificate> | null = tls.getPeerCertificate();
    const name: unknown = certificate?.subject?.CN;
    // If the certificate has several common names, use the last one, as Go does.
    const last: unknown = Array.isArray(name) ? name.at(-1) : name;
    // A certificate without a name still identifies a client: health checks and proxies use such
    // certificates.
    if (certificate?.raw !== undefined) commonName = typeof last === 'string' ? last : '';
  }
  const connection = address === 'unix' ? connectionId(socket) : undefined;
  return { address, commonName, viaGateway: false, local, connection };
}

/** Shows an IPv4 address in the usual form, even if it came over an IPv6 socket. */
function formatSocketAddress(address: string | undefined, port: number | undefined): string | undefined {
  if (address === undefined || port === undefined) return undefined;
  const host = address.replace(/^::ffff:(?=\d+\.)/, '');
  return `${bracketHost(host)}:${port}`;
}

/** Parses a certificate's alternative names for the log. */
function parseAltNames(text: string | undefined): Readonly<Record<string, readonly string[]>> {
  const of = (kind: string): string[] =>
    (text ?? '').split(', ').flatMap((n) => (n.startsWith(kind) ? [n.slice(kind.length)] : []));
  return { 'ip-addresses': of('IP Address:'), 'dns-names': of('DNS:') };
}

/** Wraps a handler so that an exception fails only its own request, and is reported. */
function withErrorGuard(handler: HttpHandler, grpc: GrpcServer): HttpHandler {
  return (request, response) => {
    try {
      handler(request, response);
    } catch (error) {
      sendHttpResponse(response, 500, plainTextContentType, 'internal error\n');
      grpc.handlerError(error);
    }
  };
}

const notFound: HttpHandler = (_request, response) =>
  sendHttpResponse(response, 404, plainTextContentType, '404 page not found\n');

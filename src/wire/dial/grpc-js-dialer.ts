/**
 * Makes grpc-js connect by this module's rules. It has no API for that, so this file uses its private parts, and
 * package.json pins its version.
 *
 * Its resolver is made to return the name itself, so it sees one address that never changes. Each time that it connects
 * to an address, a `ConnectRace` runs instead, whose attempts borrow grpc-js's TLS and HTTP/2 handshakes.
 */
import { CallCredentials, ChannelCredentials, type Client, type experimental } from '@grpc/grpc-js';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { preventChainLoop } from '../../host/platform/peer-certificate.ts';
import { tcpKeepaliveOptions } from '../client/channel-options.ts';
import { systemDialClock as clock } from './dial-clock.ts';
import { findHostAddresses } from './host-lookup.ts';
import { openProxyTunnel } from './proxy-tunnel.ts';
import { type Attempt, ConnectRace } from './race.ts';

type SecureConnector = experimental.SecureConnector;
type Address = { readonly host: string; readonly port: number } | { readonly path: string };

interface ConnectOptions {
  /** Set if the address is that of an HTTP proxy: the endpoint as a gRPC URI, and the proxy's credentials. */
  readonly 'grpc.http_connect_target'?: string;
  readonly 'grpc.http_connect_creds'?: string;
}

interface Connector {
  channelTarget: { readonly path: string };
  /** Resolves with the transport at the server's first SETTINGS. */
  connect(address: Address, secure: SecureConnector, options: ConnectOptions): Promise<unknown>;
  tcpConnect(): Promise<Socket>;
}

interface ChannelInternals {
  readonly subchannelPool: { getOrCreateSubchannel(...about: unknown[]): { readonly connector: Connector } };
  readonly resolvingLoadBalancer: {
    /** Only the resolver for DNS has `port` and `lookup`. */
    readonly innerResolver: experimental.Resolver & { port?: number; lookup?: (host: string) => Promise<Address[]> };
  };
}

const getInternals = (client: Client): ChannelInternals =>
  (client.getChannel() as unknown as { internalChannel: ChannelInternals }).internalChannel;

/**
 * The pause before a race for which no caller waits, ms. grpc-js follows a long attempt with the next one at once, so
 * that a program that has ended its work would never exit.
 */
const unwantedPauseMs = 50;
/** How long grpc-js may take to report why a socket has closed, ms. */
const closeErrorMs = 50;

/** Opens and tracks the sockets of one channel. */
export class GrpcJsDialer {
  readonly #connectTimeoutMs: number;
  readonly #races = new Set<ConnectRace>();
  readonly #sockets = new Set<Socket>();
  #waiters = 0;
  #isClosed = false;

  constructor(connectTimeoutMs: number) {
    this.#connectTimeoutMs = connectTimeoutMs;
  }

  /** Takes over the lookups and the attempts of a new client. */
  control(client: Client): Client {
    const { subchannelPool: pool, resolvingLoadBalancer } = getInternals(client);
    const resolver = resolvingLoadBalancer.innerResolver;
    // With this variable, grpc-js asks the name servers itself.
    if (resolver.lookup !== undefined && process.env['GRPC_NODE_USE_ALTERNATIVE_RESOLVER'] !== 'true')
      resolver.lookup = (host) => Promise.resolve([{ host, port: Number(resolver.port) }]);
    const getSubchannel = pool.getOrCreateSubchannel.bind(pool);
    pool.getOrCreateSubchannel = (...about) => {
      const subchannel = getSubchannel(...about);
      subchannel.connector.connect = (...request) => this.#race(subchannel.connector, request);
      return subchannel;
    };
    return client;
  }

  /** Credentials that call `getCurrent` for each new connection, so that it gets the current certificates. */
  createCredentials(isSecure: boolean, getCurrent: () => ChannelCredentials): ChannelCredentials {
    return new RenewedCredentials(isSecure, getCurrent, (socket) => this.#track(socket));
  }

  /** Records that a caller waits for the connection, until the returned function is called. */
  addWaiter(): () => void {
    const count = (change: number): void => {
      this.#waiters += change;
      for (const race of this.#races) race.setWanted(this.#waiters > 0);
    };
    count(1);
    return () => count(-1);
  }

  /** If grpc-js does its own lookups, has it repeat them. By itself, it does so only after an attempt has failed. */
  requestLookup(client: Client): void {
    getInternals(client).resolvingLoadBalancer.innerResolver.updateResolution();
  }

  /** The bytes received on the open connections. They tell a slow link from a hung member. */
  get bytesRead(): number {
    let bytes = 0;
    for (const socket of this.#sockets) bytes += socket.bytesRead;
    return bytes;
  }

  close(): void {
    this.#isClosed = true;
    for (const race of this.#races) race.abort(new Error('the channel is closed'));
    // Calls cancelled in this event loop turn send their cancellations in the next turn. Close the sockets only after
    // that.
    setImmediate(() =>
      setImmediate(() => {
        for (const socket of this.#sockets) socket.destroySoon();
      }),
    );
  }

  async #race(connector: Connector, [address, secure, options]: Parameters<Connector['connect']>): Promise<unknown> {
    if (this.#waiters === 0) await new Promise<void>((resolve) => clock.after(unwantedPauseMs, resolve));
    if (this.#isClosed) throw new Error('the channel is closed');
    const host = 'path' in address ? address.path : address.host;
    return new Promise((resolve, reject) => {
      const race: ConnectRace = new ConnectRace({
        clock,
        connectTimeoutMs: this.#connectTimeoutMs,
        endsUnwantedTcp: false,
        findAddresses: () =>
          'path' in address ? Promise.resolve([host]) : findHostAddresses(host).catch(throwNoSuchHost),
        open: async (found, attempt) => {
          const socket = attempt.own(connect('path' in address ? address : { ...address, host: found }));
          const transport = await shakeHands(connector, socket, attempt, [address, secure, options]);
          if (!attempt.succeed()) return;
          this.#races.delete(race);
          resolve(transport);
        },
        onFailure: (error) => {
          this.#races.delete(race);
          reject(new Error(error.message));
        },
      });
      this.#races.add(race);
      race.setWanted(this.#waiters > 0);
    });
  }

  #track(socket: Socket): void {
    if (socket.destroyed || this.#sockets.has(socket)) return;
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  }
}

function throwNoSuchHost(cause: unknown): never {
  throw new Error('no such host', { cause });
}

/** Runs grpc-js's handshakes on a socket that is still connecting, and resolves with its transport. */
async function shakeHands(
  shared: Connector,
  socket: Socket,
  attempt: Attempt,
  [address, secure, options]: Parameters<Connector['connect']>,
): Promise<unknown> {
  // grpc-js misses a socket that closes during the TLS handshake. Let its own error come first, if it has one.
  socket.once('close', () => clock.after(closeErrorMs, () => attempt.fail(new Error('connection closed'))));
  await new Promise((resolve) => socket.once('connect', resolve));
  socket.setKeepAlive(tcpKeepaliveOptions.keepAlive, tcpKeepaliveOptions.keepAliveInitialDelay);
  const behindProxy = options['grpc.http_connect_target']?.replace(/^\w+:(\/\/[^/]*\/)?/, '');
  if (behindProxy !== undefined) {
    const authority = /:\d+$/.test(behindProxy) ? behindProxy : `${behindProxy}:443`;
    await openProxyTunnel(socket, authority, options['grpc.http_connect_creds']);
  }
  // A connector has room for only one attempt, so each gets its own.
  const connector = Object.create(Object.getPrototypeOf(shared) as Connector) as Connector;
  Object.assign(connector, {
    // It makes a URL of the path, which cannot have an IPv6 zone.
    channelTarget: { ...shared.channelTarget, path: shared.channelTarget.path.replace(/%[^\]]*\]/, ']') },
    tcpConnect: () => Promise.resolve(socket),
  });
  try {
    return await connector.connect(address, secure, options);
  } catch (error) {
    // Some of its failures are texts that end with a time.
    throw typeof error === 'string' ? new Error(error.replace(/ \(\d{4}-[^)]*\)$/, '')) : error;
  }
}

/** Does the TLS handshake with the connector's options. The connector itself returns its socket only afterwards. */
function connectSecurely(socket: Socket, connector: SecureConnector): ReturnType<SecureConnector['connect']> {
  const { connectionOptions } = connector as unknown as { connectionOptions: ConnectionOptions };
  const rejectUnauthorized = connectionOptions.rejectUnauthorized ?? true;
  return new Promise((resolve, reject) => {
    const secured = preventChainLoop(connectTls({ socket, ...connectionOptions, rejectUnauthorized }));
    secured.on('error', reject).once('secureConnect', () => resolve({ socket: secured, secure: true }));
  });
}

class RenewedCredentials extends ChannelCredentials {
  readonly #isSecure: boolean;
  readonly #getCurrent: () => ChannelCredentials;
  readonly #onSocket: (socket: Socket) => void;

  constructor(isSecure: boolean, getCurrent: () => ChannelCredentials, onSocket: (socket: Socket) => void) {
    super();
    this.#isSecure = isSecure;
    this.#getCurrent = getCurrent;
    this.#onSocket = onSocket;
  }

  override _isSecure(): boolean {
    return this.#isSecure;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(...about: Parameters<ChannelCredentials['_createSecureConnector']>): SecureConnector {
    const callCredentials = about[2] ?? CallCredentials.createEmpty();
    return {
      connect: async (socket) => {
        this.#onSocket(socket);
        const connector = this.#getCurrent()._createSecureConnector(...about);
        const made = await (this.#isSecure ? connectSecurely(socket, connector) : connector.connect(socket));
        this.#onSocket(made.socket);
        return made;
      },
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => callCredentials,
      destroy: () => {},
    };
  }
}

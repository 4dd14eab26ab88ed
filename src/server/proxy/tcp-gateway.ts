/**
 * The TCP gateway: forwards client connections unchanged to the members, round-robin or by the priority and weight of
 * SRV records. A member that refuses a connection gets no more until it accepts one again, or no other member does.
 * A frozen member still accepts connections, and is recognized by a handshake that it does not answer
 * (`gateway-handshake.ts`).
 */
import { connect, createServer, type Server, type Socket, type TcpNetConnectOpts } from 'node:net';
import { bracketHost, toListenOptions } from '../../base/host-port.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import { formatDuration } from '../../base/duration.ts';
import { GatewayHandshake, handshakeTimeoutMs } from './gateway-handshake.ts';
import { describeDialErrors, hostLookupOptions } from '../../wire/dial/host-lookup.ts';

/**
 * Maximum number of client connections; further ones are closed at once. Each needs two sockets.
 */
const connectionsMax = 20_000;
/** Timeout for connecting to a member, ms. */
const dialTimeoutMs = 10_000;
/**
 * If other SRV records have non-zero weights, a record of weight 0 is chosen with a probability of one in this number.
 * RFC 2782 requires a small chance.
 */
const unweightedOneIn = 100;
/**
 * TCP keepalive: detects a vanished peer, and keeps idle connections open in routers and firewalls.
 */
const tcpKeepAliveOptions = { keepAlive: true, keepAliveInitialDelay: 30_000 };

/** A member's address, priority and weight from its SRV record. Without a record, priority and weight are 0. */
export interface TcpGatewayTarget {
  readonly host: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

interface Remote {
  readonly target: TcpGatewayTarget;
  /** `host:port`. */
  readonly address: string;
  active: boolean;
  checking: boolean;
}

export class TcpGateway {
  readonly #remotes: Remote[];
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #random: Random;
  readonly #retryMs: number;
  readonly #monitor: Timer;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #turn = 0;
  #clients = 0;

  constructor(options: {
    readonly targets: readonly TcpGatewayTarget[];
    /** Interval of attempts to reach members that were down, ms. */
    readonly retryMs: number;
    readonly clock: Clock;
    readonly random: Random;
    readonly log: Log;
  }) {
    this.#clock = options.clock;
    this.#log = options.log;
    this.#random = options.random;
    this.#retryMs = options.retryMs;
    this.#remotes = options.targets.map((target) => ({
      target,
      address: formatAddress(target),
      active: true,
      checking: false,
    }));
    this.#server = createServer(
      { allowHalfOpen: true, pauseOnConnect: true, noDelay: true, ...tcpKeepAliveOptions },
      (socket) => this.#serve(socket),
    );
    this.#monitor = options.clock.every(options.retryMs, () => this.#checkInactive());
  }

  get addresses(): string[] {
    return this.#remotes.map((r) => r.address);
  }

  /** Number of open client connections. */
  get connections(): number {
    return this.#clients;
  }

  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  /** Resolves when connections are accepted; rejects with the system's error. */
  listen(host: string, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(toListenOptions({ host, port }), () => {
        this.#server.removeListener('error', reject);
        this.#server.on('error', (error) => this.#log.warn('listener error', { error: error.message }));
        resolve();
      });
    });
  }

  close(): Promise<void> {
    this.#monitor.cancel();
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      for (const socket of this.#sockets) socket.destroy();
    });
  }

  #serve(client: Socket): void {
    client.on('error', () => client.destroy());
    if (this.#clients >= connectionsMax) {
      client.destroy();
      return;
    }
    this.#clients++;
    this.#track(client);
    client.on('close', () => this.#clients--);
    const handshake = new GatewayHandshake(client, this.#clock);
    void this.#dial(handshake, this.#remotes).then((isAccepted) => isAccepted || client.destroy());
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
  }

  /**
   * Offers a client to the first of `untried` that accepts, and resolves with false if none does. Inactive members come
   * last: they may have restarted. The next member is dialled beside one whose name or address is silent.
   */
  #dial(handshake: GatewayHandshake, untried: readonly Remote[]): Promise<boolean> {
    if (!handshake.isPending) return Promise.resolve(true);
    const remote = this.#pick(untried.filter((r) => r.active)) ?? this.#pick(untried);
    if (remote === undefined) return Promise.resolve(false);
    const others = untried.filter((r) => r !== remote);
    const member = this.#connect(remote, { noDelay: true, allowHalfOpen: true, ...tcpKeepAliveOptions });
    let next: Promise<boolean> | undefined;
    const dialNext = (error: Error): Promise<boolean> => {
      this.#deactivate(remote, error);
      return (next ??= this.#dial(handshake, others));
    };
    const stalled = this.#clock.after(handshakeTimeoutMs, () => {
      if (others.length > 0) void dialNext(new Error('i/o timeout'));
    });
    member.once('close', () => stalled.cancel());
    return new Promise((resolve) => {
      let isDialling = true;
      member.on('error', (error) => isDialling && resolve(dialNext(error)));
      member.once('connect', () => {
        isDialling = false;
        stalled.cancel();
        member.setTimeout(0);
        resolve(true);
        this.#offer(handshake, member, remote, others);
      });
    });
  }

  #offer(handshake: GatewayHandshake, member: Socket, remote: Remote, others: readonly Remote[]): void {
    if (!remote.active) {
      this.#activate(remote);
      // Otherwise this member would get all connections until the next check.
      this.#checkInactive();
    }
    handshake.offer(member, {
      onAnswer: () => this.#activate(remote),
      onSilent: () => {
        this.#deactivate(remote, new Error('no answer to the handshake'));
        const active = others.filter((r) => r.active);
        void this.#dial(handshake, active);
      },
    });
  }

  #connect({ target: { host, port } }: Remote, options: Partial<TcpNetConnectOpts> = {}): Socket {
    const socket = describeDialErrors(connect({ host, port, ...hostLookupOptions, ...options }));
    this.#track(socket);
    return socket.setTimeout(dialTimeoutMs, () => socket.destroy(new Error('i/o timeout')));
  }

  #deactivate(remote: Remote, error: Error): void {
    if (!remote.active) return;
    remote.active = false;
    this.#log.warn('deactivated endpoint', {
      address: remote.address,
      interval: formatDuration(this.#retryMs),
      error: formatDialError(remote.address, error),
    });
  }

  /** Chooses a member of the best priority: by weight if there are weights, otherwise round-robin. */
  #pick(remotes: readonly Remote[]): Remote | undefined {
    const best = Math.min(...remotes.map((r) => r.target.priority));
    const candidates = remotes.filter((r) => r.target.priority === best);
    const weighted = candidates.filter((r) => r.target.weight > 0);
    const plain = candidates.filter((r) => r.target.weight === 0);
    if (weighted.length > 0 && (plain.length === 0 || this.#below(unweightedOneIn) !== 0)) {
      let left = this.#below(weighted.reduce((sum, r) => sum + r.target.weight, 0));
      for (const r of weighted) {
        left -= r.target.weight;
        if (left < 0) return r;
      }
    }
    return plain.length === 0 ? undefined : plain[this.#turn++ % plain.length];
  }

  /** A random integer in [0, n). */
  #below(n: number): number {
    return Math.floor(this.#random.float() * n);
  }

  #activate(remote: Remote): void {
    if (remote.active) return;
    remote.active = true;
    this.#log.info('activated', { address: remote.address });
  }

  #checkInactive(): void {
    for (const remote of this.#remotes) if (!remote.active && !remote.checking) this.#reactivate(remote);
  }

  #reactivate(remote: Remote): void {
    remote.checking = true;
    const socket = this.#connect(remote);
    socket.once('connect', () => {
      remote.checking = false;
      this.#activate(remote);
      socket.destroy();
    });
    socket.once('error', (error) => {
      socket.destroy();
      remote.checking = false;
      if (remote.active) return;
      this.#log.warn('failed to activate endpoint (stay inactive for another interval)', {
        address: remote.address,
        interval: formatDuration(this.#retryMs),
        error: formatDialError(remote.address, error),
      });
    });
  }
}

function formatAddress({ host, port }: TcpGatewayTarget): string {
  return `${bracketHost(host)}:${port}`;
}

/** Formats the error like Go. */
function formatDialError(address: string, error: Error): string {
  const words: Readonly<Record<string, string>> = {
    ECONNREFUSED: 'connect: connection refused',
    EHOSTUNREACH: 'connect: no route to host',
    ENETUNREACH: 'connect: network is unreachable',
    ETIMEDOUT: 'connect: connection timed out',
    ECONNRESET: 'connect: connection reset by peer',
  };
  return `dial tcp ${address}: ${words[(error as NodeJS.ErrnoException).code ?? ''] ?? error.message}`;
}

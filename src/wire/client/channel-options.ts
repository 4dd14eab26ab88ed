/** The options of a client channel. The option types of the client library have the same shape. */
import { basename } from 'node:path';
import { timerMsMax } from '../../base/timer-delay.ts';
import { Code, errors, type Status } from '../../api/status.ts';

export interface ChannelTarget {
  /** The endpoint as the user wrote it. */
  readonly text: string;
  /** `host:port` or a socket path. */
  readonly address: string;
  readonly secure: boolean;
  readonly unix: boolean;
}

/** Certificates as PEM: the trusted CAs, and the client's own certificate. */
export interface TlsMaterial {
  /** Default: the system CAs. */
  readonly ca?: Uint8Array | undefined;
  /** Certificate and key; give both or neither. */
  readonly cert?: Uint8Array | undefined;
  readonly key?: Uint8Array | undefined;
}

export interface ChannelTls extends TlsMaterial {
  /**
   * Called before each new connection; returns the current certificates. If it throws, the previous
   * ones stay in use.
   */
  readonly renew?: (() => TlsMaterial) | undefined;
  readonly insecureSkipVerify?: boolean | undefined;
  /** The name to verify, if not the target's host. */
  readonly serverName?: string | undefined;
}

/** Reloads the certificates. If they cannot be read, keeps the initial ones. */
export function reloadChannelTls(tls: ChannelTls | undefined): ChannelTls | undefined {
  try {
    return tls?.renew === undefined ? tls : { ...tls, ...tls.renew() };
  } catch {
    return tls;
  }
}

export interface ChannelOptions {
  readonly tls: ChannelTls | undefined;
  /** How long to wait for the first connection. */
  readonly connectTimeoutMs: number;
  /** Interval of pings while calls are open, ms; at least 10 s. 0 disables them. */
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  /** Also pings while no call is open. */
  readonly keepaliveWithoutCalls?: boolean | undefined;
  /**
   * When a connection is refused, fails at once instead of retrying until `connectTimeoutMs`: other
   * endpoints may be up.
   */
  readonly failFast?: boolean | undefined;
  /**
   * Writes only after the event loop has read all sockets, so that a proxy forwards the calls of many connections in one
   * system call. Only our own HTTP/2 supports it.
   * @internal
   */
  readonly writesAfterIo?: boolean | undefined;
  /** Called after the channel has gained or lost its connection. Only our own HTTP/2 supports it. @internal */
  readonly onReadyChange?: (() => void) | undefined;
  /**
   * Batches incoming data, processing it at intervals of up to this many ms. A stream of many small messages then costs
   * much less CPU time, but each response may be delayed by this much. Default: no batching. Only `connectHttp2`
   * supports it.
   */
  readonly gatherMs?: number | undefined;
  /** The first stream id of each connection of `connectHttp2`, so that tests can reach the last one. @internal */
  readonly firstStreamId?: number | undefined;
  /** Lets the process exit while no call is open. `connectGrpcJs` always does. */
  readonly unrefWhenIdle?: boolean | undefined;
  readonly sendBytesMax: number;
  readonly receiveBytesMax: number;
}

/**
 * The minimum ping interval, whatever the caller asks for. grpc-go has the same minimum, so it also applies to `etcdctl
 * --keepalive-time=2s`. Servers disconnect a client that pings too often (etcd: more than once per 5 s) during a call
 * without traffic, such as a watch, a lock or a long defragmentation.
 */
const keepaliveMinMs = 10_000;
/** Replaces a ping timeout of 0, as in grpc-go, or a negative one. */
const defaultPingTimeoutMs = 20_000;

export function clientPingIntervalMs(requestedMs: number): number {
  return Math.min(Math.max(requestedMs, keepaliveMinMs), timerMsMax);
}

export function clientPingTimeoutMs(requestedMs: number): number {
  return requestedMs > 0 ? Math.min(requestedMs, timerMsMax) : defaultPingTimeoutMs;
}

/**
 * TCP keepalive of every socket to a server, as in Go programs: after this much silence, the kernel
 * checks whether the other end still exists. It also finds servers that vanished while no call was
 * open and no ping was sent.
 */
export const tcpKeepaliveOptions = { keepAlive: true, keepAliveInitialDelay: 15_000 } as const;

/** Splits a TCP target into host and port. An IPv6 address may have brackets. */
export function splitTcpAddress(address: string): { readonly host: string; readonly port: number } {
  const bracketed = /^\[([^\]]*)\](?::(\d+))?$/.exec(address);
  if (bracketed !== null) return { host: bracketed[1] ?? '', port: Number(bracketed[2] ?? 2379) };
  const cut = address.lastIndexOf(':');
  if (cut < 0 || address.indexOf(':') !== cut) return { host: address, port: 2379 };
  return { host: address.slice(0, cut), port: Number(address.slice(cut + 1)) };
}

/**
 * The `:authority` of calls, as in etcd's client: the address, or for a unix socket the last part
 * of its path.
 */
export function authorityHeader(target: ChannelTarget): string {
  return target.unix ? basename(target.address).replace(/[^!-~]+/g, encodeURIComponent) : target.address;
}

/**
 * The default name to verify in the server's certificate: the target's host. For a unix socket, it is `name` if the
 * path ends in `name:port`, and `localhost` otherwise.
 */
export function expectedServerName(target: ChannelTarget): string {
  if (!target.unix) return splitTcpAddress(target.address).host;
  const name = basename(target.address);
  return name.includes(':') ? splitTcpAddress(name).host : 'localhost';
}

/** The statuses for failures caused on the client side, with grpc-go's texts. */
export const canceledStatus: Status = errors.contextCanceled;
export const deadlineExceededStatus: Status = errors.contextDeadlineExceeded;
export const channelClosedStatus: Status = { code: Code.Canceled, message: 'grpc: the client connection is closing' };

export const channelDrainingStatus: Status = { code: Code.Unavailable, message: 'the connection is draining' };

export function sendTooLargeStatus(bytes: number, bytesMax: number): Status {
  return { code: Code.ResourceExhausted, message: `trying to send message larger than max (${bytes} vs. ${bytesMax})` };
}

/** A unary call's response contained no message. */
export const missingResponseStatus: Status = {
  code: Code.Internal,
  message: 'cardinality violation: received no response message',
};
export const unexpectedCompressionStatus: Status = {
  code: Code.Internal,
  message: 'grpc: compressed flag set with identity or empty encoding',
};
export const missingTrailersStatus: Status = {
  code: Code.Internal,
  message: 'server closed the stream without sending trailers',
};

export function receiveTooLargeStatus(bytes: number, bytesMax: number): Status {
  return { code: Code.ResourceExhausted, message: `grpc: received message larger than max (${bytes} vs. ${bytesMax})` };
}

export function dialErrorStatus(reason: string): Status {
  return { code: Code.Unavailable, message: `connection error: desc = "transport: Error while dialing: ${reason}"` };
}

export function decodeErrorStatus(reason: string): Status {
  return { code: Code.Internal, message: `grpc: failed to unmarshal the received message: ${reason}` };
}

/** The normal form of an endpoint's address. */
export function canonicalEndpointAddress({ secure, address }: ChannelTarget): string {
  return `${secure ? 'https' : 'http'}://${address}`;
}

/** The options of a client, and the syntax of endpoints. */
import { utf8Bytes } from '../base/bytes.ts';
import type { Clock } from '../base/clock.ts';
import type { Channel } from '../wire/channel.ts';
import type { ChannelOptions, ChannelTarget, ChannelTls, TlsMaterial } from '../wire/client/channel-options.ts';
import { loadTlsFromFiles, type TlsFileNames } from '../wire/client/tls-from-files.ts';
import { validateOptions, type OptionSchema } from './known-options.ts';
import { decodeIpv6Zone } from '../base/text/member-url.ts';

export const balancerPolicies = ['round-robin', 'random', 'least-pending'] as const;
/** How calls are distributed over the endpoints. */
export type BalancerPolicy = (typeof balancerPolicies)[number];

/** Opens a channel to one endpoint. Implemented in `src/wire`. */
export type ChannelFactory = (endpoint: ChannelTarget, options: ChannelOptions) => Channel;

/** Monotonic time, and timers that keep the process running. */
export type LeaseClock = Pick<Clock, 'mono' | 'after'> & {
  /** How far a test has advanced this clock, ms. */
  readonly skippedMs?: number;
};

/** Stores an auth token, so that other clients of the same user can reuse it instead of logging in. */
export interface TokenStore {
  /** The stored token, if there is one. */
  load(): string | undefined;
  /** Stores a new token. */
  save(token: string): void;
}

/**
 * TLS settings: an object with the fields below, or a function that returns `ca`, `cert` and `key` and is called for
 * each new connection.
 *
 * - `caFile`, `certFile`, `keyFile`: PEM files, which are read again for each new connection.
 * - `ca`, `cert`, `key`: the same as PEM strings or bytes.
 * - `serverName`: the name to verify in the server's certificate. Default: the endpoint's host.
 * - `insecureSkipVerify`: does not verify the server's certificate.
 *
 * Without a CA, the system's CAs are used. Give both a certificate and its key, or neither.
 *
 *   tls: { caFile: 'ca.crt', certFile: 'client.crt', keyFile: 'client.key' }
 *   tls: () => ({ ca: vault.ca, cert: vault.cert, key: vault.key })
 */
export type TlsOptions =
  | (Omit<ChannelTls, 'renew' | keyof TlsMaterial> & PemMaterial & TlsFileNames)
  | (() => PemMaterial);

/** PEM as bytes, or as text. */
type PemMaterial = { readonly [name in keyof TlsMaterial]: Uint8Array | string | undefined };

const tlsOptionSchema = {
  ca: true,
  cert: true,
  key: true,
  caFile: true,
  certFile: true,
  keyFile: true,
  insecureSkipVerify: true,
  serverName: true,
} satisfies OptionSchema<Exclude<TlsOptions, () => unknown>>;

/**
 * Converts the caller's TLS options to a channel's TLS settings.
 * @throws TypeError for invalid options
 * @throws Node's own error if a file cannot be read
 */
export function resolveChannelTls(tls: TlsOptions | undefined): ChannelTls | undefined {
  // JavaScript programs write `tls: condition && { … }`, which may be false.
  if (!tls) return undefined;
  if (typeof tls === 'function') return { ...pem(tls()), renew: () => pem(tls()) };
  validateOptions(tls, tlsOptionSchema, 'tls');
  const { caFile, certFile, keyFile, ca, cert, key, ...more } = tls;
  for (const name of ['ca', 'cert', 'key'] as const)
    if (tls[name] !== undefined && tls[`${name}File`] !== undefined)
      throw new TypeError(`give either tls.${name} or tls.${name}File, not both`);
  const given = pem({ ca, cert, key });
  if (caFile === undefined && certFile === undefined && keyFile === undefined) return { ...more, ...given };
  const files = loadTlsFromFiles({ caFile, certFile, keyFile });
  const withGiven = (read: TlsMaterial): TlsMaterial => ({
    ca: read.ca ?? given.ca,
    cert: read.cert ?? given.cert,
    key: read.key ?? given.key,
  });
  return { ...more, ...withGiven(files), renew: () => withGiven(files.renew?.() ?? {}) };
}

/** @throws TypeError for anything but PEM text or bytes, such as a file name */
function pem(given: PemMaterial): TlsMaterial {
  const readMaterial = (name: keyof TlsMaterial): Uint8Array | undefined => {
    const value = given[name];
    if (typeof value === 'string' && !value.includes('-----BEGIN'))
      throw new TypeError(`tls.${name} must be a certificate or key in PEM; to give a file name, use tls.${name}File`);
    return typeof value === 'string' ? utf8Bytes(value) : value;
  };
  return { ca: readMaterial('ca'), cert: readMaterial('cert'), key: readMaterial('key') };
}

/** The options of the `Client` constructor. `connect` takes `ConnectOptions`, which have more defaults. */
export interface ClientOptions {
  /** `host:port`, `http://…`, `https://…` or `unix://…`; at least one. */
  readonly endpoints: readonly string[];
  /** The user to log in as, with `password`. */
  readonly username?: string | undefined;
  /**
   * The password, or a function that returns it and is called at each login. If the cluster rejects the result, the
   * function is called once more, with the rejected password. After a password change, running watches and recipes wait
   * 10 s for the new one.
   */
  readonly password?: string | ((refused?: string) => string | Promise<string>) | undefined;
  /** An existing auth token, such as a JWT. Used instead of username and password. */
  readonly token?: string | undefined;
  /** Stores the token of the last login, which is reused until the cluster rejects it. */
  readonly tokens?: TokenStore | undefined;
  /** TLS settings. If given, endpoints without a scheme also use TLS. */
  readonly tls?: ChannelTls | undefined;
  /**
   * How long a call waits for the connection to one endpoint. Default 2 s. The attempt to connect continues for at least
   * 20 s, as in etcd's client.
   */
  readonly connectTimeoutMs?: number | undefined;
  /** The timeout of unary calls that do not set `timeoutMs`. Default: none. */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * How long a call waits for a reachable member before it fails. It does not limit a call that has been sent. Default:
   * 10 s with `connect`, otherwise none.
   */
  readonly reachTimeoutMs?: number | undefined;
  /**
   * The interval of keepalive pings while calls are open, in ms. If a ping gets no response, the connection is closed
   * and watches resume on another endpoint. Values below 10 s are raised to 10 s, since servers close connections that
   * ping too often. 0 disables pings; with only one endpoint, a call to a frozen member then waits until its deadline.
   * Default: 10 s with `connect`, otherwise none.
   */
  readonly keepaliveMs?: number | undefined;
  /** How long to wait for the response to a ping; 0 means 20 s. Default: 10 s with `connect`, otherwise 6 s. */
  readonly keepaliveTimeoutMs?: number | undefined;
  /**
   * Also pings while no call is open. By default, an etcd server allows that only every two hours.
   */
  readonly keepaliveWithoutCalls?: boolean | undefined;
  /** Gives up immediately on an endpoint that refuses the connection, instead of retrying for `connectTimeoutMs`. */
  readonly failFast?: boolean | undefined;
  /** The maximum request size in bytes. Default 2 MiB, as in etcd's client. */
  readonly sendBytesMax?: number | undefined;
  /** The maximum response size in bytes. Default 2^31 − 1. */
  readonly receiveBytesMax?: number | undefined;
  /**
   * gRPC metadata for every call. With `hasleader: 'true'`, calls and watches fail with `noLeader` when their member
   * has no leader; by default, watches move to another member.
   */
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  /** Opens the connection to one endpoint. Only tests need to set this; `connect` provides it. */
  readonly connect?: ChannelFactory | undefined;
  /** The clock for lease keepalives. `tsetcd/testing` sets it. @internal */
  readonly leaseClock?: LeaseClock | undefined;
  /**
   * How calls are distributed over the endpoints. Default: round-robin. `least-pending` chooses the
   * endpoint with the fewest open calls of this client.
   */
  readonly balance?: BalancerPolicy | undefined;
}

export const clientOptionSchema = {
  endpoints: true,
  username: true,
  password: true,
  token: true,
  tokens: true,
  tls: true,
  connectTimeoutMs: 'number',
  requestTimeoutMs: 'number',
  reachTimeoutMs: 'number',
  keepaliveMs: 'number',
  keepaliveTimeoutMs: 'number',
  keepaliveWithoutCalls: true,
  failFast: true,
  sendBytesMax: 'number',
  receiveBytesMax: 'number',
  metadata: true,
  connect: 'function',
  balance: true,
  leaseClock: true,
} as const satisfies OptionSchema<ClientOptions>;

/** The options of `connect`. */
export interface ConnectOptions extends Omit<ClientOptions, 'endpoints' | 'tls'> {
  /**
   * The endpoints, as an array or a comma-separated string: `host:port`, `http://…`, `https://…` or `unix://…`. The
   * port defaults to 2379. Default: `127.0.0.1:2379`.
   */
  readonly endpoints?: readonly string[] | string | undefined;
  /** TLS settings. If given, endpoints without a scheme also use TLS. */
  readonly tls?: TlsOptions | undefined;
  /**
   * The gRPC implementation. Default: `'grpc-js'`. `'builtin'`, which the command line uses, needs much less CPU time
   * per call. It supports no HTTP proxy (`https_proxy`, `grpc_proxy`), no gRPC name resolver (`dns:///…`) and no
   * `GRPC_SSL_CIPHER_SUITES`; if one of these applies to an endpoint, `connect` throws a TypeError.
   */
  readonly transport?: 'grpc-js' | 'builtin' | undefined;
}

/** Parses one endpoint. @throws TypeError when it is empty. */
export function parseEndpoint(text: string, tls: boolean): ChannelTarget {
  const trimmed = text.trim();
  // A socket's path may also follow the scheme without slashes.
  const match = /^([a-z]+):\/\/(.*)$/i.exec(trimmed) ?? /^(unixs?):(.+)$/i.exec(trimmed);
  const scheme = match?.[1]?.toLowerCase() ?? '';
  const whole = match?.[2] ?? trimmed;
  // Keep only the host and port of an HTTP URL, as etcd's client does. Drop any user, path or query.
  const rest = /^https?$/.test(scheme)
    ? decodeIpv6Zone(whole.replace(/[/?#].*$/, '').replace(/^.*@/, ''))
    : whole.replace(/\/+$/, '');
  // A member may advertise a socket without a path, which must not keep anybody from the other members.
  if (rest === '' && /^unixs?$/.test(scheme))
    return { text: trimmed, address: '/', secure: scheme === 'unixs', unix: true };
  if (rest === '') throw new TypeError(`bad endpoint "${text}"`);
  switch (scheme) {
    case '':
      return { text: trimmed, address: rest, secure: tls, unix: false };
    case 'http':
      return { text: trimmed, address: rest, secure: false, unix: false };
    case 'https':
      return { text: trimmed, address: rest, secure: true, unix: false };
    case 'unix':
      return { text: trimmed, address: rest, secure: false, unix: true };
    case 'unixs':
      return { text: trimmed, address: rest, secure: true, unix: true };
    default:
      // As in etcd's client, an endpoint with an unknown scheme is not rejected: its whole text is used as the host
      // name. Connecting to it fails, so calls go to the other endpoints.
      return { text: trimmed, address: trimmed, secure: tls, unix: false };
  }
}

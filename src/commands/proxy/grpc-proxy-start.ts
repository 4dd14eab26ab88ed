/** `grpc-proxy start`: creates a proxy from the flags. */
import type { IncomingMessage } from 'node:http';
import { X509Certificate } from 'node:crypto';
import { hostname } from 'node:os';
import type { Log } from '../../base/log.ts';
import { bytesToArgument } from '../../base/text/quote.ts';
import { Client } from '../../client/client.ts';
import { type ClientOptions, type BalancerPolicy, balancerPolicies } from '../../client/options.ts';
import { createLog, type HostLog, logLevels, openLogSink } from '../../host/log/log.ts';
import { onStopSignal, exitOnUncaughtError } from '../../host/process.ts';
import { processMetricReaders } from '../../host/process-metrics.ts';
import { RealClock } from '../../host/real-clock.ts';
import type { TlsFiles } from '../../host/tls/tls-files.ts';
import { toOpenSslCipherList, parseTlsVersion } from '../../server/config/tls.ts';
import { parseListenAddress } from '../../server/http/addresses.ts';
import { createPprofHandler } from '../../server/http/pprof.ts';
import { GrpcProxy, type GrpcProxyOptions } from '../../server/proxy/grpc-proxy.ts';
import { createGrpcCallLogger } from '../../server/proxy/call-log.ts';
import { createProxyHttpHandler, type ProxyRoutesOptions } from '../../server/proxy/http.ts';
import type { ChannelTls, TlsMaterial } from '../../wire/client/channel-options.ts';
import { loadTlsFromFiles } from '../../wire/client/tls-from-files.ts';
import { connectHttp2 } from '../../wire/client/http2-channel.ts';
import { wireLimitsFromFlags, type WireLimits } from '../../wire/server/limits.ts';
import { ClientListener } from '../../wire/server/listener.ts';
import { GrpcServer } from '../../wire/server/server-call.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import { parseOptionalPrefix } from '../cli/flags/prefix-argument.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { discoverProxyEndpoints } from './discover.ts';
import { formatListenError, neverResolvingExitCode, notifySystemdReady, parseTcpAddress } from '../process/daemon.ts';
import type { GrpcProxyFlags } from './commands.ts';
import type { FlagName } from '../cli/spec.ts';
import { getFromMember } from '../../wire/client/fetch-text.ts';

/** Twice the shortest interval of pings that etcd accepts by default. */
const defaultKeepaliveMs = 10_000;

/** Connect timeout, ms, for the proxy's connections to members and to itself. */
const dialMs = 5000;
/** Largest request from a client, in bytes; gRPC's default. */
const requestBytesMax = 4 * 1024 * 1024;
/** Time for open calls to finish when the proxy stops, ms. */
const graceMs = 2000;
/** Longest metrics page of a member, in bytes. */
const metricsBytesMax = 16 * 1024 * 1024;
const metricsMs = 10_000;

/** The reason why the proxy cannot start, printed on standard error; exit code 1. */
class ProxyStartError extends Error {}

/** Resolves with an exit code only if the proxy cannot start. */
export async function startGrpcProxy({ flags, programName }: CommandInvocation<GrpcProxyFlags>): Promise<number> {
  const log = createLog({
    level: flags.bool('debug') ? 'debug' : 'info',
    format: 'json',
    sinks: [openLogSink('default')],
  });
  exitOnUncaughtError(log, () => 1);
  try {
    checkGrpcProxyFlags(flags);
    const namespace = flags.string('namespace');
    await start(flags, programName === 'etcd' ? namespace : bytesToArgument(parseOptionalPrefix(namespace)), log);
  } catch (error) {
    if (!(error instanceof ProxyStartError)) throw error;
    writeStderr(`${error.message}\n`);
    return 1;
  }
  return neverResolvingExitCode;
}

/** @throws ProxyStartError for invalid values, before anything is opened */
export function checkGrpcProxyFlags(flags: ParsedFlags<GrpcProxyFlags>): void {
  const prefix = flags.string('resolver-prefix');
  const ttl = flags.int('resolver-ttl');
  if (prefix !== '' && ttl < 1) throw new ProxyStartError(`invalid resolver-ttl ${ttl}`);
  if (prefix === '' && ttl > 0) throw new ProxyStartError(`invalid resolver-prefix ${JSON.stringify(prefix)}`);
  if (prefix !== '' && flags.string('advertise-client-url') === '')
    throw new ProxyStartError('invalid advertise-client-url ""');
  if (flags.bool('auto-tls') && flags.int('self-signed-cert-validity') === 0)
    throw new ProxyStartError('selfSignedCertValidity is invalid,it should be greater than 0');
  const [min, max] = [version(flags, 'tls-min-version'), version(flags, 'tls-max-version')];
  if (max !== undefined && (min ?? '') > max)
    throw new ProxyStartError(
      `min version (${flags.string('tls-min-version')}) is greater than max version (${flags.string('tls-max-version')})`,
    );
  if (min === 'TLSv1.3' && flags.strings('listen-cipher-suites').length > 0)
    throw new ProxyStartError('cipher suites cannot be configured when only TLS1.3 is enabled');
  if (!(balancerPolicies as readonly string[]).includes(flags.string('balance')))
    throw new ProxyStartError(
      `invalid balance ${JSON.stringify(flags.string('balance'))} (must be one of: ${balancerPolicies.join(', ')})`,
    );
}

function version(
  flags: ParsedFlags<GrpcProxyFlags>,
  name: 'tls-min-version' | 'tls-max-version',
): ReturnType<typeof parseTlsVersion> {
  try {
    return parseTlsVersion(flags.string(name));
  } catch (error) {
    throw new ProxyStartError(`${name} is invalid: ${(error as Error).message}`);
  }
}

/** The client options for connections to the members. */
function upstreamOptions(
  flags: ParsedFlags<GrpcProxyFlags>,
  endpoints: readonly string[],
  tls: ClientOptions['tls'],
): GrpcProxyOptions['client'] {
  // Without pings, a write that was forwarded to a frozen member would wait for ever.
  const pingsByDefault = endpoints.length > 1 && !flags.given('dial-keepalive-time');
  return {
    endpoints,
    tls,
    connect: (target, options) => connectHttp2(target, { ...options, writesAfterIo: true }),
    connectTimeoutMs: dialMs,
    failFast: true,
    keepaliveMs: pingsByDefault ? defaultKeepaliveMs : flags.duration('dial-keepalive-time'),
    keepaliveTimeoutMs: flags.duration('dial-keepalive-timeout'),
    keepaliveWithoutCalls: !pingsByDefault && flags.bool('permit-without-stream'),
    sendBytesMax: flags.int('max-send-bytes') || defaultSendBytes,
    receiveBytesMax: flags.int('max-recv-bytes') || defaultReceiveBytes,
    balance: flags.string('balance') as BalancerPolicy,
  };
}

async function start(
  flags: ParsedFlags<GrpcProxyFlags>,
  namespace: string,
  log: ReturnType<typeof createLog>,
): Promise<void> {
  const clock = new RealClock();
  const tls = await listenerTls(flags, log);
  if (tls !== undefined)
    log.info('gRPC proxy server TLS', { 'tls-info': tlsInfo(flags, ['cert-file', 'key-file', 'trusted-ca-file']) });
  const listenAddr = flags.string('listen-addr');
  const address = parseTcpAddress(listenAddr);
  if (address === undefined) throw new ProxyStartError(`listen tcp: address ${listenAddr}: missing port in address`);
  const endpoints = await resolveEndpoints(flags, log);
  const upstreamTls = memberTls(flags, log);
  const advertiseClientUrl = flags.string('advertise-client-url');
  // Bind the port before sending any request to the members. The HTTP routes are filled in later.
  const ready: { routes?: ReturnType<typeof createProxyHttpHandler> } = {};
  const proxy = await GrpcProxy.open({
    client: upstreamOptions(flags, endpoints, upstreamTls),
    clock,
    log,
    processMetrics: processMetricReaders,
    hostname: hostname(),
    namespace,
    leasingPrefix: flags.string('experimental-leasing-prefix'),
    serializableOrdering: flags.bool('experimental-serializable-ordering'),
    autoSyncMs: flags.duration('endpoints-auto-sync-interval'),
    streamOutageLimitMs: flags.duration('stream-outage-limit') || undefined,
    advertiseClientUrl,
    resolverPrefix: flags.string('resolver-prefix'),
    resolverTtlSeconds: flags.int('resolver-ttl'),
  });
  const observer = flags.bool('experimental-enable-grpc-logging')
    ? createGrpcCallLogger(proxy.metrics.observer(), log, clock)
    : proxy.metrics.observer();
  const limits = wireLimits(flags);
  const onHandlerError = (error: unknown): void => log.error('a call failed inside the proxy', { error });
  const grpc = new GrpcServer({ table: proxy.table, limits, clock, observer, onHandlerError });
  const listener = new ClientListener({
    grpc,
    http: (request, response) => {
      if (ready.routes !== undefined) return ready.routes(request, response);
      response.head(503, {});
      response.end();
    },
    tls: tls?.listenerTls(),
    acceptDelayMs: proxy.acceptDelayMs,
    log,
  });
  try {
    await listener.listen(address);
  } catch (error) {
    throw new ProxyStartError(formatListenError(error));
  }
  log.info('listening for gRPC proxy client requests', { address: listenAddr });
  const own =
    advertiseClientUrl === '' ? undefined : new Client(selfClientOptions(flags, advertiseClientUrl, tls !== undefined));
  if (own !== undefined) log.info('create proxy client', { grpcProxyAdvertiseClientURL: advertiseClientUrl });
  const pages: ProxyRoutesOptions = {
    log,
    upstream: proxy.memberClient,
    own,
    metrics: () => proxy.metrics.registry.text(),
    memberMetrics: createMetricsFetcher(endpoints, upstreamTls),
    profiles: flags.bool('enable-pprof')
      ? createPprofHandler({ argv: process.argv, log: logLevelControl(log) })
      : undefined,
  };
  if (pages.profiles !== undefined) log.info('gRPC proxy enabled pprof', { path: '/debug/pprof' });
  ready.routes = createProxyHttpHandler(pages);
  const metricsListener = await serveMetrics(flags, log, grpc, pages, tls);
  log.info('started gRPC proxy', { address: listenAddr });
  notifySystemdReady(log);
  onStopSignal(log, async () => {
    await Promise.all([listener.close(graceMs), metricsListener?.close(0)]);
    own?.close();
    await proxy.close();
    log.info('stop listening gRPC proxy client requests', { address: listenAddr });
  });
}

const defaultSendBytes = 1_572_864;
const defaultReceiveBytes = 2 ** 31 - 1;

function wireLimits(flags: ParsedFlags<GrpcProxyFlags>): WireLimits {
  return {
    ...wireLimitsFromFlags({
      concurrentStreams: flags.int('max-concurrent-streams'),
      keepaliveMinMs: flags.duration('grpc-keepalive-min-time'),
      keepaliveIntervalMs: flags.duration('grpc-keepalive-interval'),
      keepaliveTimeoutMs: flags.duration('grpc-keepalive-timeout'),
    }),
    recvMessageBytesMax: requestBytesMax,
  };
}

async function resolveEndpoints(flags: ParsedFlags<GrpcProxyFlags>, log: Log): Promise<readonly string[]> {
  try {
    const found = await discoverProxyEndpoints(
      {
        domain: flags.string('discovery-srv'),
        serviceName: flags.string('discovery-srv-name'),
        insecure: flags.bool('insecure-discovery'),
        caFile: flags.string('cacert'),
      },
      log,
    );
    if (found.length > 0) return found.map((e) => e.url);
  } catch (error) {
    throw new ProxyStartError((error as Error).message);
  }
  const endpoints = flags.strings('endpoints').filter((e) => e !== '');
  if (endpoints.length === 0) throw new ProxyStartError('etcdclient: no available endpoints');
  return endpoints;
}

// ---- TLS

function tlsInfo(flags: ParsedFlags<GrpcProxyFlags>, names: readonly FlagName<GrpcProxyFlags, 'string'>[]): string {
  return names.map((n) => `${n} = ${flags.string(n)}`).join(', ');
}

/** Loads the TLS files with which the proxy serves its clients; undefined if it serves without TLS. */
async function listenerTls(flags: ParsedFlags<GrpcProxyFlags>, log: Log): Promise<TlsFiles | undefined> {
  let certFile = flags.string('cert-file');
  let keyFile = flags.string('key-file');
  const trustedCaFile = flags.string('trusted-ca-file');
  const isSelfSigned = certFile === '' && keyFile === '' && trustedCaFile === '' && flags.bool('auto-tls');
  if (certFile === '' && keyFile === '' && trustedCaFile === '' && !isSelfSigned) return undefined;
  const { TlsFiles } = await import('../../host/tls/tls-files.ts');
  try {
    if (isSelfSigned) {
      const { ensureSelfSignedCert } = await import('../../host/tls/self-signed.ts');
      const directory = `${flags.string('data-dir')}/fixtures/proxy`;
      ({ certFile, keyFile } = await ensureSelfSignedCert(
        directory,
        [flags.string('listen-addr')],
        flags.int('self-signed-cert-validity'),
        log,
        Date.now(),
      ));
    }
    return new TlsFiles({
      certFile,
      keyFile,
      clientCertFile: certFile,
      clientKeyFile: keyFile,
      trustedCaFile,
      crlFile: flags.string('client-crl-file'),
      clientCertAuth: trustedCaFile !== '',
      allowedCommonNames: [],
      allowedHostnames: [],
      ciphers: toOpenSslCipherList(flags.strings('listen-cipher-suites')),
      minVersion: version(flags, 'tls-min-version') ?? 'TLSv1.2',
      maxVersion: version(flags, 'tls-max-version'),
      selfSigned: isSelfSigned,
      log,
    });
  } catch (error) {
    throw new ProxyStartError((error as Error).message);
  }
}

/**
 * TLS settings for connections to the members. The proxy's client certificate must have no common name, since members
 * would use it as the user name of every proxied client.
 */
function memberTls(flags: ParsedFlags<GrpcProxyFlags>, log: Log): ChannelTls | undefined {
  const [ca, cert, key] = [flags.string('cacert'), flags.string('cert'), flags.string('key')];
  const insecureSkipVerify = flags.bool('insecure-skip-tls-verify');
  if (ca === '' && cert === '' && key === '' && !insecureSkipVerify) return undefined;
  if ((cert === '') !== (key === ''))
    throw new ProxyStartError(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  let tls: ChannelTls;
  try {
    tls = loadTlsFromFiles({ caFile: ca, certFile: cert, keyFile: key }, (material) =>
      checkNoCommonName(material, cert),
    );
  } catch (error) {
    if (error instanceof ProxyStartError) throw error;
    const { code, path } = error as NodeJS.ErrnoException;
    throw new ProxyStartError(`open ${path ?? ''}: ${code === 'ENOENT' ? 'no such file or directory' : String(code)}`);
  }
  if (insecureSkipVerify)
    log.warn(
      '--insecure-skip-tls-verify was given, this grpc proxy process skips authentication of etcd server TLS certificates. This option should be enabled only for testing purposes.',
    );
  log.info('gRPC proxy client TLS', { 'tls-info': tlsInfo(flags, ['cert', 'key', 'cacert']) });
  return { ...tls, insecureSkipVerify };
}

/** @throws ProxyStartError */
function checkNoCommonName({ cert }: TlsMaterial, file: string): void {
  if (cert === undefined) return;
  let name: string | undefined;
  try {
    name = /^CN=(.+)$/m.exec(new X509Certificate(cert).subject ?? '')?.[1];
  } catch (error) {
    throw new ProxyStartError(`tls: ${(error as Error).message}`);
  }
  if (name !== undefined) throw new ProxyStartError(`cert has non empty Common Name (${name}): ${file}`);
}

/** The client options with which the proxy calls itself at its advertised address. */
function selfClientOptions(flags: ParsedFlags<GrpcProxyFlags>, address: string, secure: boolean): ClientOptions {
  const ca = flags.string('trusted-ca-file');
  const [cert, key] = [flags.string('cert-file'), flags.string('key-file')];
  return {
    endpoints: [address],
    connect: connectHttp2,
    connectTimeoutMs: dialMs,
    // Skip certificate verification if no CA is given, since this client only checks whether the proxy responds.
    tls: secure
      ? { ...loadTlsFromFiles({ caFile: ca, certFile: cert, keyFile: key }), insecureSkipVerify: ca === '' }
      : undefined,
  };
}

// ---- HTTP

/** Reads and changes the log level, for the debug pages. */
function logLevelControl(log: HostLog): { level(): string; setLevel(level: string): boolean } {
  return {
    level: () => log.level,
    setLevel(level) {
      const known = logLevels.find((l) => l === level);
      if (known !== undefined) log.level = known;
      return known !== undefined;
    },
  };
}

async function serveMetrics(
  flags: ParsedFlags<GrpcProxyFlags>,
  log: Log,
  grpc: GrpcServer,
  pages: ProxyRoutesOptions,
  tls: TlsFiles | undefined,
): Promise<ClientListener | undefined> {
  const url = flags.string('metrics-addr');
  if (url === '') return undefined;
  if (!/^(https?|unixs?):\/\/[^/]+/.test(url)) throw new ProxyStartError(`cannot parse ${JSON.stringify(url)}`);
  const secured = /^(https|unixs):/.test(url);
  if (secured && tls === undefined)
    throw new ProxyStartError(`cannot listen on TLS for ${url}: KeyFile and CertFile are not presented`);
  const listener = new ClientListener({
    grpc,
    http: createProxyHttpHandler(pages),
    http1Only: true,
    tls: secured ? tls?.listenerTls() : undefined,
    log,
  });
  try {
    await listener.listen(parseListenAddress(url));
  } catch (error) {
    throw new ProxyStartError(formatListenError(error));
  }
  log.info('gRPC proxy listening for metrics', { address: url });
  log.info('gRPC proxy server metrics URL serving');
  return listener;
}

/** Returns a function that fetches a member's metrics page. The member is chosen once, at random. */
function createMetricsFetcher(
  endpoints: readonly string[],
  tls: ChannelTls | undefined,
): (secure: boolean) => Promise<string> {
  const endpoint = endpoints[Math.floor(Math.random() * endpoints.length)] ?? '';
  return (secure) => {
    const url = `${/^https?:/.test(endpoint) ? '' : secure ? 'https://' : 'http://'}${endpoint}/metrics`;
    return new Promise((resolve, reject) => {
      const done = (response: IncomingMessage): void => {
        let text = '';
        response.setEncoding('utf8');
        response.on('data', (chunk: string) => {
          text += chunk;
          if (text.length > metricsBytesMax) request.destroy(new Error('the page is too large'));
        });
        response.on('end', () => resolve(text));
        response.on('error', reject);
      };
      const request = getFromMember(url, tls, metricsMs, done);
      request.on('timeout', () => request.destroy(new Error('timeout'))).on('error', reject);
    });
  };
}

/**
 * The ports of a member. They are bound before any data is changed, then served according to their
 * URLs and certificates.
 */
import {
  clientLimitWithPeerPorts,
  fdsPerExtraMember,
  hasAmpleFileDescriptors,
  reservedPeerConnections,
} from './file-descriptors.ts';
import type { CleanupStack } from './cleanup-stack.ts';
import type { Log } from '../../base/log.ts';
import { GrpcHandlerTable } from '../../wire/call.ts';
import type { HttpHandler, UpgradeHandler } from '../../wire/http/http.ts';
import { plainTextContentType, sendHttpResponse } from '../../wire/http/http-responses.ts';
import { wireLimitsFromFlags, type WireLimits } from '../../wire/server/limits.ts';
import type { TlsFiles } from '../../host/tls/tls-files.ts';
import type { Backend } from '../../store/backend.ts';
import type { ClientListener, ListenerTls } from '../../wire/server/listener.ts';
import type { SharedConnectionCount } from '../../wire/server/port.ts';
import type { ServerConfig } from '../config/config.ts';
import { isSecureUrl } from '../config/tls.ts';
import { etcdServerVersion } from '../../base/version.ts';
import type { Member } from '../consensus/member.ts';
import { readStoredMembers } from '../membership/conf-state.ts';
import { peerStartingEmptyMessage, peerStartingMessage } from '../membership/remote-cluster.ts';
import { formatListenAddress, ReservedPort } from '../http/addresses.ts';
import { JsonGateway } from '../http/gateway.ts';
import { upgradeGatewayWebSocket } from '../http/gateway-websocket.ts';
import { createHandlerErrorCallback } from './handler-errors.ts';
import { HealthPages } from '../http/health.ts';
import {
  createClientHttpHandler,
  createMetricsHttpHandler,
  type HttpRoutesOptions,
  mayUpgradeToWebSocket,
} from '../http/routes.ts';
import { SlowRequestLog } from '../observe/request-log.ts';
import { type ServerMetrics, type ProcessMetricsSource } from '../observe/server-metrics.ts';
import type { RevisionTimes } from '../times/revision-times.ts';
import type { AuditLog } from '../observe/audit-log.ts';
import type { GrpcCallObserver } from '../../wire/server/observer.ts';
import type { Tracing } from '../observe/tracing.ts';
import type { ServerOptions } from '../server-types.ts';
import type { ClientTable } from '../observe/client-table.ts';

/**
 * At shutdown, open calls may take this long, ms, plus two election timeouts, to finish. The sum is the request
 * timeout, as in etcd.
 */
const drainBaseMs = 5000;
/** Time for clients to read the end of their streams and to disconnect, ms. */
const graceMs = 2000;
/** A connection to a peer port that has no request for this long is closed, ms, as in etcd. */
const peerIdleMs = 5000;
/**
 * Number of client connections that a port always accepts, even when other ports have exhausted the shared limit.
 * Applies both before and after the port starts serving.
 */
const reservedWaitingClients = 8;
/**
 * The share of the connection limit that metrics ports may use. They often have no authentication, and must not use up
 * the clients' connections.
 */
const metricsShare = 1 / 4;

/** Descriptor usage of one process: the connections of all its members, and the number of listening members. */
interface ProcessConnections extends SharedConnectionCount {
  members: number;
}

const connectionsByProcess = new WeakMap<ProcessMetricsSource | ServerConfig, ProcessConnections>();

/** The connection count shared by all ports of a process. A member without process metrics has its own count. */
function processConnections(
  config: ServerConfig,
  processMetrics: ProcessMetricsSource | undefined,
): ProcessConnections {
  const shared = connectionsByProcess.get(processMetrics ?? config) ?? { open: 0, members: 0 };
  connectionsByProcess.set(processMetrics ?? config, shared);
  return shared;
}

/**
 * Counts another listening member in this process. The reserved file descriptors suffice for only one member, so each
 * further member's descriptors are charged to the shared connection limit.
 */
function addMember(shared: ProcessConnections, undo: CleanupStack): void {
  if (++shared.members > 1) shared.open += fdsPerExtraMember;
  undo.push(() => {
    if (shared.members-- > 1) shared.open -= fdsPerExtraMember;
  });
}

export interface MemberPorts {
  readonly client: readonly ReservedPort[];
  readonly http: readonly ReservedPort[];
  readonly peer: readonly ReservedPort[];
  readonly metrics: readonly ReservedPort[];
  readonly console: readonly ReservedPort[];
}

/** The ports of a member that is only called in-process: none. */
export const emptyMemberPorts: MemberPorts = { client: [], http: [], peer: [], metrics: [], console: [] };

/** Binds the ports before any data is changed: if one is in use, no data directory is created. */
export async function reservePorts(
  config: ServerConfig,
  log: Log,
  undo: CleanupStack,
  processMetrics?: ProcessMetricsSource,
): Promise<MemberPorts> {
  const shared = processConnections(config, processMetrics);
  if (processMetrics !== undefined) addMember(shared, undo);
  // Clients that wait for the member to become ready must not use up the descriptors it needs to reach its peers.
  const pendingLimits = { shared, sharedMax: wireLimitsFromConfig(config, processMetrics).connectionsMax };
  const reserve = async (urls: readonly string[], own = reservedWaitingClients): Promise<ReservedPort[]> => {
    const ports: ReservedPort[] = [];
    const listed = new Set(urls);
    for (const url of listed) {
      if (listed.has(toTlsUrl(url))) continue;
      const port = await ReservedPort.reserve(url);
      port.room = { ...pendingLimits, own };
      port.plainToo = isSecureUrl(url) && [...listed].some((u) => toTlsUrl(u) === url);
      undo.push(() => port.close());
      ports.push(port);
    }
    return ports;
  };
  log.info('configuring peer listeners', { 'listen-peer-urls': config.listenPeerUrls });
  const peer = await reserve(config.listenPeerUrls, reservedPeerConnections);
  log.info('configuring client listeners', { 'listen-client-urls': config.listenClientUrls });
  const client = await reserve(config.listenClientUrls);
  const http = await reserve(config.listenClientHttpUrls);
  const metrics = await reserve(config.listenMetricsUrls);
  const console = await reserve(config.listenConsoleUrls);
  return { client, http, peer, metrics, console };
}

/** The TLS URL with the same address; empty if the URL already uses TLS. */
function toTlsUrl(url: string): string {
  return isSecureUrl(url) || url.endsWith(':0') ? '' : url.replace(/^(http|unix):/, '$1s:');
}

export interface ClientServer {
  /**
   * Refuses new calls, and sends clients to other members; resolves when all accepted calls are
   * answered.
   */
  drain(): Promise<void>;
  dropConnections(): void;
  /** Serves a port; returns a function that stops it. */
  serveClients(port: ReservedPort): () => Promise<void>;
  serveHttp(port: ReservedPort): () => Promise<void>;
  serveMetrics(port: ReservedPort): () => Promise<void>;
  serveConsole(
    port: ReservedPort,
    served: { readonly handle: HttpHandler; readonly upgrade: UpgradeHandler },
  ): () => Promise<void>;
}

/** Opens the certificates for clients; undefined when no URL uses TLS. */
export async function openClientTls(config: ServerConfig, log: Log): Promise<TlsFiles | undefined> {
  const { auto } = config.clientTls;
  if (
    !auto &&
    ![
      ...config.listenClientUrls,
      ...config.listenClientHttpUrls,
      ...config.listenMetricsUrls,
      ...config.listenConsoleUrls,
    ].some(isSecureUrl)
  )
    return undefined;
  const { loadClientTlsFiles } = await import('./tls-setup.ts');
  return loadClientTlsFiles(config, log);
}

/**
 * Opens the certificates for peers, for listening and connecting; undefined without certificates.
 */
export async function openPeerTls(config: ServerConfig, log: Log): Promise<TlsFiles | undefined> {
  const { certFile, keyFile, auto } = config.peerTls;
  if (certFile === '' && keyFile === '' && !auto) return undefined;
  const { loadPeerTlsFiles } = await import('./tls-setup.ts');
  return loadPeerTlsFiles(config, log);
}

export interface ClientServerOptions {
  readonly options: ServerOptions;
  readonly member: Member;
  readonly table: GrpcHandlerTable;
  readonly metrics: ServerMetrics;
  readonly tls: TlsFiles | undefined;
  readonly tracing: Tracing | undefined;
  readonly audit: AuditLog | undefined;
  readonly times: RevisionTimes;
  readonly clients: ClientTable;
}

export async function openClientServer(parts: ClientServerOptions): Promise<ClientServer> {
  const { options, member, table, metrics, tls, tracing, audit, times, clients } = parts;
  const { config, clock, log } = options;
  // The gRPC server modules are imported lazily, since only members that listen on a port need them.
  const onHandlerError = createHandlerErrorCallback(log, options.onFatal);
  const [{ GrpcServer }, { ClientListener }] = await Promise.all([
    import('../../wire/server/server-call.ts'),
    import('../../wire/server/listener.ts'),
  ]);
  const requestLog = new SlowRequestLog(metrics.observer(), {
    log,
    clock,
    slowMs: config.warningUnaryRequestMs,
    slowApplyMs: config.warningApplyMs,
    showsKeys: config.logRequestKeys,
    applyBeganMs: () => member.applyBeganMs,
    onSlowRead: () => member.slowApplies++,
  });
  const observer = clients.over(audit === undefined ? requestLog : audit.over(requestLog));
  const clientPeriods = clients.start();
  member.onStop(() => clientPeriods.cancel());
  const limits = wireLimitsFromConfig(config, options.processMetrics);
  const grpc = new GrpcServer({
    table,
    limits,
    clock,
    observer,
    tracer: tracing?.tracer,
    onWorked: (ms) => options.runtimeMetrics?.turns.note('requests', ms),
    onHandlerError,
  });
  const noGrpc = new GrpcServer({ table: new GrpcHandlerTable(), limits, clock, onHandlerError });
  let state: 'starting' | 'serving' | 'draining' = 'starting';
  const servesClients = (): boolean => state === 'serving' && !member.stopped;
  const { routes, upgrade } = await createHttpRoutes({
    options,
    member,
    table,
    metrics,
    observer,
    tracing,
    onHandlerError,
    times,
    servesClients,
  });
  // Metrics ports check that a client's certificate matches its address, as in etcd; client ports
  // do not.
  const nameLookup =
    tls === undefined || config.clientTls.skipClientSanVerification
      ? undefined
      : (await import('../peer/resolve.ts')).createPeerDnsLookup(() => clock.mono());
  const secured = (port: ReservedPort): { readonly tls: ListenerTls | undefined; readonly plainToo: boolean } => ({
    tls: isSecureUrl(port.url) ? tls?.listenerTls() : undefined,
    plainToo: port.plainToo,
  });
  const securedMetrics = (port: ReservedPort): ListenerTls | undefined =>
    isSecureUrl(port.url) ? tls?.listenerTls(nameLookup) : undefined;
  const http = createClientHttpHandler(routes);
  const grpcOnly = config.listenClientHttpUrls.length > 0;
  const http1Only = true;
  const settleMs = drainBaseMs + 2 * config.electionMs;
  const listeners: ClientListener[] = [];
  const common = { log, shared: processConnections(config, options.processMetrics) };
  metrics.registry.read(
    'tsetcd_connections',
    'gauge',
    'Open connections that count against the limit.',
    () => common.shared.open,
  );
  metrics.registry.read(
    'tsetcd_connections_max',
    'gauge',
    'Connections above which new clients are refused.',
    () => limits.connectionsMax,
  );
  const serveClientServer = (port: ReservedPort, listener: ClientListener): (() => Promise<void>) => {
    if (state === 'starting') state = 'serving';
    listeners.push(listener);
    return serve(port, listener, graceMs);
  };
  return {
    async drain() {
      state = 'draining';
      await Promise.all(listeners.map((listener) => listener.finishCalls(settleMs)));
    },
    dropConnections() {
      for (const listener of listeners) listener.dropConnections();
    },
    serveClients: (port) =>
      serveClientServer(port, new ClientListener({ ...common, grpc, http, upgrade, grpcOnly, ...secured(port) })),
    // With TLS, a client may use HTTP/2, as in etcd.
    serveHttp: (port) =>
      serveClientServer(
        port,
        new ClientListener({
          ...common,
          grpc: noGrpc,
          http,
          upgrade,
          http1Only: !isSecureUrl(port.url),
          ...secured(port),
        }),
      ),
    serveMetrics: (port) =>
      serve(
        port,
        new ClientListener({
          ...common,
          grpc: noGrpc,
          http: createMetricsHttpHandler(routes),
          shareMax: metricsShare,
          http1Only,
          tls: securedMetrics(port),
          plainToo: port.plainToo,
        }),
        0,
      ),
    // Browsers use HTTP/2 only with TLS.
    serveConsole: (port, { handle, upgrade: toSocket }) =>
      serve(
        port,
        new ClientListener({
          ...common,
          grpc: noGrpc,
          http: handle,
          upgrade: toSocket,
          http1Only: !isSecureUrl(port.url),
          ...secured(port),
        }),
        0,
      ),
  };
}

/** The share of V8's maximum heap that large JSON responses may use while they are sent. */
const jsonHeapShare = 0.25;

interface PageParts extends Omit<ClientServerOptions, 'tls' | 'clients' | 'audit'> {
  readonly observer: GrpcCallObserver;
  readonly servesClients: () => boolean;
  readonly onHandlerError: (error: unknown) => void;
}

/** Creates the HTTP handlers: health, metrics, profiles, and the JSON gateway, including its WebSocket support. */
async function createHttpRoutes(
  parts: PageParts,
): Promise<{ readonly routes: HttpRoutesOptions; readonly upgrade: UpgradeHandler | undefined }> {
  const { options, member, table, metrics, observer, tracing, onHandlerError, times } = parts;
  const { config, clock, log, runtime } = options;
  const gateway = config.enableGrpcGateway
    ? new JsonGateway({
        table,
        clock,
        auth: member.auth,
        requestBytesMax: wireLimitsFromConfig(config).recvMessageBytesMax,
        heldBytesMax: (options.runtimeMetrics?.heap().limit ?? Infinity) * jsonHeapShare,
        observer,
        tracer: tracing?.tracer,
        onHandlerError,
      })
    : undefined;
  const upgrade: UpgradeHandler | undefined =
    gateway === undefined
      ? undefined
      : (request, socket, head) => {
          if (mayUpgradeToWebSocket(request, routes)) upgradeGatewayWebSocket(gateway, request, socket, head);
          else socket.end('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n');
        };
  const debugs = config.enablePprof || config.logLevel === 'debug';
  const profiles =
    !debugs || options.logLevel === undefined
      ? undefined
      : (await import('../http/pprof.ts')).createPprofHandler({ argv: runtime.argv, log: options.logLevel });
  const routes: HttpRoutesOptions = {
    member,
    gateway: gateway === undefined ? undefined : (request, response) => gateway.handle(request, response),
    serverVersion: etcdServerVersion,
    health: new HealthPages(member, log, metrics.health, parts.servesClients, parts.options.checkReadiness),
    metrics: () => metrics.text(),
    log,
    cors: config.cors,
    hostWhitelist: config.hostWhitelist,
    advertiseClientUrls: config.advertiseClientUrls,
    argv: runtime.argv,
    profiles,
    revisionAt: (query) => times.answer(query),
    vars: options.debugVars,
  };
  return { routes, upgrade };
}

function serve(port: ReservedPort, listener: ClientListener, grace: number): () => Promise<void> {
  listener.serve(port);
  return () => listener.close(grace);
}

/** Opens the client ports. */
export function serveClients(clientServer: ClientServer, ports: MemberPorts, log: Log, undo: CleanupStack): void {
  const insecurely = 'serving client traffic insecurely; this is strongly discouraged!';
  const serving = (port: ReservedPort): string =>
    isSecureUrl(port.url) ? 'serving client traffic securely' : insecurely;
  for (const port of ports.client) {
    log.info('ready to serve client requests');
    undo.push(withCloseLogging(log, port, clientServer.serveClients(port)));
    if (port.plainToo)
      log.info(insecurely, {
        traffic: ports.http.length > 0 ? 'grpc' : 'grpc+http',
        address: formatListenAddress(port.url),
      });
    log.info(serving(port), {
      traffic: ports.http.length > 0 ? 'grpc' : 'grpc+http',
      address: formatListenAddress(port.url),
    });
  }
  for (const port of ports.http) {
    log.info('ready to serve client requests');
    undo.push(clientServer.serveHttp(port));
    log.info(serving(port), { traffic: 'http', address: formatListenAddress(port.url) });
  }
}

/** Wraps `close` with etcd's log lines. */
function withCloseLogging(log: Log, port: ReservedPort, close: () => Promise<void>): () => Promise<void> {
  const secure = isSecureUrl(port.url) ? 'secure' : 'insecure';
  return async () => {
    log.info(`stopping ${secure} grpc server`, { address: formatListenAddress(port.url) });
    await close();
    log.info(`stopped ${secure} grpc server`, { address: formatListenAddress(port.url) });
  };
}

/** Serves a peer port; returns a function that stops it. */
export async function openPeerServer(
  options: ServerOptions,
  tls: TlsFiles | undefined,
  handler: HttpHandler,
): Promise<(port: ReservedPort) => () => Promise<void>> {
  const { config, clock, log } = options;
  const [{ GrpcServer }, { ClientListener }] = await Promise.all([
    import('../../wire/server/server-call.ts'),
    import('../../wire/server/listener.ts'),
  ]);
  const grpc = new GrpcServer({
    table: new GrpcHandlerTable(),
    limits: wireLimitsFromConfig(config, options.processMetrics),
    clock,
  });
  // With a low descriptor limit, peers and clients share one connection limit, so that the log can still open its
  // files.
  const shared = hasAmpleFileDescriptors(options.processMetrics?.maxFds() ?? 0)
    ? { open: 0 }
    : processConnections(config, options.processMetrics);
  const common = { grpc, log, shared, ownConnections: reservedPeerConnections, idleMs: peerIdleMs };
  const lookup =
    tls === undefined || config.peerTls.skipClientSanVerification
      ? undefined
      : (await import('../peer/resolve.ts')).createPeerDnsLookup(() => clock.mono());
  return (port) => {
    const secured = isSecureUrl(port.url) ? tls?.listenerTls(lookup) : undefined;
    return serve(
      port,
      new ClientListener({
        ...common,
        http: handler,
        http1Only: true,
        endpoint: 'peer',
        tls: secured,
        plainToo: port.plainToo,
      }),
      0,
    );
  };
}

/** Handles peer requests until this member has loaded its data. */
export function startupPeerHandler(backend: Pick<Backend, 'entries'>): HttpHandler {
  const hasServed = readStoredMembers(backend).some((m) => m.clientUrls.length > 0);
  return (_request, response) =>
    sendHttpResponse(response, 503, plainTextContentType, hasServed ? peerStartingMessage : peerStartingEmptyMessage);
}

/** The limits for clients, according to the member's flags. */
export function wireLimitsFromConfig(config: ServerConfig, processMetrics?: ProcessMetricsSource): WireLimits {
  const descriptors = processMetrics?.maxFds() ?? 0;
  return {
    ...wireLimitsFromFlags({
      concurrentStreams: config.maxConcurrentStreams,
      keepaliveMinMs: config.grpcKeepaliveMinMs,
      keepaliveIntervalMs: config.grpcKeepaliveIntervalMs,
      keepaliveTimeoutMs: config.grpcKeepaliveTimeoutMs,
    }),
    connectionsMax: clientLimitWithPeerPorts(config.listenPeerUrls.length, descriptors),
    recvMessageBytesMax: config.maxRequestBytes + 512 * 1024,
    // This is the default, unless the memory limit is low.
    blockedBytesMax: 2 * config.bufferBytes,
  };
}

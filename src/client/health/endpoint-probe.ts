/** Probes one endpoint as a client would, and diagnoses why it is not serving. */
import type { X509Certificate } from 'node:crypto';
import { request as httpRequest, type ClientRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { isIP } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { clampTimerDelay } from '../../base/timer-delay.ts';
import type { StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { Maintenance } from '../../api/gen/methods.ts';
import { Code, RpcError, formatGrpcStatus } from '../../api/status.ts';
import {
  canonicalEndpointAddress,
  splitTcpAddress,
  expectedServerName,
  type ChannelTarget,
} from '../../wire/client/channel-options.ts';
import { ClientTlsContext, preventChainLoop } from '../../wire/client/client-tls.ts';
import { Client } from '../client.ts';
import { etcdErrorName } from '../errors.ts';
import { keyUsageLimit } from '../../base/tls-info.ts';
import { ScrapedMetrics } from './metrics-text.ts';
import { parseEndpoint, type ClientOptions } from '../options.ts';
import { waitAtMost } from '../timers.ts';
import { describeInvalidPort, parseMemberUrl, portMax } from '../../base/text/member-url.ts';
import { tlsServerName, bracketHost } from '../../base/host-port.ts';
import { describeDialErrors, hostLookupOptions } from '../../wire/dial/host-lookup.ts';

/** Why an endpoint cannot be used. `login`: it answers, but requires a login. */
export type ProbeFailureKind =
  | 'invalid-address'
  | 'unknown-name'
  | 'refused'
  | 'silent'
  | 'needs-tls'
  | 'speaks-plain'
  | 'certificate'
  | 'client-certificate'
  | 'peer-port'
  | 'not-etcd'
  | 'failing'
  | 'login';

export interface ProbeFailure {
  readonly kind: ProbeFailureKind;
  readonly text: string;
  /** An endpoint to suggest to the user in place of the one that failed. */
  readonly instead?: string | undefined;
  /** Set if the endpoint accepts connections but never responds, which means that the process hangs. */
  readonly hangs?: boolean | undefined;
  /**
   * Set if an HTTP request got a response but a gRPC call did not. Behind a load balancer, the two may have reached
   * different members.
   */
  readonly isCallUnanswered?: boolean | undefined;
}

export const isProbeUnanswered = (failure: ProbeFailure | undefined): boolean =>
  failure?.hangs === true || failure?.isCallUnanswered === true;

export interface CertValidityPeriod {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The result of checking one endpoint. */
export interface EndpointProbe {
  readonly endpoint: string;
  /** Scheme and address in a normal form, to recognise an endpoint that is written in two ways. */
  readonly address: string;
  /** The endpoint's host name or IP address; empty for a Unix socket. */
  readonly host: string;
  readonly secure: boolean;
  /** Given by the user, rather than advertised by a member. */
  readonly given: boolean;
  readonly failure?: ProbeFailure | undefined;
  readonly status?: StatusResponse | undefined;
  /**
   * How far the member's clock is ahead of this machine's, in ms. This is the smallest skew that is consistent with the
   * response. Absent if the member sent no time.
   */
  readonly clockAheadMs?: number | undefined;
  readonly certificate?: CertValidityPeriod | undefined;
  /** Present even when the login is refused, since members serve their metrics without a login. */
  readonly metrics?: ScrapedMetrics | undefined;
  /** How long the member that sent the metrics has been running, by its own clock, ms. */
  readonly upMs?: number | undefined;
  /** The ids in this member's member list. Fetched only from leaders, and only if several members claim leadership. */
  readonly knownMembers?: readonly bigint[] | undefined;
}

/** Maximum size of an HTTP response. The metrics of a busy member take a few hundred kilobytes. */
const bodyBytesMax = 16 * 1024 * 1024;

export interface ProbeOptions {
  readonly client: ClientOptions;
  /** Timeout of one probe, ms. */
  readonly probeTimeoutMs: number;
  /** Looks up a host name; rejects when it has no address. */
  readonly lookup: (host: string) => Promise<unknown>;
}

export interface HttpProbe {
  readonly certificate?: CertValidityPeriod | undefined;
  readonly clockAheadMs?: number | undefined;
  readonly code?: number | undefined;
  readonly body?: string | undefined;
  readonly failure?: ProbeFailure | undefined;
}

export function certValidityPeriod(certificate: X509Certificate): CertValidityPeriod {
  return { fromMs: Date.parse(certificate.validFrom), untilMs: Date.parse(certificate.validTo) };
}

export async function probeEndpoint(
  endpoint: string,
  given: boolean,
  probeOptions: ProbeOptions,
): Promise<EndpointProbe> {
  const target = parseEndpoint(endpoint, probeOptions.client.tls !== undefined);
  const host = target.unix ? '' : splitTcpAddress(target.address).host;
  const about = { endpoint, address: canonicalEndpointAddress(target), host, secure: target.secure, given };
  if (host !== '' && isIP(host) === 0 && !(await isHostResolvable(host, probeOptions)))
    return { ...about, failure: { kind: 'unknown-name', text: `the name ${host} does not resolve` } };
  const invalid = findInvalidAddress(target);
  if (invalid !== undefined) return { ...about, failure: invalid };
  const stop = new AbortController();
  const status = fetchStatus(endpoint, probeOptions, stop.signal);
  const first = await probeHttp(target, '/metrics', probeOptions);
  // The connection was refused, so abort the status call, which would otherwise retry until its timeout.
  if (first.failure?.kind === 'refused') stop.abort();
  const answer = await status;
  // Calls hang on a member that has just lost its peers, and the metrics scraped before the call do not show that loss
  // yet. So if the status call timed out, scrape the metrics again.
  const isOld = first.code === 200 && answer instanceof RpcError && answer.code === Code.DeadlineExceeded;
  const http = isOld ? await probeHttp(target, '/metrics', probeOptions) : first;
  const { certificate, clockAheadMs } = http;
  const read = http.code === 200 ? new ScrapedMetrics(http.body ?? '') : undefined;
  const metrics = read?.size === 0 ? undefined : read;
  const startedSeconds = metrics?.sum('process_start_time_seconds');
  const upMs = startedSeconds === undefined ? undefined : Date.now() + (clockAheadMs ?? 0) - startedSeconds * 1000;
  const seen = { ...about, certificate, clockAheadMs, metrics, upMs };
  if (answer instanceof Error)
    return { ...seen, failure: await diagnoseProbeFailure(target, http, answer, probeOptions) };
  return { ...seen, status: answer };
}

/** Finds an endpoint to which no connection can even be attempted. */
function findInvalidAddress({ text, address, unix }: ChannelTarget): ProbeFailure | undefined {
  const { port } = splitTcpAddress(address);
  if (!unix && Number.isInteger(port) && port >= 0 && port <= portMax) return undefined;
  const parsed = parseMemberUrl(unix ? text : `http://${address}`);
  if (parsed.kind === 'unix') return undefined;
  return { kind: 'invalid-address', text: parsed.kind === 'undialable' ? parsed.reason : describeInvalidPort(port) };
}

/** Whether a host name resolves. A lookup that times out counts as true, since the name may still have an address. */
export async function isHostResolvable(host: string, { lookup, probeTimeoutMs }: ProbeOptions): Promise<boolean> {
  const found = lookup(host).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOTFOUND' && error.code !== 'ENODATA',
  );
  return (await waitAtMost(probeTimeoutMs, found)) ?? true;
}

async function fetchStatus(
  endpoint: string,
  { client: options, probeTimeoutMs }: ProbeOptions,
  signal: AbortSignal,
): Promise<StatusResponse | RpcError> {
  const client = new Client({ ...options, endpoints: [endpoint], connectTimeoutMs: probeTimeoutMs, failFast: true });
  try {
    return await client.call(Maintenance.status, {}, { timeoutMs: probeTimeoutMs, signal });
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return error;
  } finally {
    client.close();
  }
}

async function diagnoseProbeFailure(
  target: ChannelTarget,
  http: HttpProbe,
  error: RpcError,
  probeOptions: ProbeOptions,
): Promise<ProbeFailure> {
  const reason = etcdErrorName(error.status);
  if (reason === 'userEmpty' || reason === 'permissionDenied' || reason === 'invalidAuthToken')
    return { kind: 'login', text: error.message };
  if (http.failure?.kind === 'failing' || (!target.secure && http.failure === undefined)) {
    const other = await probeHttp({ ...target, secure: !target.secure }, '/version', probeOptions);
    if (!target.secure && other.certificate !== undefined)
      return { kind: 'needs-tls', text: 'it requires TLS, but the endpoint does not use it' };
    if (target.secure && other.code !== undefined)
      return { kind: 'speaks-plain', text: 'it does not support TLS, but the endpoint uses it' };
  }
  if (http.failure !== undefined) return http.failure;
  const { body = '' } = await probeHttp(target, '/members', probeOptions);
  if (body.includes('"peerURLs"'))
    return { kind: 'peer-port', text: 'this is the peer port', instead: findClientUrl(target, body) };
  if (http.code !== 200 || !(http.body ?? '').includes('etcd_'))
    return { kind: 'not-etcd', text: 'the service at this address is not etcd' };
  return { kind: 'failing', text: describeProbeError(error), isCallUnanswered: error.code === Code.DeadlineExceeded };
}

/**
 * Finds the client URL of the member with this peer URL, in the member list that is served on the peer port. If no
 * member is listed under this URL, returns the client URL of any member.
 */
function findClientUrl(target: ChannelTarget, list: string): string | undefined {
  const members = [...list.matchAll(/"peerURLs":\[([^\]]*)\][^\]]*"clientURLs":\["([^"\\]+)"/g)];
  const parseUrls = (text = ''): string[] =>
    text
      .replaceAll('"', '')
      .split(',')
      .flatMap((url) => toPeerTarget(url) ?? [])
      .map(canonicalEndpointAddress);
  return (
    members.find(([, peerUrls]) => parseUrls(peerUrls).includes(canonicalEndpointAddress(target))) ?? members[0]
  )?.[2];
}

/** The target for HTTP requests to a peer URL; undefined if it cannot be dialled. */
export function toPeerTarget(url: string): ChannelTarget | undefined {
  const at = parseMemberUrl(url);
  if (at.kind === 'undialable') return undefined;
  const address = at.kind === 'unix' ? at.path : `${bracketHost(at.host)}:${at.port}`;
  return { text: url, address, secure: at.isSecure, unix: at.kind === 'unix' };
}

function describeProbeError(error: RpcError): string {
  if (etcdErrorName(error.status) !== 'unknown') return error.message;
  return error.code === Code.DeadlineExceeded ? 'context deadline exceeded' : formatGrpcStatus(error);
}

export function probeHttp(
  target: ChannelTarget,
  path: string,
  { client, probeTimeoutMs }: Pick<ProbeOptions, 'client' | 'probeTimeoutMs'>,
): Promise<HttpProbe> {
  const invalid = findInvalidAddress(target);
  if (invalid !== undefined) return Promise.resolve({ failure: invalid });
  let tls: ClientTlsContext | undefined;
  try {
    tls = target.secure ? new ClientTlsContext(client.tls) : undefined;
  } catch (error) {
    return Promise.resolve({ failure: classifyConnectionError(error as Error, target.secure, probeTimeoutMs) });
  }
  const where = target.unix ? { socketPath: target.address } : splitTcpAddress(target.address);
  // Start the timeout after loading the system's CA certificates, which is slow on a busy machine.
  const signal = AbortSignal.timeout(clampTimerDelay(probeTimeoutMs));
  const options: RequestOptions = { ...where, ...hostLookupOptions, path, agent: false, signal };
  const beganMs = Date.now();
  let certificate: CertValidityPeriod | undefined;
  let isConnected = false;
  return new Promise((resolve) => {
    const failed = (error: Error): void => {
      const failure = classifyConnectionError(error, target.secure, probeTimeoutMs);
      resolve({
        certificate,
        failure: failure.kind === 'silent' && isConnected ? { ...failure, hangs: true } : failure,
      });
    };
    // Turn off Node's automatic certificate check. The code below verifies the certificate by the same rules as for
    // gRPC calls.
    const servername = 'host' in where ? tlsServerName(where.host) : undefined;
    const secure = {
      ...options,
      servername,
      secureContext: tls?.context,
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    };
    let request: ClientRequest;
    try {
      request = tls === undefined ? httpRequest(options) : httpsRequest(secure);
    } catch (error) {
      // Node refuses a host that is not valid in a header.
      return resolve({ failure: { kind: 'invalid-address', text: (error as Error).message } });
    }
    request.on('error', failed);
    request.on('socket', (socket) => {
      preventChainLoop(describeDialErrors(socket)).once('connect', () => (isConnected = true));
      socket.once('secureConnect', () => {
        // Use the legacy certificate object, since Node returns a socket's X509Certificate only once.
        const shown = (socket as TLSSocket).getPeerCertificate();
        certificate = { fromMs: Date.parse(shown.valid_from), untilMs: Date.parse(shown.valid_to) };
        const problem =
          client.tls?.insecureSkipVerify === true
            ? undefined
            : tls?.findCertificateProblem(socket as TLSSocket, expectedServerName(target));
        if (problem === undefined) return;
        resolve({
          certificate,
          failure: { kind: 'certificate', text: problem.replace(/^tls: failed to verify certificate: /, '') },
        });
        request.destroy();
      });
    });
    request.on('response', (response) => {
      const clockAheadMs = estimateClockSkewMs(response, beganMs, Date.now());
      readText(response).then(
        (body) => resolve({ certificate, clockAheadMs, code: response.statusCode, body }),
        failed,
      );
    });
    request.end();
  });
}

async function readText(response: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of response as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > bodyBytesMax) throw new Error(`the response is longer than ${bodyBytesMax} bytes`);
    parts.push(part);
  }
  return Buffer.concat(parts).toString('utf8');
}

/**
 * Estimates the member's clock skew from the `Date` header. The header has a resolution of one second and was written
 * at an unknown time between request and response, so this returns the smallest skew that is consistent with it.
 */
function estimateClockSkewMs({ headers }: IncomingMessage, beganMs: number, endedMs: number): number | undefined {
  const date = Date.parse(headers.date ?? '');
  if (Number.isNaN(date)) return undefined;
  if (date > endedMs) return date - endedMs;
  return date + 1000 < beganMs ? date + 1000 - beganMs : 0;
}

function classifyConnectionError(error: NodeJS.ErrnoException, secure: boolean, probeTimeoutMs: number): ProbeFailure {
  const code = error.code ?? '';
  // For a name with several addresses, the error contains one error for each address.
  const [first] = error instanceof AggregateError ? (error.errors as NodeJS.ErrnoException[]) : [];
  if (code === 'ECONNREFUSED' || code === 'ENOENT' || first?.code === 'ECONNREFUSED')
    return { kind: 'refused', text: 'nothing listens there (connection refused)' };
  if (error.name === 'AbortError' || error.name === 'TimeoutError')
    return { kind: 'silent', text: `no answer within ${probeTimeoutMs / 1000} s` };
  if (code === 'ETIMEDOUT' || code === 'EHOSTUNREACH' || code === 'ENETUNREACH')
    return { kind: 'silent', text: `unreachable (${code})` };
  if (/KEY_USAGE_BIT_INCORRECT/.test(`${code} ${error.message}`))
    return { kind: 'certificate', text: `its certificate is refused: ${keyUsageLimit.cause}` };
  if (secure && /alert/i.test(`${code} ${error.message}`))
    return { kind: 'client-certificate', text: 'it rejects the client certificate, or requires one' };
  return { kind: 'failing', text: error.message };
}

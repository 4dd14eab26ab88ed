/** HTTP routes of the client and metrics ports. */
import { constants, gzip } from 'node:zlib';
import { errors, type Status } from '../../api/status.ts';
import type { Log } from '../../base/log.ts';
import { type HttpHandler, type HttpRequest, type HttpResponse, percentDecodePath } from '../../wire/http/http.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import {
  plainTextContentType,
  prometheusContentType,
  rejectDisallowedMethod,
  sendHttpResponse,
  sendTextResponse,
} from '../../wire/http/http-responses.ts';
import { formatVersionResponse } from '../membership/member-json.ts';
import type { HealthPages } from './health.ts';
import { kvPathPrefix } from './kv-request.ts';
import { allowsAnyOrigin, isFromForeignPage, isHostListed, isListedOrigin, type OriginRules } from './origins.ts';

export interface HttpRoutesOptions extends OriginRules {
  readonly member: MemberFacade;
  readonly serverVersion: string;
  readonly health: HealthPages;
  /** Returns the metrics in Prometheus' text format. */
  readonly metrics: () => string;
  readonly log: Log;
  /** Answers `/v3/…` and `/kv/…`, if the JSON gateway is enabled. */
  readonly gateway?: HttpHandler | undefined;
  readonly argv: readonly string[];
  /** Answers `/debug/pprof/…` and `/debug/log/level`, if enabled. */
  readonly profiles?: HttpHandler | undefined;
  /** Returns the JSON response that gives the revision at the time in `query`; undefined if that time is invalid. */
  readonly revisionAt?: ((query: URLSearchParams) => string | undefined) | undefined;
  /** Additional values for `/debug/vars`. */
  readonly vars?: (() => Readonly<Record<string, unknown>>) | undefined;
}

/** A browser must not render, run or store a value. Pages that `--cors` allows may use conditional requests. */
const kvHeaders = {
  'x-content-type-options': 'nosniff',
  'content-security-policy': "default-src 'none'; sandbox",
  'cache-control': 'no-store',
  'access-control-allow-headers': 'accept, content-type, authorization, if-match, if-none-match',
  'access-control-expose-headers': 'etag',
};

/** Handles HTTP requests on the client port. */
export function createClientHttpHandler(options: HttpRoutesOptions): HttpHandler {
  const { cors, hostWhitelist, health, log } = options;
  const gatewayPath = options.gateway === undefined ? undefined : '/v3';
  const anyHost = hostWhitelist.includes('*');
  return (request, raw) => {
    if (rejectInvalidPath(request, raw)) return;
    if (!request.secure && !anyHost && !isHostListed(request.host, hostWhitelist)) {
      log.warn('rejecting HTTP request to prevent DNS rebinding attacks', { host: request.host });
      sendHttpResponse(raw, 421, plainTextContentType, unknownHost);
      return;
    }
    if (isFromForeignPage(request, options)) {
      log.warn('rejecting HTTP request from a foreign origin', { origin: request.headers.get('origin') ?? '' });
      sendHttpResponse(raw, 403, plainTextContentType, '403 origin not allowed: list it in --cors\n');
      return;
    }
    const serveKv = request.path.startsWith(kvPathPrefix) ? options.gateway : undefined;
    const response = withHeaders(raw, { ...corsHeaders(request, cors), ...(serveKv && kvHeaders) });
    if (request.method === 'OPTIONS') {
      response.head(200, {});
      response.end();
      return;
    }
    // In a key, `//` and `..` are ordinary bytes.
    if (serveKv !== undefined) return serveKv(request, response);
    if (redirectToCleanPath(request, response, gatewayPath)) return;
    const { path, query } = parseRequestTarget(request.path);
    if (health.serve(path, query, request, response)) return;
    switch (path) {
      case '/metrics':
        serveMetrics(options, request, response);
        return;
      case '/version':
        if (!rejectDisallowedMethod(request, response))
          sendHttpResponse(response, 200, 'application/json', formatVersionResponse(options));
        return;
      case '/revision':
        if (!rejectDisallowedMethod(request, response)) serveRevision(options, query, response);
        return;
      case '/debug/vars':
        if (!rejectDisallowedMethod(request, response))
          sendHttpResponse(response, 200, 'application/json; charset=utf-8', debugVars(options));
        return;
    }
    if (options.gateway !== undefined && (path.startsWith('/v3/') || path.startsWith('/v3beta/'))) {
      options.gateway(request, response);
      return;
    }
    if (options.profiles !== undefined && (path.startsWith('/debug/pprof/') || path === '/debug/log/level')) {
      options.profiles(request, response);
      return;
    }
    notFound(response);
  };
}

/** Handles HTTP requests on a metrics port, which serves only metrics and health checks. */
export function createMetricsHttpHandler(options: HttpRoutesOptions): HttpHandler {
  return (request, response) => {
    if (rejectInvalidPath(request, response) || redirectToCleanPath(request, response, undefined)) return;
    const { path, query } = parseRequestTarget(request.path);
    if (options.health.serve(path, query, request, response)) return;
    if (path === '/metrics') serveMetrics(options, request, response);
    else notFound(response);
  };
}

/** Rejects a path with invalid percent-encoding before any other check, as Go's HTTP server does. */
function rejectInvalidPath(request: HttpRequest, response: HttpResponse): boolean {
  if (!/%(?![0-9a-fA-F]{2})/.test(splitRawTarget(request.path).path)) return false;
  sendHttpResponse(response, 400, plainTextContentType, '400 Bad Request', { connection: 'close' });
  return true;
}

/**
 * Redirects as Go's router does: from a path with `//`, `.` or `..` to its normalized form, and from `folder` to
 * `folder/`. Returns whether it has sent a redirect.
 * @param folder  the root of a subtree of routes, without the trailing slash
 */
function redirectToCleanPath(request: HttpRequest, response: HttpResponse, folder: string | undefined): boolean {
  const { path, rest } = splitRawTarget(request.path);
  if (path !== folder && !/\/\/|\/\.\.?(?:\/|$)/.test(path)) return false;
  // Only the part before a key is normalized.
  const kvAt = path.indexOf(kvPathPrefix);
  const clean = kvAt > 0 && cleanPath(path.slice(0, kvAt)) === '/' ? path.slice(kvAt) : cleanPath(path);
  const location = (path === folder ? `${path}/` : clean) + rest;
  const page = request.method === 'GET' || request.method === 'HEAD';
  response.head(307, { ...(page ? { 'content-type': 'text/html; charset=utf-8' } : {}), location });
  response.end(request.method === 'GET' ? `<a href="${escapeHtml(location)}">Temporary Redirect</a>.\n\n` : '');
  return true;
}

function cleanPath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '' || part === '.') continue;
    if (part === '..') parts.pop();
    else parts.push(part);
  }
  const clean = `/${parts.join('/')}`;
  return clean !== '/' && path.endsWith('/') ? `${clean}/` : clean;
}

const escapeHtml = (text: string): string =>
  text
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&#34;')
    .replaceAll("'", '&#39;');

function serveMetrics(options: HttpRoutesOptions, request: HttpRequest, response: HttpResponse): void {
  const text = options.metrics();
  const plain = (): void => sendHttpResponse(response, 200, prometheusContentType, text);
  if (!acceptsGzip(request.headers.get('accept-encoding') ?? '')) return plain();
  gzip(text, { level: constants.Z_BEST_SPEED }, (error, zipped) => {
    if (error !== null) return plain();
    sendHttpResponse(response, 200, prometheusContentType, zipped, { 'content-encoding': 'gzip' });
  });
}

/** Whether `Accept-Encoding` allows gzip; `gzip;q=0` does not. */
function acceptsGzip(accepted: string): boolean {
  return accepted.split(',').some((one) => /^\s*gzip\s*(;(?!\s*q=0(\.0*)?\s*$).*)?$/i.test(one));
}

/**
 * Responds with the revision at a given time, after a linearizable read: a member that was paused or partitioned does
 * not know what the others have written since.
 */
function serveRevision(
  { member, revisionAt }: HttpRoutesOptions,
  query: URLSearchParams,
  response: HttpResponse,
): void {
  const now = revisionAt?.(query);
  if (revisionAt === undefined || now === undefined) {
    sendHttpResponse(
      response,
      400,
      plainTextContentType,
      'specify a time with ?ago=SECONDS (before now) or ?at=SECONDS (Unix time)\n',
    );
    return;
  }
  const ago = Number(query.get('ago'));
  const requestedMs = member.clock.mono();
  const answer = (error: Status | undefined): void => {
    if (error === errors.leaderChanged) return member.linearizableRead(answer);
    if (error !== undefined) {
      const refusal = { ...(JSON.parse(now) as object), revision: 0, inDoubt: true, isBehind: true };
      return sendHttpResponse(response, 200, 'application/json', `${JSON.stringify(refusal)}\n`);
    }
    // `ago` counts seconds back from the request's arrival, so add the time that the linearizable read took. Round
    // down, since revision times have a resolution of one second.
    if (query.has('ago')) query.set('ago', String(ago + Math.floor((member.clock.mono() - requestedMs) / 1000)));
    sendHttpResponse(response, 200, 'application/json', revisionAt(query) ?? now);
  };
  member.linearizableRead(answer);
}

function notFound(response: HttpResponse): void {
  sendTextResponse(response, 404, '404 page not found');
}

/** The parts of Go's expvar page that other programs read. */
function debugVars({ member, argv, vars: more }: HttpRoutesOptions): string {
  const status = member.raftStatus();
  const hex = (id: bigint): string => id.toString(16);
  const states = ['StateFollower', 'StateCandidate', 'StateLeader', 'StatePreCandidate'];
  const progress = Object.fromEntries(
    [...status.progress].map(([id, p]) => [
      hex(id),
      { match: p.match, next: p.next, state: `StateProgress${p.state}` },
    ]),
  );
  const raft = {
    id: hex(status.id),
    term: status.term,
    vote: hex(status.vote),
    commit: status.commit,
    lead: hex(status.lead),
    raftState: states[status.state],
    applied: status.applied,
    progress,
    leadtransferee: hex(status.leadTransferee),
  };
  const vars = { cmdline: argv, ...more?.(), 'raft.status': raft };
  return `{\n${Object.entries(vars)
    .map(([k, v]) => `${JSON.stringify(k)}: ${JSON.stringify(v)}`)
    .join(',\n')}\n}\n`;
}

/** Splits a target into its path and the query with question mark. */
function splitRawTarget(target: string): { readonly path: string; readonly rest: string } {
  const path = target.split('?')[0] ?? '';
  return { path, rest: target.slice(path.length) };
}

function parseRequestTarget(target: string): { readonly path: string; readonly query: URLSearchParams } {
  const { path, rest } = splitRawTarget(target);
  return { path: percentDecodePath(path), query: new URLSearchParams(rest) };
}

/**
 * Whether this request may be upgraded to a WebSocket, by the same rules as for other possibly cross-origin requests.
 */
export function mayUpgradeToWebSocket(request: HttpRequest, options: OriginRules & { readonly log: Log }): boolean {
  const { hostWhitelist, log } = options;
  const host = request.secure || hostWhitelist.includes('*') || isHostListed(request.host, hostWhitelist);
  if (host && !isFromForeignPage(request, options)) return true;
  log.warn('rejecting WebSocket request', { host: request.host, origin: request.headers.get('origin') ?? '' });
  return false;
}

const unknownHost = `
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Address this member by a host name that it is configured with, or by its IP address
- Start it with --host-whitelist naming this host
- Use TLS on the client URL
`;

function corsHeaders(request: HttpRequest, cors: readonly string[]): Readonly<Record<string, string>> {
  const origin = request.headers.get('origin') ?? '';
  const allowed = allowsAnyOrigin(request, cors) ? '*' : isListedOrigin(origin, cors) ? origin : undefined;
  if (allowed === undefined) return {};
  return {
    'access-control-allow-methods': 'POST, GET, OPTIONS, PUT, DELETE',
    'access-control-allow-origin': allowed,
    'access-control-allow-headers': 'accept, content-type, authorization',
  };
}

/** Wraps a response so that it always includes the additional headers. */
function withHeaders(response: HttpResponse, extra: Readonly<Record<string, string>>): HttpResponse {
  return {
    head: (status, headers) => response.head(status, { ...extra, ...headers }),
    write(chunk) {
      if (!response.headSent) response.head(200, extra);
      return response.write(chunk);
    },
    end(chunk) {
      if (!response.headSent) response.head(200, extra);
      response.end(chunk);
    },
    beginLine: response.beginLine?.bind(response),
    abort: () => response.abort(),
    get onDrain() {
      return response.onDrain;
    },
    set onDrain(fn) {
      response.onDrain = fn;
    },
    get headSent() {
      return response.headSent;
    },
    get ended() {
      return response.ended;
    },
    get bufferedBytes() {
      return response.bufferedBytes;
    },
  };
}

/**
 * HTTP on the proxy's ports: the metrics of a member and of the proxy, and health checks of both.
 */
import { markOptional } from '../../api/optional-call.ts';
import type { Log } from '../../base/log.ts';
import type { Client } from '../../client/client.ts';
import type { HttpHandler, HttpRequest, HttpResponse } from '../../wire/http/http.ts';
import {
  plainTextContentType,
  prometheusContentType,
  rejectDisallowedMethod,
  sendHttpResponse,
  sendTextResponse,
} from '../../wire/http/http-responses.ts';
import { isFromForeignPage } from '../http/origins.ts';
import { isAuthRefusal } from './credentials.ts';

/** How long to wait for a read, and for a watch to be confirmed, ms, as in etcd's proxy. */
const readTimeoutMs = 1000;
const watchTimeoutMs = 3000;

export interface ProxyRoutesOptions {
  readonly log: Log;
  /** A client for the members that answers nothing from memory. */
  readonly upstream: Client;
  readonly own: Client | undefined;
  readonly metrics: () => string;
  /** Fetches the metrics page of one member; rejects when it is unavailable. */
  readonly memberMetrics: (secure: boolean) => Promise<string>;
  /** Answers `/debug/pprof/…`, if enabled. */
  readonly profiles?: HttpHandler | undefined;
}

export function createProxyHttpHandler(pages: ProxyRoutesOptions): HttpHandler {
  return (request, response) => {
    const cut = request.path.indexOf('?');
    const path = cut < 0 ? request.path : request.path.slice(0, cut);
    switch (path) {
      case '/metrics':
        pages.memberMetrics(request.secure).then(
          (text) => sendHttpResponse(response, 200, 'text/plain; version=0.0.4', text),
          () => sendTextResponse(response, 500, 'Internal server error'),
        );
        return;
      case '/proxy/metrics':
        return sendHttpResponse(response, 200, prometheusContentType, pages.metrics());
      case '/health':
        return void serveHealth(pages, request, response, () => checkUpstreamHealth(pages.upstream));
      case '/proxy/health':
        return void serveHealth(pages, request, response, () => checkProxyHealth(pages));
    }
    if (pages.profiles === undefined || !path.startsWith('/debug/'))
      sendTextResponse(response, 404, '404 page not found');
    else if (isFromForeignPage(request, { cors: [], hostWhitelist: [] }))
      sendTextResponse(response, 403, "403 origin not allowed: use the proxy's IP address, or TLS");
    else pages.profiles(request, response);
  };
}

/** Answers a health check. `check` resolves with the problem; empty when healthy. */
async function serveHealth(
  pages: ProxyRoutesOptions,
  request: HttpRequest,
  response: HttpResponse,
  check: () => Promise<string>,
): Promise<void> {
  if (rejectDisallowedMethod(request, response)) return;
  const reason = await check();
  if (reason === '') return sendHttpResponse(response, 200, plainTextContentType, '{"health":"true","reason":""}');
  pages.log.warn('serving /health false', { reason });
  sendTextResponse(response, 503, `{"health":"false","reason":${JSON.stringify(reason)}}`);
}

async function checkUpstreamHealth(client: Client): Promise<string> {
  try {
    await client.get('a', markOptional({ timeoutMs: readTimeoutMs }));
    return '';
  } catch (error) {
    // A member checks the user of a linearizable read only after it has reached a quorum.
    if (isAuthRefusal(error)) return '';
    return `GET ERROR:${(error as Error).message}`;
  }
}

async function checkProxyHealth({ own: client, upstream }: ProxyRoutesOptions): Promise<string> {
  if (client === undefined) return 'no connection to proxy';
  // The read through the proxy itself may come from the leasing cache.
  const reason = (await Promise.all([client, upstream].map(checkUpstreamHealth))).find((problem) => problem !== '');
  if (reason !== undefined) return reason;
  const watcher = client.watch('a');
  try {
    return await new Promise<string>((resolve) => {
      const timer = setTimeout(() => resolve('WATCH TIMEOUT'), watchTimeoutMs);
      const done = (): void => {
        clearTimeout(timer);
        resolve('');
      };
      watcher.onCreated = done;
      watcher.onEnd = done;
    });
  } finally {
    watcher.onEnd = undefined;
    watcher.cancel();
  }
}

/** Helpers for HTTP requests and responses. */
import type { HttpRequest, HttpResponse } from '../wire/http/http.ts';

/** Resolves when the response can accept more data, or when the client has disconnected. */
export function waitForResponseDrain(response: HttpResponse, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.onDrain = undefined;
      signal.removeEventListener('abort', done);
      resolve();
    };
    response.onDrain = done;
    signal.addEventListener('abort', done, { once: true });
    if (signal.aborted) done();
  });
}

/** The name in a Host header, lower-case, without its port. */
export function parseHostHeader(host: string): string {
  const text = host.toLowerCase();
  return text.startsWith('[') ? text.slice(1, text.indexOf(']')) : (text.split(':')[0] ?? '');
}

/**
 * Headers that show that a proxy forwarded the request. No web page can make a browser send them, and a client that
 * forges them only loses permissions.
 */
const proxyHeaders = [
  'forwarded',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
  'x-forwarded-server',
  'x-real-ip',
  'via',
];

/** Whether a proxy forwarded the request. If so, the request's remote address is the proxy's, not the client's. */
export function isForwardedByProxy({ headers }: Pick<HttpRequest, 'headers'>): boolean {
  return proxyHeaders.some((name) => headers.has(name));
}

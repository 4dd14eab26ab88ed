/** Helpers that send a complete HTTP response. */
import type { HttpHeaders, HttpRequest, HttpResponse } from './http.ts';

export const plainTextContentType = 'text/plain; charset=utf-8';
/** The text format that Prometheus reads. */
export const prometheusContentType = 'text/plain; version=0.0.4; charset=utf-8; escaping=underscores';

export function sendHttpResponse(
  response: HttpResponse,
  status: number,
  type: string,
  body: string | Uint8Array,
  headers: HttpHeaders = {},
): void {
  response.head(status, { 'content-type': type, ...headers });
  response.end(body);
}

/** Responds with a line of text, like Go's http.Error. */
export function sendTextResponse(
  response: HttpResponse,
  status: number,
  line: string,
  headers: HttpHeaders = {},
): void {
  sendHttpResponse(response, status, plainTextContentType, `${line}\n`, {
    'x-content-type-options': 'nosniff',
    ...headers,
  });
}

/** Responds with 405 to every method except the allowed one, and returns whether it did. */
export function rejectDisallowedMethod(request: HttpRequest, response: HttpResponse, allowed = 'GET'): boolean {
  if (request.method === allowed) return false;
  sendTextResponse(response, 405, 'Method Not Allowed', { allow: allowed });
  return true;
}

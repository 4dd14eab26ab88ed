/** Decides which web pages may call the client port. Programs send no `Origin`, and are not affected. */
import { isIP } from 'node:net';
import type { HttpRequest } from '../../wire/http/http.ts';

export interface OriginRules {
  readonly cors: readonly string[];
  readonly hostWhitelist: readonly string[];
  readonly advertiseClientUrls?: readonly string[] | undefined;
}

/** Without `--cors`, any page may read these, as in etcd. They need no login either. */
const publicPathPattern = /^\/(health|version|metrics|(livez|readyz)(\/[\w-]+)?)(\?|$)/;

/** Whether a page of any origin may send this request, and read the response. */
export function allowsAnyOrigin({ path }: HttpRequest, cors: readonly string[]): boolean {
  return cors.length === 0 ? publicPathPattern.test(path) : cors.includes('*');
}

export function isListedOrigin(origin: string, cors: readonly string[]): boolean {
  return cors.some((listed) => withPort(listed) === withPort(origin));
}

/** Whether a browser sent the request for a page that is neither this member's nor allowed by `--cors`. */
export function isFromForeignPage(request: HttpRequest, rules: OriginRules): boolean {
  const { headers, host, method, path, secure } = request;
  const { cors } = rules;
  if (allowsAnyOrigin(request, cors)) return false;
  // PowerShell calls itself Mozilla too.
  const isBrowser = /^Mozilla\/(?!.*PowerShell)/.test(headers.get('user-agent') ?? '');
  const own = `${secure ? 'https' : 'http'}://${host}`;
  const mayLackOrigin = isBrowser && (method === 'GET' || method === 'HEAD') && !publicPathPattern.test(path);
  const origin = headers.get('origin') ?? (mayLackOrigin ? own : undefined);
  if (origin === undefined || isListedOrigin(origin, cors)) return false;
  // A browser sends no `Origin` with a GET for the page's own origin. A proxy may have ended TLS, and replaced `Host`.
  const pages = headers.has('origin') ? [] : [`https://${host}`, URL.parse(headers.get('referer') ?? '')?.origin];
  if (pages.some((page) => page !== undefined && isListedOrigin(page, cors))) return false;
  // TLS proves the name, also if it ends at a proxy in front of this member.
  const isOwnPage = withPort(origin) === withPort(`https://${host}`) || headers.get('sec-fetch-site') === 'same-origin';
  if (isOwnPage && origin.startsWith('https:')) return !secure && cors.length > 0;
  if (withPort(origin) !== withPort(own)) return true;
  // Libraries send the server's URL as a WebSocket's origin. A page cannot change its `User-Agent` there.
  return (isBrowser || !headers.has('upgrade')) && mayBeReboundName(host, rules);
}

/** Anybody can point a public name at this member (DNS rebinding), but not an address or a name without a dot. */
function mayBeReboundName(host: string, { hostWhitelist, advertiseClientUrls = [] }: OriginRules): boolean {
  const name = parseHostName(host);
  if (isIP(name) !== 0 || !name.includes('.')) return false;
  const advertised = advertiseClientUrls.map((url) => parseHostName(url.replace(/^[a-z]+:\/\//, '')));
  return !isHostListed(host, [...hostWhitelist, ...advertised]);
}

/** Compares host names without port, in any case. */
export function isHostListed(host: string, names: readonly string[]): boolean {
  const listed = names.map((name) => name.toLowerCase());
  return listed.includes(parseHostName(host)) || listed.includes(host.toLowerCase());
}

function parseHostName(host: string): string {
  return (host.startsWith('[') ? host.slice(1, host.indexOf(']')) : (host.split(':')[0] ?? '')).toLowerCase();
}

/** Browsers omit the scheme's default port; a value of `--cors` may contain it. */
function withPort(origin: string): string {
  const text = origin.toLowerCase();
  if (/:\d+$/.test(text)) return text;
  return text.startsWith('https:') ? `${text}:443` : text.startsWith('http:') ? `${text}:80` : text;
}

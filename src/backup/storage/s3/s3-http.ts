/**
 * Sends HTTP requests to a bucket's service, directly or through a proxy. With TLS, the proxy
 * learns only the name of the service.
 */
import { once } from 'node:events';
import * as http from 'node:http';
import * as https from 'node:https';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect, createSecureContext, type ConnectionOptions, type SecureContextOptions } from 'node:tls';
import { signatureCheckOptions } from '../../../host/platform/certificate-rules.ts';
import { BackupError } from '../../backup-error.ts';
import { preventChainLoop } from '../../../host/platform/peer-certificate.ts';

export interface S3HttpRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | undefined;
  readonly signal: AbortSignal;
}

export interface S3HttpResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface S3HttpRoute {
  /** CA certificates for the service, PEM. */
  readonly ca: string | undefined;
  readonly proxy: URL | undefined;
}

/**
 * Size limit for a response. It must fit a file part (16 MiB), and a listing page of 1000 names of 1 KiB with each byte
 * encoded as three characters.
 */
const responseBytesMax = 32 * 1024 * 1024;
/**
 * Idle connections are closed after this time, ms. Some S3 services never close them, and a long-running command opens
 * new ones for each backup.
 */
const idleMsMax = 10_000;
/**
 * If a host name has several addresses, the connect timeout for each except the last, ms. Node's default of 250 ms is
 * too short for a distant service.
 */
const autoSelectFamilyAttemptTimeout = 2000;

export class S3HttpClient {
  readonly #proxy: URL | undefined;
  readonly #trust: Pick<ConnectionOptions, 'secureContext' | 'checkServerIdentity'>;
  readonly #plain: http.Agent;
  readonly #secure: https.Agent;

  /** @param idleMs  connections that are idle for this long are closed */
  constructor({ ca, proxy }: S3HttpRoute, idleMs = idleMsMax) {
    this.#proxy = proxy;
    // Accept a server certificate that is listed directly as a CA, as Go programs do.
    const options: SecureContextOptions & { readonly allowPartialTrustChain: boolean } = {
      ca,
      allowPartialTrustChain: true,
    };
    this.#trust = {
      ...signatureCheckOptions,
      ...(ca === undefined ? {} : { secureContext: createSecureContext(options) }),
    };
    this.#plain = new http.Agent({ keepAlive: true, timeout: idleMs, autoSelectFamilyAttemptTimeout });
    this.#secure = new https.Agent({
      keepAlive: true,
      timeout: idleMs,
      autoSelectFamilyAttemptTimeout,
      ...this.#trust,
    });
  }

  /** Resolves when the response is complete, regardless of its status. Does not follow redirects. */
  async send(url: URL, { method, headers, body, signal }: S3HttpRequest): Promise<S3HttpResponse> {
    const length = body === undefined ? {} : { 'content-length': String(body.length) };
    const request = await this.#request(url, { method, signal, headers: { ...headers, ...length } });
    return new Promise((resolve, reject) => {
      request.once('socket', preventChainLoop).once('error', reject);
      request.once('response', (response) => {
        const parts: Buffer[] = [];
        let bytes = 0;
        response.on('data', (part: Buffer) => {
          parts.push(part);
          bytes += part.length;
          if (bytes > responseBytesMax)
            response.destroy(new Error(`the response has more than ${responseBytesMax} bytes`));
        });
        response.once('error', reject);
        response.once('end', () =>
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(parts) }),
        );
      });
      request.end(body);
    });
  }

  async #request(url: URL, options: Options): Promise<http.ClientRequest> {
    const proxy = this.#proxy;
    if (url.protocol === 'https:') {
      if (proxy === undefined) return https.request(url, { ...options, agent: this.#secure });
      const socket = await tunnel(proxy, url, options.signal);
      const host = url.hostname.replace(/^\[|\]$/g, '');
      const secured = connect({ ...this.#trust, socket, host, servername: isIP(host) === 0 ? host : '' });
      preventChainLoop(secured);
      // The request would report a failed handshake only as "socket hang up".
      await once(secured, 'secureConnect', { signal: options.signal }).catch((error: unknown) => {
        secured.destroy();
        throw error;
      });
      // Without an agent, Node assumes port 80, and adds it to the Host header, which is signed.
      return https.request(url, { ...options, defaultPort: 443, createConnection: () => secured });
    }
    if (proxy === undefined) return http.request(url, { ...options, agent: this.#plain });
    const headers = { ...options.headers, host: url.host, ...proxyAuthHeaders(proxy) };
    return clientFor(proxy).request(proxy, { ...options, headers, path: url.href });
  }
}

interface Options {
  readonly method: string;
  readonly signal: AbortSignal;
  readonly headers: Readonly<Record<string, string>>;
}

const clientFor = ({ protocol }: URL): typeof http | typeof https => (protocol === 'https:' ? https : http);

/**
 * Opens a connection to the service through the proxy, with CONNECT (RFC 9110 §9.3.6).
 * @throws BackupError if the proxy refuses
 */
async function tunnel(proxy: URL, { hostname, port }: URL, signal: AbortSignal): Promise<Duplex> {
  const path = `${hostname}:${port || 443}`;
  const headers = { host: path, ...proxyAuthHeaders(proxy) };
  return new Promise((resolve, reject) => {
    const request = clientFor(proxy).request(proxy, { method: 'CONNECT', path, headers, signal, agent: false });
    request.once('socket', preventChainLoop).once('error', reject);
    request.once('connect', ({ statusCode }, socket) => {
      if (statusCode === 200) return resolve(socket);
      socket.destroy();
      reject(
        new BackupError(`the proxy ${proxy.host} refuses a connection to ${path} (status ${statusCode})`, undefined, {
          reason: 'proxyRefusedConnection',
        }),
      );
    });
    request.end();
  });
}

function proxyAuthHeaders({ username, password }: URL): Readonly<Record<string, string>> {
  if (username === '') return {};
  const login = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return { 'proxy-authorization': `Basic ${Buffer.from(login).toString('base64')}` };
}

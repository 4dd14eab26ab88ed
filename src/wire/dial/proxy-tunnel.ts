/** Opens a tunnel through an HTTP proxy (RFC 9110 §9.3.6). */
import { request } from 'node:http';
import type { Socket } from 'node:net';

/**
 * Resolves when `socket`, which is connected to the proxy, leads to `authority`.
 * @param credentials  `user:password`
 */
export function openProxyTunnel(socket: Socket, authority: string, credentials: string | undefined): Promise<void> {
  const headers: Record<string, string> = { host: authority };
  if (credentials !== undefined)
    headers['proxy-authorization'] = `Basic ${Buffer.from(credentials).toString('base64')}`;
  return new Promise((resolve, reject) => {
    request({ method: 'CONNECT', path: authority, headers, createConnection: () => socket })
      .on('error', (cause) => reject(new Error(`the HTTP proxy failed: ${cause.message}`, { cause })))
      .once('connect', ({ statusCode, statusMessage }, _socket, head) => {
        if (statusCode !== 200)
          return reject(new Error(`the HTTP proxy refused CONNECT ${authority}: ${statusCode} ${statusMessage}`));
        // The server's first bytes may have arrived with the proxy's response.
        if (head.length > 0) socket.unshift(head);
        resolve();
      })
      .end();
  });
}

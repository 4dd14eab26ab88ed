/**
 * Detects running members by listening for their connection attempts. A running member keeps dialling its peers, so
 * this works even if its own current address is unknown here.
 */
import { createServer, type Server } from 'node:net';
import { toListenOptions } from '../base/host-port.ts';
import { waitAtMost } from '../client/timers.ts';

/** How long to listen, ms. Members try to connect to an unreachable peer ten times per second. */
const listenMs = 1500;

/**
 * Listens at the peer URLs of stopped members.
 *
 * @returns the URL at which a member connected; undefined when none did, or when no URL is an
 * address of this machine
 */
export async function listenForPeerConnection(
  urls: readonly string[],
  forMs: number = listenMs,
): Promise<string | undefined> {
  const servers: Server[] = [];
  // Skip unix socket URLs. Members that use them are all on this machine, where their sockets were already probed.
  const calls = urls
    .filter((url) => /^https?:/i.test(url))
    .map(
      (url) =>
        new Promise<string>((resolve) => {
          const { hostname, port, protocol } = new URL(url);
          const server = createServer((socket) => {
            socket.on('error', () => undefined);
            socket.destroy();
            resolve(url);
          });
          // The address belongs to another machine, or is already in use.
          server.on('error', () => undefined);
          server.listen(
            toListenOptions({
              host: hostname.replace(/^\[|\]$/g, ''),
              port: Number(port) || (protocol === 'https:' ? 443 : 80),
            }),
          );
          servers.push(server);
        }),
    );
  try {
    return await waitAtMost(forMs, Promise.race(calls));
  } finally {
    for (const server of servers) server.close();
  }
}

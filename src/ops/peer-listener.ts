/**
 * Detects running members by listening for their connection attempts. A running member keeps dialling its peers, so
 * this works even if its own current address is unknown here.
 */
import { createServer, type Server } from 'node:net';
import { toListenOptions } from '../base/host-port.ts';
import { waitAtMost } from '../client/timers.ts';
import { parseMemberUrl } from '../base/text/member-url.ts';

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
  const calls = urls.flatMap((url) => {
    const address = parseMemberUrl(url);
    if (address.kind !== 'tcp') return [];
    return new Promise<string>((resolve) => {
      const server = createServer((socket) => {
        socket.on('error', () => undefined);
        socket.destroy();
        resolve(url);
      });
      // The address belongs to another machine, or is already in use.
      server.on('error', () => undefined).listen(toListenOptions(address));
      servers.push(server);
    });
  });
  try {
    return await waitAtMost(forMs, Promise.race(calls));
  } finally {
    for (const server of servers) server.close();
  }
}

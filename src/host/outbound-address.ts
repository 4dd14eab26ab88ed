/**
 * Finds the local address that this machine uses to reach others. Asks the kernel's routing
 * table; nothing is sent.
 */
import { createSocket } from 'node:dgram';
import { isIP } from 'node:net';
import { lookup } from 'node:dns/promises';

export interface RouteDestination {
  readonly host: string;
  readonly port: number;
}

/** The local address for the first destination that resolves and has a route; undefined if there is none. */
export async function findOutboundAddress(destinations: readonly RouteDestination[]): Promise<string | undefined> {
  for (const destination of destinations) {
    const address = await localAddress(destination);
    if (address !== undefined) return address;
  }
  return undefined;
}

async function localAddress({ host, port }: RouteDestination): Promise<string | undefined> {
  const address = isIP(host) === 0 ? (await lookup(host).catch(() => undefined))?.address : host;
  if (address === undefined) return undefined;
  const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
  try {
    return await new Promise<string | undefined>((resolve) => {
      socket.once('error', () => resolve(undefined));
      socket.connect(port, address, (error?: Error) => resolve(error ? undefined : socket.address().address));
    });
  } catch {
    // The port is out of range.
    return undefined;
  } finally {
    socket.close();
  }
}

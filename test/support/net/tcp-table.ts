/** The kernel's table of TCP connections, on Linux. */
import { readFileSync } from 'node:fs';

export const hasTcpTable = process.platform === 'linux';

const established = '01';
/** In the timer column of /proc/net/tcp, this prefix means that the keepalive timer is running. */
const keepaliveTimer = '02:';

/** Returns the established connections, as columns: number, local address, remote address, state, queues, timer, … */
function rows(): string[][] {
  const lines = readFileSync('/proc/net/tcp', 'latin1').split('\n');
  return lines.map((line) => line.trim().split(/\s+/)).filter((row) => row[3] === established);
}

const endOf = (port: number): string => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;

/** Returns, for each established connection whose local port is `port`, whether TCP keepalive is active. */
export function probedConnections(port: number): boolean[] {
  return rows()
    .filter((row) => row[1] === endOf(port))
    .map((row) => row[5]?.startsWith(keepaliveTimer) === true);
}

/** Returns the local port of each connection to 127.0.0.1:`port`. */
export function connectedTo(port: number): number[] {
  return rows()
    .filter((row) => row[2] === endOf(port))
    .map((row) => parseInt(row[1]?.split(':')[1] ?? '', 16));
}

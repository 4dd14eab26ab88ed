/** Parses and checks the members of `cluster init`: `NAME=HOST[:CLIENT_PORT[:PEER_PORT[:METRICS_PORT]]]`. */
import { isIP } from 'node:net';
import { OperationError } from '../../base/operation-error.ts';
import { bracketHost } from '../../base/host-port.ts';

export interface MemberSpec {
  readonly name: string;
  /** A host name or an address, without brackets. */
  readonly host: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly metricsPort: number;
}

export const adminDir = 'admin';
export const backupDir = 'backup-job';
export const userNames = ['root', 'backup', 'app'] as const;
const reservedNames: readonly string[] = [adminDir, backupDir, ...userNames];
/** A name becomes a directory, and part of a common name, which has at most 63 characters. */
const namePattern = /^[A-Za-z0-9][\w.-]{0,55}$/;
/** The last label is not a number, so that a mistyped address is not taken for a name. */
const hostNamePattern = /^(\w[\w-]{0,62}\.)*(?!\d+$)\w[\w-]{0,62}$/;

export const usageError = (reason: string, message: string): OperationError =>
  new OperationError('usage', message, { reason });

export const formatClientUrl = (m: MemberSpec): string => `https://${bracketHost(m.host)}:${m.clientPort}`;
export const formatPeerUrl = (m: MemberSpec): string => `https://${bracketHost(m.host)}:${m.peerPort}`;

/** @throws OperationError */
export function parseMemberSpec(text: string): MemberSpec {
  const [, name, address = ''] = /^([^=]*)=(.*)$/s.exec(text) ?? [];
  if (name === undefined) throw usageError('invalidMember', `${JSON.stringify(text)} is not of the form NAME=HOST`);
  if (!namePattern.test(name) || reservedNames.includes(name.toLowerCase()))
    throw usageError(
      'invalidMemberName',
      `${JSON.stringify(name)} cannot be a member's name: use up to 56 letters, digits and . _ -, beginning with a letter or digit, other than ${reservedNames.join(', ')}`,
    );
  const { host, ports } = parseHostAndPorts(address, 3);
  const [clientPort = 2379, peerPort = clientPort + 1, metricsPort = Math.max(clientPort, peerPort) + 1] = ports;
  for (const port of [peerPort, metricsPort]) checkPort(port, address);
  return { name, host, clientPort, peerPort, metricsPort };
}

/** Returns the host in its canonical spelling, so that duplicates are found. @throws OperationError */
export function parseHostAndPorts(text: string, portsMax: number): { host: string; ports: number[] } {
  const [, written = '', rest = ''] =
    /^(\[[\da-f:.]+\]|[\w.-]+)((?::\d+)*)$/i.exec(isIP(text) === 6 ? bracketHost(text) : text) ?? [];
  const isIPv6 = isIP(written.slice(1, -1)) === 6;
  const host = isIPv6 ? new URL(`https://${written}`).hostname.slice(1, -1) : written.toLowerCase();
  const ports = rest.split(':').slice(1).map(Number);
  if ((isIP(host) === 0 && !hostNamePattern.test(host)) || ['0.0.0.0', '::'].includes(host) || ports.length > portsMax)
    throw usageError(
      'invalidHost',
      `${JSON.stringify(text)} is not the name or address of a machine: write it like db1.example.net, 10.0.0.1:2379 or [fd00::1]:2379`,
    );
  for (const port of ports) checkPort(port, text);
  return { host, ports };
}

function checkPort(port: number, address: string): void {
  if (port < 1024 || port > 65_535)
    throw usageError('invalidPort', `${address} needs port ${port}, but the service can use only 1024 to 65535`);
}

/** @throws OperationError if two members share a name or a port. Some file systems ignore the case of names. */
export function checkDistinct(members: readonly MemberSpec[], advice = ''): void {
  const owners = new Map<string, string>();
  for (const { name, host, clientPort, peerPort, metricsPort } of members) {
    const ports = [clientPort, peerPort, metricsPort].map((port) => `port ${port} of ${host}`);
    for (const claim of [`the name ${name.toLowerCase()}`, ...ports]) {
      const owner = owners.get(claim);
      if (owner !== undefined)
        throw usageError('duplicateMember', `${claim} is used twice, by ${owner} and ${name}=${host}${advice}`);
      owners.set(claim, `${name}=${host}`);
    }
  }
}

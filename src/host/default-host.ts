/**
 * Finds this machine's external address, for a member that listens on all interfaces and has no
 * advertised address.
 */
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';

export interface RouteTableSources {
  /** @throws when the file does not exist */
  readonly readFile: (path: string) => string;
  readonly interfaces: () => Readonly<
    Record<string, readonly { readonly family: string; readonly address: string }[] | undefined>
  >;
}

const systemRouteSources: RouteTableSources = {
  readFile: (path) => readFileSync(path, 'latin1'),
  interfaces: networkInterfaces,
};

/** `RTF_REJECT`: marks a destination as unreachable. */
const routeRejectFlag = 0x200;

/**
 * Returns the first address of the network interface with the default route, preferring the IPv4 route. If there are
 * several default routes, the last one is used. Returns undefined without a default route, and on systems other than
 * Linux. Source: etcd's `pkg/netutil`, "GetDefaultHost", which reads the same kernel tables by netlink.
 */
export function findDefaultRouteAddress({ readFile, interfaces }: RouteTableSources = systemRouteSources):
  | string
  | undefined {
  const rows = (path: string): string[][] => {
    try {
      return readFile(path)
        .split('\n')
        .map((line) => line.trim().split(/\s+/));
    } catch {
      return [];
    }
  };
  // Columns: interface, destination, gateway, flags, references, uses, metric, mask.
  const v4 = rows('/proc/net/route').findLast(
    (r) => r[1] === '00000000' && r[7] === '00000000' && (Number(`0x${r[3]}`) & routeRejectFlag) === 0,
  );
  // Columns: destination, its prefix length, source, its prefix length, next hop, metric,
  // references, uses, flags, interface.
  const v6 = rows('/proc/net/ipv6_route').findLast(
    (r) =>
      /^0{32}$/.test(r[0] ?? '') && r[1] === '00' && (Number(`0x${r[8]}`) & routeRejectFlag) === 0 && r[9] !== 'lo',
  );
  const findAddress = (name: string | undefined, family: string): string | undefined => {
    try {
      return name === undefined ? undefined : interfaces()[name]?.find((a) => a.family === family)?.address;
    } catch {
      // Listing the interfaces can fail in a sandboxed service (systemd's RestrictAddressFamilies without AF_NETLINK).
      // The member then advertises localhost, as etcd does.
      return undefined;
    }
  };
  return findAddress(v4?.[0], 'IPv4') ?? findAddress(v6?.[9], 'IPv6');
}

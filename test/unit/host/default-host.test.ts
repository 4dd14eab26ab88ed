// Tests finding the default address to advertise from the kernel's routing tables.
import { describe, expect, it } from 'vitest';
import { findDefaultRouteAddress } from '../../../src/host/default-host.ts';

const head = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT';
const v4 = (name: string, destination = '00000000', mask = '00000000'): string =>
  `${name}\t${destination}\t010200C0\t0003\t0\t0\t0\t${mask}\t0\t0\t0`;
const zeros = '0'.repeat(32);
const v6 = (name: string, flags = '00000003'): string =>
  `${zeros} 00 ${zeros} 00 ${zeros} 00000400 00000001 00000000 ${flags}     ${name}`;
const interfaces = {
  lo: [{ family: 'IPv4', address: '127.0.0.1' }],
  eth0: [
    { family: 'IPv4', address: '192.0.2.2' },
    { family: 'IPv4', address: '192.0.2.3' },
    { family: 'IPv6', address: 'fd00::2' },
  ],
  eth1: [{ family: 'IPv6', address: 'fd00::3' }],
};

function found(routes: readonly string[], routes6: readonly string[] = []): string | undefined {
  const files: Readonly<Record<string, readonly string[]>> = {
    '/proc/net/route': [head, ...routes],
    '/proc/net/ipv6_route': routes6,
  };
  return findDefaultRouteAddress({ readFile: (path) => `${files[path]?.join('\n')}\n`, interfaces: () => interfaces });
}

describe('findDefaultRouteAddress', () => {
  it('returns undefined when the network interfaces cannot be listed', () => {
    const readFile = (path: string): string => (path === '/proc/net/route' ? `${head}\n${v4('eth0')}` : '');
    const interfaces = (): never => {
      throw new Error('uv_interface_addresses returned Unknown system error 97');
    };
    expect(findDefaultRouteAddress({ readFile, interfaces })).toBeUndefined();
  });

  it('returns the first address of the interface with the default route', () => {
    expect(found([v4('eth0'), v4('eth0', '000200C0', '00FFFFFF')])).toBe('192.0.2.2');
    expect(found([v4('eth0')], [v6('eth1')])).toBe('192.0.2.2');
  });

  it('falls back to IPv6 when there is no IPv4 address', () => {
    expect(found([], [v6('eth1'), v6('lo', '00200200')])).toBe('fd00::3');
    expect(found([v4('eth1')], [v6('eth1')])).toBe('fd00::3');
  });

  it('returns undefined without a default route or routing tables', () => {
    expect(found([v4('eth0', '000200C0', '00FFFFFF')], [v6('lo', '00200200')])).toBeUndefined();
    const absent = (): never => {
      throw new Error('ENOENT');
    };
    expect(findDefaultRouteAddress({ readFile: absent, interfaces: () => interfaces })).toBeUndefined();
  });
});

// Tests the SetMemberLocalAddr feature gate, which binds outgoing peer connections to the first routable advertised
// address.
import { expect, it } from 'vitest';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { createPeerNetwork, type PeerNetworkOptions } from '../../../../src/server/peer/peer-network.ts';

function addressOf(urls: readonly string[], isOn = true): unknown {
  let address: unknown;
  const info: Log['info'] = (message, fields) => {
    if (message === 'setting member local address') address = fields?.['LocalAddr'];
  };
  const config = {
    featureGates: new Map([['SetMemberLocalAddr', isOn]]),
    initialAdvertisePeerUrls: urls,
    electionMs: 1000,
    raftReadTimeoutMs: 5000,
    raftWriteTimeoutMs: 5000,
  } as unknown as ServerConfig;
  const clock = new RealClock();
  const options = {
    config,
    clock,
    disk: new MemoryDisk(clock),
    memberDir: 'member',
    log: { ...silentLog, info },
    registry: new MetricsRegistry(),
    memberId: 1n,
    clusterId: 2n,
  };
  createPeerNetwork(options as unknown as PeerNetworkOptions).close();
  return address;
}

it('SetMemberLocalAddr selects the first routable IP address among the advertised peer URLs', () => {
  const useless = [
    'http://127.0.0.1:2380',
    'https://[::1]:2380',
    'http://member.example:2380',
    'http://0.0.0.0:2380',
    'http://[::]:2380',
  ];
  expect(addressOf([...useless, 'http://10.1.2.3:2380', 'http://10.9.9.9:2380'])).toBe('10.1.2.3');
  expect(addressOf([...useless, 'https://[fd00::7]:2380', 'http://10.9.9.9:2380'])).toBe('fd00::7');
  expect(addressOf(useless)).toBeUndefined();
  expect(addressOf(['http://10.1.2.3:2380'], false)).toBeUndefined();
});

// Tests finding the local address that routes to a destination. It uses only this test's ports, and sends nothing.
import { createSocket } from 'node:dgram';
import { promises as dns } from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import { expect, it, vi } from 'vitest';
import { findOutboundAddress } from '../../../src/host/outbound-address.ts';

it('findOutboundAddress returns loopback for a local address or name, and sends nothing', async () => {
  const socket = createSocket('udp4');
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
  let received = 0;
  socket.on('message', () => received++);
  const { port } = socket.address();
  const lookup = vi.spyOn(dns, 'lookup');
  syncBuiltinESMExports();
  try {
    expect(await findOutboundAddress([{ host: '127.0.0.1', port }])).toBe('127.0.0.1');
    lookup.mockResolvedValue({ address: '127.0.0.1', family: 4 } as never);
    expect(await findOutboundAddress([{ host: 'name.test', port }])).toBe('127.0.0.1');
    lookup.mockRejectedValue(new Error('no such host'));
    expect(await findOutboundAddress([{ host: 'none.test', port }])).toBeUndefined();
    const destinations = [
      { host: 'none.test', port },
      { host: '127.0.0.1', port },
    ];
    expect(await findOutboundAddress(destinations)).toBe('127.0.0.1');
    expect(lookup.mock.calls.map(([host]) => host)).toEqual(['name.test', 'none.test', 'none.test']);
  } finally {
    lookup.mockRestore();
    syncBuiltinESMExports();
    await new Promise<void>((resolve) => socket.close(() => resolve()));
  }
  expect(received).toBe(0);
});

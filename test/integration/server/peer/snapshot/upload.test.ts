// Tests cancelling a large upload to a peer that has stopped reading.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { PeerClient } from '../../../../../src/server/peer/peer-client.ts';
import { uploadToPeer, type UploadBodyWriter } from '../../../../../src/server/peer/snapshot/upload.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { until } from '../../../../support/wait.mjs';

it('cancelling uploadToPeer lets a body that is blocked by backpressure clean up', async () => {
  const server = createServer((request) => void request.on('error', () => undefined));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  const client = new PeerClient({ urls, dialMs: 60_000, lookup: () => undefined });
  let [isWaiting, isClosed] = [false, false];
  const body = async (to: UploadBodyWriter): Promise<void> => {
    try {
      // Write more than the kernel's socket buffers hold, so that the write blocks.
      isWaiting = true;
      await to.write(Buffer.alloc(32 * 1024 * 1024));
    } finally {
      isClosed = true;
    }
  };
  const own = { memberId: 1n, clusterId: 9n, serverVersion: '3.7.4', peerUrls: () => [] };
  const outcomes: (string | undefined)[] = [];
  const sending = uploadToPeer(
    { own, client, clock: new FakeClock(), path: '/', body, close: () => undefined },
    (error) => outcomes.push(error?.message),
  );
  await until('the wait', () => isWaiting);
  expect(isClosed).toBe(false);
  sending.cancel();
  await until('the end of the body', () => isClosed);
  expect(outcomes).toEqual(['canceled']);
  client.close();
  server.closeAllConnections();
  server.close();
});

// Tests the HTTP/2 settings that the grpc-js channel advertises.
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { connectGrpcJs } from '../../../../src/wire/client/grpc-js-channel.ts';

it('connectGrpcJs advertises an initial HTTP/2 window of 1 MiB', async () => {
  const server = createServer();
  const told = new Promise<number | undefined>((resolve) =>
    server.on('session', (session) => session.on('remoteSettings', (settings) => resolve(settings.initialWindowSize))),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const limits = {
    connectTimeoutMs: 10_000,
    keepaliveMs: 0,
    keepaliveTimeoutMs: 0,
    sendBytesMax: 1,
    receiveBytesMax: 1,
  };
  const channel = connectGrpcJs({ text: address, address, secure: false, unix: false }, { tls: undefined, ...limits });
  await channel.connect();
  expect(await told).toBe(1_048_576);
  channel.close();
  server.close();
});

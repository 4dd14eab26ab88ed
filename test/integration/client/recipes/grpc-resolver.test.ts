// Tests the gRPC name resolver with the real grpc-js library.
import * as grpc from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { registerGrpcResolver, registerService } from '../../../../src/client/index.ts';
import { startCluster } from '../../../../src/testing/index.ts';

const same = (bytes: Buffer): Buffer => bytes;

it.each([
  ['api/v2', 'pick_first'],
  ['/services/greeter', 'round_robin'],
])('gRPC calls to %s with %s fail with UNAVAILABLE until an instance is registered', async (name, policy) => {
  const cluster = await startCluster({ members: 1 });
  const server = new grpc.Server();
  const echo: grpc.handleUnaryCall<Buffer, Buffer> = ({ request }, done) => done(null, request);
  server.register('/test.Test/Echo', echo, same, same, 'unary');
  const port = await new Promise<number>((resolve) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
  );
  registerGrpcResolver(grpc, cluster.client);
  const caller = new grpc.Client(`etcd:///${name}`, grpc.credentials.createInsecure(), {
    'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ [policy]: {} }] }),
    'grpc.enable_http_proxy': 0,
  });
  onTestFinished(() => {
    caller.close();
    server.forceShutdown();
    return cluster.close();
  });
  const call = (): Promise<string> =>
    new Promise((resolve) =>
      caller.makeUnaryRequest('/test.Test/Echo', same, same, Buffer.alloc(1), (error) =>
        resolve(error?.message ?? 'ok'),
      ),
    );
  for (let round = 0; round < 2; round++) {
    await expect.poll(call).toMatch(/UNAVAILABLE.*no endpoint of/);
    const registration = await registerService(cluster.client, name, `127.0.0.1:${port}`);
    await expect.poll(call).toBe('ok');
    await registration.close();
  }
});

/** gRPC servers found by name: clients spread over those that are registered now, whether they are written in Node or in Go. */
import * as grpc from '@grpc/grpc-js';
import { registerGrpcResolver, registerService, type Client, type Registration } from 'tsetcd';

/** Binds the server to a free port and registers it; close the registration before the server, so that nobody is sent there any more. */
export async function serve(client: Client, name: string, server: grpc.Server): Promise<Registration> {
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  return registerService(client, name, `127.0.0.1:${port}`);
}

/** Once for each process, before the first name is used. */
export function findByName(client: Client): void {
  registerGrpcResolver(grpc, client);
}

/** As with any other address: generated clients take the same arguments. */
export function callerOf(name: string): grpc.Client {
  const everybody = JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] });
  return new grpc.Client(`etcd:///${name}`, grpc.credentials.createInsecure(), { 'grpc.service_config': everybody });
}

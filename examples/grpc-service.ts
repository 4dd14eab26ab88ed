/** gRPC name resolution: clients balance their calls across the currently registered servers, whether written in Node or Go. */
import * as grpc from '@grpc/grpc-js';
import { registerGrpcResolver, registerService, type Client, type Registration } from 'tsetcd';

/** Binds the server to a free port and registers it. Close the registration before the server, so that no new calls are routed to it. */
export async function serve(client: Client, name: string, server: grpc.Server): Promise<Registration> {
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  return registerService(client, name, `127.0.0.1:${port}`);
}

/** Call once per process, before the first `etcd:///` address is used. */
export function findByName(client: Client): void {
  registerGrpcResolver(grpc, client);
}

/** Creates a client for a service name. Generated clients take the same arguments. */
export function callerOf(name: string): grpc.Client {
  const everybody = JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] });
  return new grpc.Client(`etcd:///${name}`, grpc.credentials.createInsecure(), { 'grpc.service_config': everybody });
}

/** Service registration: an instance is found for as long as its process lives, and for the lease's TTL after it has died. */
import { discoverService, registerService, type Client, type Registration } from 'tsetcd';

export interface Instance {
  readonly id: string;
  readonly address: string;
}

/** Registers until `close`; again by itself when the lease was lost, as after a long partition. */
export function register(client: Client, service: string, instance: Instance, ttlSeconds = 10): Promise<Registration> {
  return registerService(client, service, instance.address, { metadata: { id: instance.id }, ttlSeconds });
}

/** Returns a lookup of the instances' addresses by their ids, which is current until `signal` fires. */
export async function openDirectory(
  client: Client,
  service: string,
  signal: AbortSignal,
): Promise<(id: string) => string | undefined> {
  const found = await discoverService(client, service, { signal });
  return (id) => found.endpoints.find(({ metadata }) => (metadata as Partial<Instance> | null)?.id === id)?.address;
}

/** Service registration: an instance stays registered while its process runs, and expires one lease TTL after it dies. */
import { discoverService, registerService, type Client, type Registration } from 'tsetcd';

export interface Instance {
  readonly id: string;
  readonly address: string;
}

/** Registers an instance until `close`. It registers again automatically if its lease expires, for example after a long partition. */
export function register(client: Client, service: string, instance: Instance, ttlSeconds = 10): Promise<Registration> {
  return registerService(client, service, instance.address, { metadata: { id: instance.id }, ttlSeconds });
}

/** Returns a lookup of instance addresses by ID, which stays up to date until `signal` fires. */
export async function openDirectory(
  client: Client,
  service: string,
  signal: AbortSignal,
): Promise<(id: string) => string | undefined> {
  const found = await discoverService(client, service, { signal });
  return (id) => found.endpoints.find(({ metadata }) => (metadata as Partial<Instance> | null)?.id === id)?.address;
}

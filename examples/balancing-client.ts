import { type Client, discoverService } from 'tsetcd';

/** Returns a `fetch` that spreads requests over the instances that have called `registerService(client, name, address)`. */
export async function balancedFetch(client: Client, name: string): Promise<(path: string) => Promise<Response>> {
  const service = await discoverService(client, name);
  return async (path) => {
    const instance = service.pick();
    if (instance === undefined) throw new Error(`no instance of ${name} is registered`);
    return fetch(`http://${instance.address}${path}`);
  };
}

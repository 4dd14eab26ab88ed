/** The routes by which a client can reach the members, as processes. */
import { Relay } from './relay.ts';
import { type ProxyProcess, startProxy } from '../proxy.ts';

export const proxyRoutes = ['one proxy', 'a proxy for each member', 'the gateway'] as const;
export type RouteName = (typeof proxyRoutes)[number] | "etcd's proxy" | 'no proxy';

export interface Route {
  /** The endpoints for clients. */
  readonly endpoints: string[];
  readonly proxies: readonly ProxyProcess[];
  /** The links from the first proxy to its members; empty unless `hasRelays` was set. */
  readonly relays: readonly Relay[];
  close(): Promise<void>;
}

export async function startRoute(
  name: RouteName,
  members: string[],
  { hasRelays = false, reference = name === "etcd's proxy" } = {},
): Promise<Route> {
  if (name === 'no proxy') return { endpoints: members, proxies: [], relays: [], close: async () => undefined };
  // A single member gets two proxies, so that clients still have a choice.
  const each = members.length > 1 ? members.map((member) => [member]) : [members, members];
  const upstreams = name === 'a proxy for each member' ? each : [members];
  const relays = hasRelays ? await Promise.all(upstreams[0].map((member) => Relay.start(member))) : [];
  if (hasRelays) upstreams[0] = relays.map(({ endpoint }) => endpoint);
  const kind = name === 'the gateway' ? 'gateway' : 'grpc-proxy';
  const proxies = await Promise.all(upstreams.map((upstream) => startProxy(kind, upstream, [], { reference })));
  return {
    endpoints: proxies.map(({ endpoint }) => endpoint),
    proxies,
    relays,
    async close() {
      for (const proxy of proxies) await proxy.remove();
      for (const relay of relays) relay.close();
    },
  };
}

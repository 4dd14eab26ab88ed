/** Looks up the address of a host without connecting to it. */
import { createPeerDnsLookup } from './resolve.ts';

/** Returns the first address; undefined while there is none. */
export function createHostResolver(nowMs: () => number): (host: string) => Promise<string | undefined> {
  const lookup = createPeerDnsLookup(nowMs);
  return (host) =>
    new Promise((resolve) => {
      lookup(host, {}, (error, address) =>
        resolve(error === null && typeof address === 'string' ? address : undefined),
      );
    });
}

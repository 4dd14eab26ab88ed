/** Fetches rows from peers during startup, before this member has a transport. */
import type { Clock } from '../../base/clock.ts';
import type { Revision } from '../../store/backend.ts';
import type { LocalMemberIdentity } from './compatibility.ts';
import { PeerClient, type PeerDialTls } from './peer-client.ts';
import { fetchPeerRow } from './peer-requests.ts';
import { createPeerDnsLookup } from './resolve.ts';
import type { ClusterMember } from '../membership/member-json.ts';

export interface PeerRowFetcherOptions {
  readonly clock: Clock;
  readonly own: LocalMemberIdentity;
  readonly members: readonly ClusterMember[];
  readonly dialMs: number;
  readonly timeoutMs: number;
  readonly tls: PeerDialTls | undefined;
}

export class PeerRowFetcher {
  readonly #options: PeerRowFetcherOptions;
  readonly #clients: readonly PeerClient[];

  constructor(options: PeerRowFetcherOptions) {
    this.#options = options;
    const { clock, members, dialMs, tls } = options;
    const lookup = createPeerDnsLookup(() => clock.mono());
    this.#clients = members.map(({ peerUrls }) => new PeerClient({ urls: peerUrls, dialMs, lookup, tls }));
  }

  /** See `PeerTransport.row`. */
  row(revision: Revision, each: (copy: Uint8Array | undefined) => void): number {
    const { own, timeoutMs } = this.#options;
    for (const client of this.#clients)
      fetchPeerRow(client, { own, revision, timeoutMs }, (copy) => {
        if (copy !== undefined) each(copy || undefined);
      });
    return this.#clients.length;
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }
}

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

  /**
   * Asks all peers for the row at a revision, and calls `each` for every copy received. Calls it with undefined only
   * when every peer has answered that it lacks the row, since a peer that does not answer may still be starting.
   */
  row(revision: Revision, each: (copy: Uint8Array | undefined) => void): void {
    const { own, timeoutMs } = this.#options;
    let refusals = 0;
    for (const client of this.#clients)
      fetchPeerRow(client, { own, revision, timeoutMs }, (copy) => {
        if (copy instanceof Buffer) each(copy);
        else if (copy === false && ++refusals === this.#clients.length) each(undefined);
      });
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }
}

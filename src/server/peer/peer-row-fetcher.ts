/** Asks the other members for rows while this one starts, when it has no transport yet. */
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
   * The answer of each member: false when it has no such row, undefined when it does not answer.
   */
  ask(revision: Revision): Promise<(Buffer | false | undefined)[]> {
    const { own, timeoutMs } = this.#options;
    return Promise.all(
      this.#clients.map(
        (client) =>
          new Promise<Buffer | false | undefined>((done) => fetchPeerRow(client, { own, revision, timeoutMs }, done)),
      ),
    );
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }
}

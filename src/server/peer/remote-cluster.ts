/** Queries a running cluster on behalf of a member that is not part of it yet. */
import {
  type MemberIdentity,
  type RemoteClusterSource,
  type RemoteClusterView,
  peerStartingMessage,
} from '../membership/remote-cluster.ts';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { parseHexMemberId } from './compatibility.ts';
import { type PeerHttpResponse, PeerClient, type PeerDialTls } from './peer-client.ts';
import { parseMembersResponse, memberIdUrlPath, parsePeerVersion } from './peer-requests.ts';
import { createPeerDnsLookup } from './resolve.ts';

const responseBytesMax = 4 * 1024 * 1024;

export interface RemoteClusterClientOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly dialMs: number;
  readonly tls?: PeerDialTls | undefined;
  /** The source address for outgoing connections; by default, the system chooses one. */
  readonly localAddress?: string | undefined;
}

export class RemoteClusterClient implements RemoteClusterSource {
  readonly #options: RemoteClusterClientOptions;
  /** By URL; a cluster has a few. */
  readonly #failures = new Map<string, string | undefined>();

  constructor(options: RemoteClusterClientOptions) {
    this.#options = options;
  }

  /**
   * Asks the URLs one after the other, and returns the first answer; undefined when none answers.
   */
  async members(
    urls: readonly string[],
    timeoutMs: number,
    isExpected = false,
  ): Promise<RemoteClusterView | undefined> {
    for (const url of urls) {
      const answer = await this.#get(url, '/members', timeoutMs, isExpected);
      if (answer === undefined) continue;
      const clusterId = parseClusterIdHeader(answer);
      const members = parseMembersResponse(answer.body.toString('utf8'));
      if (clusterId === undefined || members === undefined) {
        this.#options.log.warn('failed to parse the member list returned by a peer', { address: `${url}/members` });
        continue;
      }
      // A member without a member list is itself still joining.
      if (members.length > 0) return { clusterId, members };
    }
    return undefined;
  }

  findFailure(url: string): string | undefined {
    return this.#failures.get(url);
  }

  /** The server and cluster version at one of `urls`. */
  async version(
    urls: readonly string[],
    timeoutMs: number,
  ): Promise<{ readonly server: string; readonly cluster: string } | undefined> {
    for (const url of urls) {
      const answer = await this.#get(url, '/version', timeoutMs);
      const version = answer === undefined ? undefined : parsePeerVersion(answer.body.toString('utf8'));
      if (version !== undefined) return version;
    }
    return undefined;
  }

  async downgradeEnabled(urls: readonly string[], timeoutMs: number): Promise<boolean> {
    for (const url of urls) {
      const answer = await this.#get(url, '/downgrade/enabled', timeoutMs);
      if (answer !== undefined) return answer.body.toString('utf8').trim() === 'true';
    }
    return false;
  }

  async hasBegun(url: string, timeoutMs: number): Promise<boolean> {
    // A cluster version is set by the cluster's first leader or restored from a backup, so having one shows that the
    // cluster is bootstrapped.
    return (await this.version([url], timeoutMs))?.cluster !== 'not_decided';
  }

  async findRunningUrl(
    { memberId, clusterId }: MemberIdentity,
    urls: readonly string[],
    timeoutMs: number,
  ): Promise<string | undefined> {
    const answers = await Promise.all(urls.map((url) => this.#get(url, memberIdUrlPath, timeoutMs, true)));
    return urls.find((_, i) => {
      const answer = answers[i];
      return (
        answer !== undefined &&
        parseClusterIdHeader(answer) === clusterId &&
        parseHexMemberId(answer.body.toString('utf8').trim()) === memberId
      );
    });
  }

  async isStartingAt(urls: readonly string[], timeoutMs: number): Promise<boolean> {
    const answers = await Promise.all(urls.map((url) => this.#request(url, memberIdUrlPath, timeoutMs)));
    return answers.some(({ answer }) => answer?.status === 503 && answer.body.toString('utf8') === peerStartingMessage);
  }

  async isStoppedAt(urls: readonly string[], timeoutMs: number): Promise<boolean> {
    const answers = await Promise.all(urls.map((url) => this.#request(url, memberIdUrlPath, timeoutMs)));
    // ENOENT also means stopped, since a member removes its Unix socket when it stops.
    return answers.every(({ error }) => ['ECONNREFUSED', 'ENOENT'].includes(error?.code ?? ''));
  }

  async serves(clusterId: bigint, urls: readonly string[], timeoutMs: number): Promise<string | undefined> {
    // A member responds to this path only after a linearizable read, so a response proves that it can reach a leader.
    const answers = await Promise.all(urls.map((url) => this.#get(url, '/downgrade/enabled', timeoutMs, true)));
    return urls.find((_, i) => {
      const answer = answers[i];
      return answer !== undefined && parseClusterIdHeader(answer) === clusterId;
    });
  }

  async #get(url: string, path: string, timeoutMs: number, isExpected = false): Promise<PeerHttpResponse | undefined> {
    const { error, answer } = await this.#request(url, path, timeoutMs);
    if (answer?.status === 200) return answer;
    const fields = { address: `${url}${path}`, error: error?.message ?? `status ${answer?.status ?? 0}` };
    this.#options.log[isExpected ? 'debug' : 'warn']('failed to get a response from a peer', fields);
    return undefined;
  }

  #request(
    url: string,
    path: string,
    timeoutMs: number,
  ): Promise<{ readonly error: NodeJS.ErrnoException | undefined; readonly answer: PeerHttpResponse | undefined }> {
    const { clock, dialMs, tls, localAddress } = this.#options;
    const client = new PeerClient({
      urls: [url],
      dialMs,
      lookup: createPeerDnsLookup(() => clock.mono()),
      tls,
      localAddress,
    });
    return new Promise((resolve) => {
      client.request({ method: 'GET', path, timeoutMs, bytesMax: responseBytesMax }, (error, answer) => {
        client.close();
        this.#failures.set(url, error?.message);
        resolve({ error, answer });
      });
    });
  }
}

function parseClusterIdHeader({ headers }: PeerHttpResponse): bigint | undefined {
  const header = headers['x-etcd-cluster-id'];
  return parseHexMemberId(typeof header === 'string' ? header : '');
}

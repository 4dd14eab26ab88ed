/** Access to the cluster over the network, using the connection options common to all commands. */
import { Client } from '../client/client.ts';
import { type ClientOptions, parseEndpoint } from '../client/options.ts';
import { httpGetText } from '../wire/client/fetch-text.ts';
import { type ClusterAccess, consoleMetadata, loginClientOptions, type LoginCredentials } from './access.ts';
import { userFromTokenOrCert } from '../client/certified-user.ts';

/**
 * How long to retry a member that refuses connections, ms. It is short because the page polls each member every few
 * seconds anyway.
 */
const reachMs = 300;

export class NetworkClusterAccess implements ClusterAccess {
  readonly user: string;
  readonly client: Client;
  readonly detours = new Map<bigint, readonly string[]>();
  readonly #options: ClientOptions;
  readonly #members = new Map<string, Client>();

  constructor(options: ClientOptions) {
    this.#options = options;
    this.user = options.username ?? '';
    this.client = new Client({ ...options, metadata: consoleMetadata });
  }

  /**
   * Connects to the same cluster as a different user. The new access does not inherit the current user's permissions.
   */
  as(login: LoginCredentials, token: string): NetworkClusterAccess {
    return new NetworkClusterAccess({ ...this.#options, token: undefined, ...loginClientOptions(login, token) });
  }

  get certified(): string {
    return userFromTokenOrCert(this.#options);
  }

  member(clientUrls: readonly string[]): Client {
    const name = clientUrls.join();
    let client = this.#members.get(name);
    if (client === undefined) {
      // Fail fast, since the page also waits for members that are down.
      client = new Client({
        ...this.#options,
        metadata: consoleMetadata,
        endpoints: clientUrls,
        failFast: true,
        reachTimeoutMs: reachMs,
      });
      this.#members.set(name, client);
    }
    return client;
  }

  use(endpoints: readonly string[]): void {
    this.client.endpoints = endpoints;
  }

  async metrics(clientUrls: readonly string[]): Promise<string> {
    let failure: unknown;
    for (const url of clientUrls) {
      const { address, secure, unix } = parseEndpoint(url, this.#options.tls !== undefined);
      if (unix) continue;
      try {
        return await httpGetText(`${secure ? 'https' : 'http'}://${address}/metrics`, this.#options.tls);
      } catch (error) {
        failure = error;
      }
    }
    throw failure ?? new Error('the member has no address for its metrics');
  }

  get network(): ClientOptions {
    return this.#options;
  }

  close(): void {
    this.client.close();
    for (const client of this.#members.values()) client.close();
  }
}

/** Reaches the cluster with the rights of one visitor. */
import type { Client } from '../client/client.ts';
import type { ClientOptions } from '../client/options.ts';

export interface LoginCredentials {
  readonly name: string;
  readonly password: string;
}

/**
 * The client options of a logged-in user. All clients of the user share the token, and log in again
 * when the cluster refuses it.
 */
export function loginClientOptions(
  { name, password }: LoginCredentials,
  token: string,
): Pick<ClientOptions, 'username' | 'password' | 'tokens'> {
  let latest = token;
  return { username: name, password, tokens: { load: () => latest, save: (fresh) => void (latest = fresh) } };
}

export interface ClusterAccess {
  /** Empty when nobody has logged in. */
  readonly user: string;
  /** The user whom a token or a certificate names. It counts only while authentication is enabled. */
  readonly certified?: string | undefined;
  readonly client: Client;
  /** A client of one member, by its client URLs. The access keeps and closes these clients. */
  member(clientUrls: readonly string[]): Client;
  /**
   * Endpoints of members that do not answer at the URLs they advertise, for example behind a tunnel
   * or a published port.
   */
  readonly detours: Map<bigint, readonly string[]>;
  /**
   * Replaces the endpoints of the client. Absent if the cluster is reached through the member that
   * serves the console.
   */
  use?(endpoints: readonly string[]): void;
  /** The options for network connections to members, to find out why one does not answer. */
  readonly network: ClientOptions;
  /** The text of a member's `/metrics`. */
  metrics(clientUrls: readonly string[]): Promise<string>;
  close(): void;
}

/** The name under which the cluster knows a visitor; empty if it knows none. */
export const effectiveUserName = ({ user, certified }: ClusterAccess): string => user || (certified ?? '');

/**
 * Longest wait for an answer of the cluster, ms. Slow operations such as a defragmentation get
 * more.
 */
export const clusterCallTimeoutMs = 5_000;

/** Access to the cluster with the permissions of one console user. */
import { markRequired, optionalHeader } from '../api/optional-call.ts';
import type { Client } from '../client/client.ts';
import type { ClientOptions } from '../client/options.ts';
import type { RpcCaller } from '../bulk/txn-splitter.ts';

export interface LoginCredentials {
  readonly name: string;
  readonly password: string;
  /** Called when the cluster refuses the password at a later login: it has changed, or the user was deleted. */
  readonly onRefused?: (() => void) | undefined;
}

/**
 * The client options of a logged-in user. All clients of the user share the token, and log in again
 * when the cluster refuses it.
 */
export function loginClientOptions(
  { name, password, onRefused }: LoginCredentials,
  token: string,
): Pick<ClientOptions, 'username' | 'password' | 'tokens'> {
  let latest = token;
  return {
    username: name,
    password(refused) {
      if (refused !== undefined) onRefused?.();
      return password;
    },
    tokens: { load: () => latest, save: (fresh) => void (latest = fresh) },
  };
}

export interface ClusterAccess {
  /** The name of the user who logged in to the console; empty if there was no login. */
  readonly user: string;
  /** The user named by a token or a certificate. Applies only while authentication is enabled. */
  readonly certified?: string | undefined;
  readonly client: Client;
  /** Returns a client for the member with these client URLs. This object caches and closes such clients. */
  member(clientUrls: readonly string[]): Client;
  /**
   * Alternative endpoints for members that are unreachable at their advertised URLs, for example behind a tunnel or a
   * published port.
   */
  readonly detours: Map<bigint, readonly string[]>;
  /**
   * Replaces the endpoints of the client. Absent if the cluster is reached through the member that
   * serves the console.
   */
  use?(endpoints: readonly string[]): void;
  /** Network options for connecting to members, used to diagnose why one does not respond. */
  readonly network: ClientOptions;
  /** The text of a member's `/metrics`. */
  metrics(clientUrls: readonly string[]): Promise<string>;
  close(): void;
}

/** The user name that the cluster sees; empty for an anonymous client. */
export const effectiveUserName = ({ user, certified }: ClusterAccess): string => user || (certified ?? '');

/** Timeout of a call to the cluster, ms. Slow operations such as defragmentation have a longer one. */
export const clusterCallTimeoutMs = 5_000;

/**
 * Names the console in the members' lists of their busiest clients. Its calls are optional, since a page keeps reading
 * for a moment after a role is revoked, and administrators see each other denial as a need of the user.
 */
export const consoleMetadata = { 'user-agent': 'tsetcd console', [optionalHeader]: 'true' };

/** A caller for a change that the user has asked for. Members list its denials. */
export const createCaller = ({ access, signal }: { access: ClusterAccess; signal?: AbortSignal }): RpcCaller => ({
  commandTimeoutMs: clusterCallTimeoutMs,
  call: (method, request, options) =>
    access.client.call(method, request, markRequired({ ...options, timeoutMs: clusterCallTimeoutMs, signal })),
});

/** The interface of a cluster against which the recovery tests run. */
import type { Client, ClientOptions } from '../../../src/client/index.ts';
import type { Route } from '../net/route.ts';

export type LoginOptions = Pick<ClientOptions, 'username' | 'password' | 'reachTimeoutMs'>;

export interface TargetOptions {
  readonly members: number;
  /** The common name in the certificate of the clients under test. Only in-memory members support it. */
  readonly commonName?: string | undefined;
  /** Puts relays between the first proxy and its members. */
  readonly hasRelays?: boolean | undefined;
  /** Uses etcd's gateway or gRPC proxies for the route. */
  readonly hasEtcdProxies?: boolean | undefined;
  readonly flags: Readonly<Record<string, string>>;
}

export interface Target {
  /** The endpoints for commands; empty for a cluster in memory. */
  readonly endpoints: readonly string[];
  /** The proxies; undefined for a cluster in memory. */
  readonly route?: Route;
  /** True for etcd's proxy. It renews leases without the caller's token, which etcd 3.7 refuses if auth is enabled. */
  readonly losesLeasesWithAuth?: boolean;
  /** Creates a client to test. It connects to the proxies if there are any, and otherwise to all members. */
  connect(options: LoginOptions): Client;
  /** Creates a client that connects directly to the last member, which is never suspended. */
  connectDirectly(options: LoginOptions): Client;
  /** Kills the first member. */
  stop(): Promise<void>;
  /** Starts the first member. While it is `hidden`, only `connectDirectly` reaches it. */
  start(how?: 'hidden'): Promise<void>;
  /** Suspends the first member, without closing its connections. */
  freeze(): Promise<void>;
  /**
   * Restores the stopped member from `snapshot`. The cluster id is kept, so clients cannot detect the restore by it.
   */
  restore(snapshot: Buffer, bumpRevision: number): Promise<void>;
  close(): Promise<void>;
}

/** The interface of a cluster against which the recovery tests run. */
import type { Client, ClientOptions } from '../../../src/client/index.ts';

export type LoginOptions = Pick<ClientOptions, 'username' | 'password' | 'reachTimeoutMs'>;

export interface TargetOptions {
  readonly members: number;
  readonly flags: Readonly<Record<string, string>>;
}

export interface Target {
  /** The endpoints for commands; empty for a cluster in memory. */
  readonly endpoints: readonly string[];
  /** etcd's proxy renews leases without the caller's token, which etcd 3.7 refuses. */
  readonly losesLeasesWithAuth?: boolean;
  /** A client under test, which knows all members or only the proxy. */
  connect(options: LoginOptions): Client;
  /** A client of the last member, which is never frozen. */
  connectDirectly(options: LoginOptions): Client;
  /** Kills the first member. */
  stop(): Promise<void>;
  /** Starts the first member. While it is `hidden`, only `connectDirectly` reaches it. */
  start(how?: 'hidden'): Promise<void>;
  /** Suspends the first member, without closing its connections. */
  freeze(): Promise<void>;
  /** Replaces the data of the stopped member. The cluster id stays the same, which is the harder case. */
  restore(snapshot: Buffer, bumpRevision: number): Promise<void>;
  close(): Promise<void>;
}

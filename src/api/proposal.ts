/** The interface of the apply layer, which turns a committed request into a state change and a response. */
import type { InternalRaftRequest } from './gen/etcdserverpb.ts';
import type { MessageInit } from './proto-io.ts';
import type { Status } from './status.ts';
import type { TraceSpan } from '../base/trace.ts';

/**
 * The response to an applied request, encoded except for its header, which the service adds (cluster id, member id,
 * `rev`, raft term). This way, stored values are sent without being decoded.
 */
export interface ApplyResult {
  readonly error: Status | undefined;
  /** The revision for the header: the store's revision when the request ran; 0 = omit it. */
  readonly rev: number;
  /** Fields of the response message after the header, in parts. Empty when there are none. */
  readonly body: readonly Uint8Array[];
  /**
   * Set only for compactions. Calls `fn` once the compacted revisions are removed from the store, or immediately if
   * they already are.
   */
  readonly whenCompacted: ((fn: () => void) => void) | undefined;
}

/** The user who made a request, as recorded in the request's header. `username` is empty if auth is disabled. */
export interface AuthInfo {
  readonly username: string;
  readonly revision: number;
  /** The `passwordStamp` of the login, if the token is a JWT that has one. */
  readonly passwordStamp?: string | undefined;
}

/**
 * Receives the outcome of a proposal, exactly once. It is an object rather than a function, so that the object that
 * represents an RPC can implement it without allocating a closure.
 */
export interface ProposalCallback {
  /** The tracing span of the request, if the call is traced. */
  readonly span?: TraceSpan | undefined;
  /** Whether the caller has stopped waiting. If the proposal is still waiting for a leader, it is then dropped. */
  readonly cancelled?: boolean;
  complete(error: Status | undefined, result: ApplyResult | undefined): void;
}

/** The requests that can be proposed. Exactly one field besides `header` and `ID` is set. */
export type RaftRequest = MessageInit<InternalRaftRequest>;

/**
 * Users, roles and permissions, in the buckets `auth`, `authUsers` and `authRoles`; checked again
 * at apply time.
 */
import type { InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import type { Status } from '../../api/status.ts';
import type { CallMetadata, CallPeerInfo } from '../../wire/call.ts';
import type { ApplyResult, AuthInfo, RaftRequest } from '../../api/proposal.ts';

export interface AuthStore {
  readonly enabled: boolean;
  readonly revision: number;
  /**
   * The identity of the member itself, for its own requests such as expiring leases: root at the
   * newest revision; undefined when auth is off.
   */
  rootInfo(): AuthInfo | undefined;
  /**
   * Identifies the caller by token or certificate. `info` is undefined when auth is off or the
   * caller gave neither.
   */
  authInfo(metadata: CallMetadata, peer: CallPeerInfo): { error: Status | undefined; info: AuthInfo | undefined };
  /**
   * The raft index that a member must have applied to know the call's token; 0 = none. A lagging
   * member waits for it, rather than refuse a valid token.
   */
  tokenIndex(metadata: CallMetadata): number;
  /**
   * Whether the user may make this request; asked before serving and again at apply. Also checks
   * the auth revision. Undefined = allowed.
   */
  check(info: AuthInfo | undefined, request: RaftRequest): Status | undefined;
  checkRange(info: AuthInfo | undefined, key: Uint8Array, rangeEnd: Uint8Array, write: boolean): Status | undefined;
  checkAdmin(info: AuthInfo | undefined): Status | undefined;
  /** Requires an authenticated user, for calls that no permission covers. */
  checkUser(info: AuthInfo | undefined): Status | undefined;
  /**
   * Whether the user may read (or write) every key attached to this lease. Always true for root.
   */
  checkLease(info: AuthInfo | undefined, lease: bigint, write: boolean): Status | undefined;
  /** Applies an auth request. The caller sets the revision in the result's header. */
  apply(request: InternalRaftRequest): ApplyResult;
  /**
   * Does the parts that may differ between members, and so cannot happen at apply: hashes
   * passwords, checks the password of an `authenticate` request, and chooses its token. `done` gets
   * the request to propose, without the password.
   *
   * For `authenticate`, the password was right at auth revision `revision` when `done` was called.
   * If another revision is current when the request is applied, start again: the user may have
   * changed, and the token belongs to an old revision.
   * @param from  the caller's address, for the log of failures
   */
  prepare(
    request: RaftRequest,
    done: (error: Status | undefined, request: RaftRequest | undefined) => void,
    from?: string,
  ): void;
  restore(): void;
  close(): void;
}

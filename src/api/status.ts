/**
 * gRPC status codes, and the table of all etcd errors. Source: etcd 3.7.1 `api/v3rpc/rpctypes`,
 * with name, code and text.
 */
import { enableCrossCopyInstanceof } from '../base/cross-copy-instanceof.ts';

/** gRPC's status codes. */
export const Code = {
  OK: 0,
  Canceled: 1,
  Unknown: 2,
  InvalidArgument: 3,
  DeadlineExceeded: 4,
  NotFound: 5,
  AlreadyExists: 6,
  PermissionDenied: 7,
  ResourceExhausted: 8,
  FailedPrecondition: 9,
  Aborted: 10,
  OutOfRange: 11,
  Unimplemented: 12,
  Internal: 13,
  Unavailable: 14,
  DataLoss: 15,
  Unauthenticated: 16,
} as const;
export type Code = (typeof Code)[keyof typeof Code];

const codeNames = Object.keys(Code);

/** A code's name as Go spells it, such as `NotFound`, for logs and metrics. */
export function grpcCodeName(code: number): string {
  return codeNames[code] ?? `Code(${code})`;
}

/** The outcome of a call: gRPC code and text. */
export interface Status {
  /** One of `Code`. */
  readonly code: Code;
  /** The text for people; programs should compare `reason` of an `EtcdError`. */
  readonly message: string;
}

/** Formats a status like Go: `rpc error: code = NotFound desc = …`. */
export function formatGrpcStatus({ code, message }: Status): string {
  return `rpc error: code = ${grpcCodeName(code)} desc = ${message}`;
}

/**
 * A gRPC status as an error. The client library throws it. A service throws it to answer a call
 * with that status.
 */
export class RpcError extends Error {
  static {
    enableCrossCopyInstanceof(this, 'RpcError');
  }

  /** One of `Code`. */
  readonly code: Code;
  /**
   * On a client: the request was certainly not sent (there was no connection), so that even a write
   * may be repeated elsewhere.
   */
  readonly unsent: boolean;

  constructor(status: Status, options?: ErrorOptions & { readonly unsent?: boolean }) {
    super(status.message, options);
    this.name = 'RpcError';
    this.code = status.code;
    this.unsent = options?.unsent ?? false;
  }

  /** Code and text. */
  get status(): Status {
    return { code: this.code, message: this.message };
  }
}

const entry = (code: Code, message: string): Status => Object.freeze({ code, message });

/**
 * etcd's errors, by their names in etcd's own table without the prefix `ErrGRPC`. Servers compare
 * them by identity, clients by code and text.
 */
export const errors = {
  /** The request needs a key. */
  emptyKey: entry(Code.InvalidArgument, 'etcdserver: key is not provided'),
  /**
   * A put with `ignoreValue` or `ignoreLease` needs an existing key. Write value and lease instead.
   */
  keyNotFound: entry(Code.InvalidArgument, 'etcdserver: key not found'),
  /** Use either `ignoreValue` or a value, not both. */
  valueProvided: entry(Code.InvalidArgument, 'etcdserver: value is provided'),
  /** Use either `ignoreLease` or a lease, not both. */
  leaseProvided: entry(Code.InvalidArgument, 'etcdserver: lease is provided'),
  /** Split the transaction, or raise `--max-txn-ops` of all members. */
  tooManyOps: entry(Code.InvalidArgument, 'etcdserver: too many operations in txn request'),
  /** A transaction may write each key only once: remove the second write or deletion. */
  duplicateKey: entry(Code.InvalidArgument, 'etcdserver: duplicate key given in txn request'),
  /** The client sends a version that is not valid text: fix the client. */
  invalidClientAPIVersion: entry(Code.InvalidArgument, 'etcdserver: invalid client api version'),
  /** Sort by one of etcd's orders and targets. */
  invalidSortOption: entry(Code.InvalidArgument, 'etcdserver: invalid sort option'),
  /**
   * The revision is compacted. Read the keys again, and continue to watch from the revision of that
   * answer.
   */
  compacted: entry(Code.OutOfRange, 'etcdserver: mvcc: required revision has been compacted'),
  /**
   * No member has this revision yet. It may come from another cluster, or from before a restore.
   */
  futureRev: entry(Code.OutOfRange, 'etcdserver: mvcc: required revision is a future revision'),
  /**
   * The store has reached its quota. Free space, then disarm the alarm: `docs/runbooks/nospace.md`.
   */
  noSpace: entry(Code.ResourceExhausted, 'etcdserver: mvcc: database space exceeded'),
  /** The lease ended or was revoked, and its keys are gone: grant another one. */
  leaseNotFound: entry(Code.NotFound, 'etcdserver: requested lease not found'),
  /** Choose another id, or let the member choose one. */
  leaseExist: entry(Code.FailedPrecondition, 'etcdserver: lease already exists'),
  /** The TTL may be at most 9,000,000,000 seconds. */
  leaseTTLTooLarge: entry(Code.OutOfRange, 'etcdserver: too large lease TTL'),
  /** The server ended the watch: open it again after the last revision that you have seen. */
  watchCanceled: entry(Code.Canceled, 'etcdserver: watch canceled'),
  /** Two members were added at once: try again. */
  memberExist: entry(Code.FailedPrecondition, 'etcdserver: member ID already exist'),
  /** Another member already has this peer URL: see `member list`. */
  peerURLExist: entry(Code.FailedPrecondition, 'etcdserver: Peer URLs already exists'),
  /** Start the stopped members first: this change would leave too few for a majority. */
  memberNotEnoughStarted: entry(
    Code.FailedPrecondition,
    'etcdserver: re-configuration failed due to not enough started members',
  ),
  /** Give peer URLs such as `http://10.0.0.4:2380`. */
  memberBadURLs: entry(Code.InvalidArgument, 'etcdserver: given member URLs are invalid'),
  /** No member has this id: see `member list`. */
  memberNotFound: entry(Code.NotFound, 'etcdserver: member not found'),
  /** The member already has a vote. */
  memberNotLearner: entry(Code.FailedPrecondition, 'etcdserver: can only promote a learner member'),
  /** Wait until the learner has caught up, and promote it again. */
  learnerNotReady: entry(
    Code.FailedPrecondition,
    'etcdserver: can only promote a learner member which is in sync with leader',
  ),
  /** Promote or remove a learner first, or raise `--max-learners` of all members. */
  tooManyLearners: entry(Code.FailedPrecondition, 'etcdserver: too many learner members in cluster'),
  /** The member belongs to another cluster: check its addresses and `--initial-cluster-token`. */
  clusterIDMismatch: entry(Code.FailedPrecondition, 'etcdserver: cluster ID mismatch'),
  /** Send less at once, or raise `--max-request-bytes` of all members. */
  requestTooLarge: entry(Code.InvalidArgument, 'etcdserver: request is too large'),
  /** The member is overloaded: wait a moment, and try again. */
  requestTooManyRequests: entry(Code.ResourceExhausted, 'etcdserver: too many requests'),
  /** Add the user `root` before `auth enable`. */
  rootUserNotExist: entry(Code.FailedPrecondition, 'etcdserver: root user does not exist'),
  /** Grant the role `root` to the user `root` before `auth enable`. */
  rootRoleNotExist: entry(Code.FailedPrecondition, 'etcdserver: root user does not have root role'),
  /** Choose another name, or change this user. */
  userAlreadyExist: entry(Code.FailedPrecondition, 'etcdserver: user name already exists'),
  /** The cluster requires a login. */
  userEmpty: entry(Code.InvalidArgument, 'etcdserver: user name is empty'),
  /** No user has this name: see `user list`. */
  userNotFound: entry(Code.FailedPrecondition, 'etcdserver: user name not found'),
  /** Choose another name, or change this role. */
  roleAlreadyExist: entry(Code.FailedPrecondition, 'etcdserver: role name already exists'),
  /** No role has this name: see `role list`. */
  roleNotFound: entry(Code.FailedPrecondition, 'etcdserver: role name not found'),
  /** The request needs the name of a role. */
  roleEmpty: entry(Code.InvalidArgument, 'etcdserver: role name is empty'),
  /** The user name or the password is wrong. */
  authFailed: entry(Code.InvalidArgument, 'etcdserver: authentication failed, invalid user ID or password'),
  /** Give a permission type and keys. */
  permissionNotGiven: entry(Code.InvalidArgument, 'etcdserver: permission not given'),
  /**
   * None of the user's roles allows this for all of these keys: see `role grant-permission`.
   * Changes to the cluster need the role `root`.
   */
  permissionDenied: entry(Code.PermissionDenied, 'etcdserver: permission denied'),
  /** The user does not have this role: see `user get`. */
  roleNotGranted: entry(Code.FailedPrecondition, 'etcdserver: role is not granted to the user'),
  /** The role does not have this permission: see `role get`. Key and range end must be the same. */
  permissionNotGranted: entry(Code.FailedPrecondition, 'etcdserver: permission is not granted to the role'),
  /** Authentication is disabled: omit user and password, or enable it. */
  authNotEnabled: entry(Code.FailedPrecondition, 'etcdserver: authentication is not enabled'),
  /**
   * The token has expired, or was issued before a restart: log in again. Clients do so by
   * themselves.
   */
  invalidAuthToken: entry(Code.Unauthenticated, 'etcdserver: invalid auth token'),
  /**
   * `root` and its role cannot be removed while authentication is enabled: `auth disable` first. Or
   * the permission is invalid: correct it.
   */
  invalidAuthMgmt: entry(Code.InvalidArgument, 'etcdserver: invalid auth management'),
  /** Users or roles changed since the login: log in again. Clients do so by themselves. */
  authOldRevision: entry(Code.InvalidArgument, 'etcdserver: revision of auth store is old'),
  /** The cluster has no majority. Start the stopped members; `doctor` names them. */
  noLeader: entry(Code.Unavailable, 'etcdserver: no leader'),
  /** Only the leader can do this: try again, or ask the leader. */
  notLeader: entry(Code.FailedPrecondition, 'etcdserver: not leader'),
  /** The leader changed during the call. A write may have been done: read before you repeat it. */
  leaderChanged: entry(Code.Unavailable, 'etcdserver: leader changed'),
  /** Some member is too old for this request: finish the upgrade. */
  notCapable: entry(Code.FailedPrecondition, 'etcdserver: not capable'),
  /** The member is stopping: ask another one. */
  stopped: entry(Code.Unavailable, 'etcdserver: server stopped'),
  /**
   * A write may have been done: read before you repeat it. If this happens often, check the disks
   * and the network.
   */
  timeout: entry(Code.Unavailable, 'etcdserver: request timed out'),
  /** The leader failed during the call. A write may have been done: read before you repeat it. */
  timeoutDueToLeaderFail: entry(
    Code.Unavailable,
    'etcdserver: request timed out, possibly due to previous leader failure',
  ),
  /**
   * The member lost its connection to the others. A write may have been done: read before you
   * repeat it.
   */
  timeoutDueToConnectionLost: entry(Code.Unavailable, 'etcdserver: request timed out, possibly due to connection lost'),
  /** The member lags behind: try again, or ask another one. */
  timeoutWaitAppliedIndex: entry(
    Code.Unavailable,
    'etcdserver: request timed out, waiting for the applied index took too long',
  ),
  /**
   * A member is not connected to the others, or has been for less than five seconds: start it, and
   * try again.
   */
  unhealthy: entry(Code.Unavailable, 'etcdserver: unhealthy cluster'),
  /** Members have different data, or one has damaged data: `docs/runbooks/damaged-data.md`. */
  corrupt: entry(Code.DataLoss, 'etcdserver: corrupt cluster'),
  /**
   * One key of the request is damaged on disk; all others can be read. Not an error of etcd, which
   * has no checksums.
   */
  damagedRow: entry(
    Code.DataLoss,
    'etcdserver: a key of this request is damaged on disk; the log of the member names it',
  ),
  /**
   * The member found a damaged row on its disk and fetches it from another member: try again.
   * Clients do so by themselves. Not an error of etcd.
   */
  awaitedRow: entry(
    Code.Unavailable,
    'etcdserver: a key of this request is damaged on disk and is being fetched from another member',
  ),
  /**
   * This member continued with damaged rows while it was alone. A new member would build its data
   * from the raft log, and could get other results for requests that failed here. Restore the data
   * into a new member, and add others to that: `docs/runbooks/damaged-data.md`. Not an error of
   * etcd.
   */
  memberWasDamaged: entry(
    Code.FailedPrecondition,
    'etcdserver: this member went on beside damaged rows, so a new one could end up with other data; restore the data into a new member, and add others to that',
  ),
  /** A learner cannot answer this: ask a member that has a vote. */
  notSupportedForLearner: entry(Code.FailedPrecondition, 'etcdserver: rpc not supported for learner'),
  /** The new leader must be another member with a vote. */
  badLeaderTransferee: entry(Code.FailedPrecondition, 'etcdserver: bad leader transferee'),
  /** Write the version like `3.6`. */
  wrongDowngradeVersionFormat: entry(Code.InvalidArgument, 'etcdserver: wrong downgrade target version format'),
  /** A downgrade can only go to the previous minor version. */
  invalidDowngradeTargetVersion: entry(Code.InvalidArgument, 'etcdserver: invalid downgrade target version'),
  /** The cluster has only just started: try again. */
  clusterVersionUnavailable: entry(Code.FailedPrecondition, 'etcdserver: cluster version not found during downgrade'),
  /** Finish the downgrade, or cancel it: `downgrade cancel`. */
  downgradeInProcess: entry(Code.FailedPrecondition, 'etcdserver: cluster has a downgrade job in progress'),
  /** There is no downgrade to cancel. */
  noInflightDowngrade: entry(Code.FailedPrecondition, 'etcdserver: no inflight downgrade job'),
  /** The caller cancelled the call. */
  canceled: entry(Code.Canceled, 'etcdserver: request canceled'),
  /** The call exceeded its timeout. A write may have been done: read before you repeat it. */
  deadlineExceeded: entry(Code.DeadlineExceeded, 'etcdserver: context deadline exceeded'),
  // etcd sends these errors with the code Unknown, so clients compare the text.
  /** This user has no password: use a client certificate with its name. */
  noPasswordUser: entry(Code.Unknown, 'auth: authentication failed, password was given for no password user'),
  /** The chosen member did not take over in time, and the old leader continues: try again. */
  timeoutLeaderTransfer: entry(Code.Unknown, 'etcdserver: request timed out, leader transfer took too long'),
  /** Start the stopped members first: this change would leave too few for a majority. */
  memberNotEnoughStartedUnknown: entry(
    Code.Unknown,
    'etcdserver: re-configuration failed due to not enough started members',
  ),
  /** The member is overloaded: wait a moment, and try again. */
  tooManyRequestsUnknown: entry(Code.Unknown, 'etcdserver: too many requests'),
  /** The server does not know this action. */
  unknownMethod: entry(Code.Unknown, 'etcdserver: unknown method'),
  /** The lease expired while its owner waited for the lock: use a new one. */
  sessionExpired: entry(Code.Unknown, 'mutex: session is expired'),
  /** Nobody is elected yet. */
  electionNoLeader: entry(Code.Unknown, 'election: no leader'),
  /** Another candidate has become the leader: campaign again. */
  electionNotLeader: entry(Code.Unknown, 'election: not leader'),
  /** Send the leader's key, as returned by `campaign`. */
  electionLeaderMissing: entry(Code.Unknown, '"leader" field must be provided'),
  // These errors do not exist in etcd, which crashes on such requests.
  /** The action must be GET, ACTIVATE or DEACTIVATE. */
  unknownAlarmAction: entry(Code.InvalidArgument, 'etcdserver: unknown alarm action'),
  /** The alarm must be NONE, NOSPACE or CORRUPT. */
  unknownAlarmType: entry(Code.InvalidArgument, 'etcdserver: unknown alarm type'),
  /** Sort in the client, or use `range`. */
  rangeStreamSort: entry(Code.Unimplemented, 'RangeStream does not support custom sort orders'),
  /** Filter in the client, or use `range`. */
  rangeStreamFilter: entry(Code.Unimplemented, 'RangeStream does not support revision filters'),
  /**
   * The call exceeded its timeout. A write may have been done: read before you repeat it. Raise
   * `timeoutMs`, or find out what is slow.
   */
  contextDeadlineExceeded: entry(Code.DeadlineExceeded, 'context deadline exceeded'),
  /** The caller or a proxy cancelled the call. */
  contextCanceled: entry(Code.Canceled, 'context canceled'),
} as const;

/** The names of `errors`. */
export type ErrorName = keyof typeof errors;

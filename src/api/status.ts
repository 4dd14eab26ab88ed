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

/** The outcome of a call: a gRPC status code and a message. */
export interface Status {
  /** The gRPC status code, one of `Code`. */
  readonly code: Code;
  /** The human-readable message. Programs should check `EtcdError.reason` instead. */
  readonly message: string;
}

/** Formats a status like Go: `rpc error: code = NotFound desc = …`. */
export function formatGrpcStatus({ code, message }: Status): string {
  return `rpc error: code = ${grpcCodeName(code)} desc = ${message}`;
}

/** A gRPC status as an error. The client library throws it; a service throws it to respond with that status. */
export class RpcError extends Error {
  static {
    enableCrossCopyInstanceof(this, 'RpcError');
  }

  /** The gRPC status code, one of `Code`. */
  readonly code: Code;
  /**
   * True if the client certainly did not send the request (there was no connection), so that even a write is safe to
   * retry.
   */
  readonly unsent: boolean;

  constructor(status: Status, options?: ErrorOptions & { readonly unsent?: boolean }) {
    super(status.message, options);
    this.name = 'RpcError';
    this.code = status.code;
    this.unsent = options?.unsent ?? false;
  }

  /** The status code and message. */
  get status(): Status {
    return { code: this.code, message: this.message };
  }
}

const entry = (code: Code, message: string): Status => Object.freeze({ code, message });

/**
 * etcd's errors, named as in etcd's own table without the prefix `ErrGRPC`. Each name is a possible `EtcdError.reason`.
 * The server compares errors by identity, clients by code and message.
 */
export const errors = {
  /** The request needs a key. */
  emptyKey: entry(Code.InvalidArgument, 'etcdserver: key is not provided'),
  /** A put with `ignoreValue` or `ignoreLease` needs an existing key. Pass the value and lease explicitly instead. */
  keyNotFound: entry(Code.InvalidArgument, 'etcdserver: key not found'),
  /** Use either `ignoreValue` or a value, not both. */
  valueProvided: entry(Code.InvalidArgument, 'etcdserver: value is provided'),
  /** Use either `ignoreLease` or a lease, not both. */
  leaseProvided: entry(Code.InvalidArgument, 'etcdserver: lease is provided'),
  /** Split the transaction, or raise `--max-txn-ops` of all members. */
  tooManyOps: entry(Code.InvalidArgument, 'etcdserver: too many operations in txn request'),
  /** A transaction may write each key only once: remove the second write or deletion. */
  duplicateKey: entry(Code.InvalidArgument, 'etcdserver: duplicate key given in txn request'),
  /** The API version that the client sent is not valid text: fix the client. */
  invalidClientAPIVersion: entry(Code.InvalidArgument, 'etcdserver: invalid client api version'),
  /** Use a sort order and target that etcd supports. */
  invalidSortOption: entry(Code.InvalidArgument, 'etcdserver: invalid sort option'),
  /** The revision has been compacted. Read the keys again, and resume watching from the revision of that response. */
  compacted: entry(Code.OutOfRange, 'etcdserver: mvcc: required revision has been compacted'),
  /**
   * No member has this revision yet. It may come from another cluster, or from before a restore.
   */
  futureRev: entry(Code.OutOfRange, 'etcdserver: mvcc: required revision is a future revision'),
  /**
   * The store has reached its quota. Free space, then disarm the alarm: `docs/runbooks/nospace.md`.
   */
  noSpace: entry(Code.ResourceExhausted, 'etcdserver: mvcc: database space exceeded'),
  /** The lease expired or was revoked, and its keys were deleted: grant a new one. */
  leaseNotFound: entry(Code.NotFound, 'etcdserver: requested lease not found'),
  /** A lease with this id already exists. Choose another id, or let the member choose one. */
  leaseExist: entry(Code.FailedPrecondition, 'etcdserver: lease already exists'),
  /** The TTL may be at most 9,000,000,000 seconds. */
  leaseTTLTooLarge: entry(Code.OutOfRange, 'etcdserver: too large lease TTL'),
  /** The server cancelled the watch: reopen it after the last revision that you received. */
  watchCanceled: entry(Code.Canceled, 'etcdserver: watch canceled'),
  /** A member with the new member's id already exists, because two were added at once: try again. */
  memberExist: entry(Code.FailedPrecondition, 'etcdserver: member ID already exist'),
  /** Another member already has this peer URL: see `member list`. */
  peerURLExist: entry(Code.FailedPrecondition, 'etcdserver: Peer URLs already exists'),
  /** Start the stopped members first: this change would leave too few for a quorum. */
  memberNotEnoughStarted: entry(
    Code.FailedPrecondition,
    'etcdserver: re-configuration failed due to not enough started members',
  ),
  /** Give peer URLs such as `http://10.0.0.4:2380`. */
  memberBadURLs: entry(Code.InvalidArgument, 'etcdserver: given member URLs are invalid'),
  /** No member has this id: see `member list`. */
  memberNotFound: entry(Code.NotFound, 'etcdserver: member not found'),
  /** The member is already a voter. */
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
  /** Send a smaller request, or raise `--max-request-bytes` on all members. */
  requestTooLarge: entry(Code.InvalidArgument, 'etcdserver: request is too large'),
  /** The member is overloaded: wait a moment, and try again. */
  requestTooManyRequests: entry(Code.ResourceExhausted, 'etcdserver: too many requests'),
  /** Add the user `root` before `auth enable`. */
  rootUserNotExist: entry(Code.FailedPrecondition, 'etcdserver: root user does not exist'),
  /** Grant the role `root` to the user `root` before `auth enable`. */
  rootRoleNotExist: entry(Code.FailedPrecondition, 'etcdserver: root user does not have root role'),
  /** A user with this name already exists. Choose another name, or modify the existing user. */
  userAlreadyExist: entry(Code.FailedPrecondition, 'etcdserver: user name already exists'),
  /** The cluster requires a login. */
  userEmpty: entry(Code.InvalidArgument, 'etcdserver: user name is empty'),
  /** No user has this name: see `user list`. */
  userNotFound: entry(Code.FailedPrecondition, 'etcdserver: user name not found'),
  /** A role with this name already exists. Choose another name, or modify the existing role. */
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
  /**
   * The role does not have this permission: see `role get`. To revoke a permission, give exactly the key and range end
   * with which it was granted.
   */
  permissionNotGranted: entry(Code.FailedPrecondition, 'etcdserver: permission is not granted to the role'),
  /** Authentication is disabled: omit user and password, or enable it. */
  authNotEnabled: entry(Code.FailedPrecondition, 'etcdserver: authentication is not enabled'),
  /** The token has expired, or was issued before a restart: log in again. Clients do this automatically. */
  invalidAuthToken: entry(Code.Unauthenticated, 'etcdserver: invalid auth token'),
  /**
   * The user `root` and its role cannot be removed while authentication is enabled: run `auth disable` first. Also
   * returned for an invalid permission.
   */
  invalidAuthMgmt: entry(Code.InvalidArgument, 'etcdserver: invalid auth management'),
  /** Users or roles have changed since the login: log in again. Clients do this automatically. */
  authOldRevision: entry(Code.InvalidArgument, 'etcdserver: revision of auth store is old'),
  /** The cluster has no quorum. Start the stopped members; `doctor` lists them. */
  noLeader: entry(Code.Unavailable, 'etcdserver: no leader'),
  /** Only the leader can do this: try again, or ask the leader. */
  notLeader: entry(Code.FailedPrecondition, 'etcdserver: not leader'),
  /** The leader changed during the call. A write may have been applied: check before you retry it. */
  leaderChanged: entry(Code.Unavailable, 'etcdserver: leader changed'),
  /** Some member is too old for this request: finish the upgrade. */
  notCapable: entry(Code.FailedPrecondition, 'etcdserver: not capable'),
  /** The member is shutting down: use another one. */
  stopped: entry(Code.Unavailable, 'etcdserver: server stopped'),
  /**
   * A write may have been applied: check before you retry it. If this happens often, check the disks and the network.
   */
  timeout: entry(Code.Unavailable, 'etcdserver: request timed out'),
  /** The leader failed during the call. A write may have been applied: check before you retry it. */
  timeoutDueToLeaderFail: entry(
    Code.Unavailable,
    'etcdserver: request timed out, possibly due to previous leader failure',
  ),
  /** The member lost the connection to its peers. A write may have been applied: check before you retry it. */
  timeoutDueToConnectionLost: entry(Code.Unavailable, 'etcdserver: request timed out, possibly due to connection lost'),
  /** The member lags behind: try again, or ask another one. */
  timeoutWaitAppliedIndex: entry(
    Code.Unavailable,
    'etcdserver: request timed out, waiting for the applied index took too long',
  ),
  /** A member is disconnected from its peers, or connected less than five seconds ago: start it, and try again. */
  unhealthy: entry(Code.Unavailable, 'etcdserver: unhealthy cluster'),
  /** The members' data differs, or one member's data is corrupt: see `docs/runbooks/damaged-data.md`. */
  corrupt: entry(Code.DataLoss, 'etcdserver: corrupt cluster'),
  /** A requested key is corrupt on disk; all other keys are readable. Specific to tsetcd: etcd has no checksums. */
  damagedRow: entry(
    Code.DataLoss,
    'etcdserver: a key of this request is damaged on disk; the log of the member names it',
  ),
  /**
   * The member found a corrupt record on its disk and is fetching it from a peer: try again. Clients do this
   * automatically. Specific to tsetcd.
   */
  awaitedRow: entry(
    Code.Unavailable,
    'etcdserver: a key of this request is damaged on disk and is being fetched from another member',
  ),
  /**
   * This member kept running with corrupt records while it was the only member, so no member can be added. A new member
   * would replay the raft log, and requests that failed here might succeed there. Restore the data into a new cluster
   * and add members to that cluster: see `docs/runbooks/damaged-data.md`. Specific to tsetcd.
   */
  memberWasDamaged: entry(
    Code.FailedPrecondition,
    'etcdserver: this member went on beside damaged rows, so a new one could end up with other data; restore the data into a new member, and add others to that',
  ),
  /** A learner cannot serve this request: send it to a voting member. */
  notSupportedForLearner: entry(Code.FailedPrecondition, 'etcdserver: rpc not supported for learner'),
  /** The new leader must be another voting member. */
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
  /** The call timed out. A write may have been applied: check before you retry it. */
  deadlineExceeded: entry(Code.DeadlineExceeded, 'etcdserver: context deadline exceeded'),
  // etcd sends these errors with the code Unknown, so clients compare the text.
  /** This user has no password: use a client certificate with its name. */
  noPasswordUser: entry(Code.Unknown, 'auth: authentication failed, password was given for no password user'),
  /** The chosen member did not take over in time, so the old leader remains: try again. */
  timeoutLeaderTransfer: entry(Code.Unknown, 'etcdserver: request timed out, leader transfer took too long'),
  /** Start the stopped members first: this change would leave too few for a quorum. */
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
  /** The election has no leader yet. */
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
  /** `rangeStream` cannot sort: sort in the client, or use `range`. */
  rangeStreamSort: entry(Code.Unimplemented, 'RangeStream does not support custom sort orders'),
  /** `rangeStream` cannot filter by revision: filter in the client, or use `range`. */
  rangeStreamFilter: entry(Code.Unimplemented, 'RangeStream does not support revision filters'),
  /**
   * The call timed out. A write may have been applied: check before you retry it. Raise `timeoutMs`, or find out what
   * is slow.
   */
  contextDeadlineExceeded: entry(Code.DeadlineExceeded, 'context deadline exceeded'),
  /** The caller or a proxy cancelled the call. */
  contextCanceled: entry(Code.Canceled, 'context canceled'),
} as const;

/** The name of an entry in `errors`. */
export type ErrorName = keyof typeof errors;

/** The text of an error without `etcdserver: `, as etcd's peer HTTP API and offline tools report it. */
export function bareErrorText({ message }: Status): string {
  return message.replace(/^etcdserver: /, '');
}

/**
 * The error text that a follower returns when it forwards a learner promotion to the leader and does not recognise the
 * response. The leader's response follows in parentheses. The status code is Unknown, so only this text identifies the
 * error.
 */
export const unknownPromoteErrorText = 'member promote: unknown error';

/** The condition of a member whose disk completes no writes. Its Status response lists the text under `errors`. */
export const diskStalledStatus: Status = { code: Code.Unavailable, message: 'etcdserver: the disk is stalled' };

/** The condition of a member that has lost its files while running. Its Status response lists the text, too. */
export const dataFilesMissingStatus: Status = {
  code: Code.Unavailable,
  message: "etcdserver: the member's data files were removed or replaced; save a snapshot before any restart",
};

/** The refusal of `History.Raise` beside another program, with the code that such a program gives. Specific to tsetcd. */
export const memberCannotRaise = (name: string): Status => ({
  code: Code.Unimplemented,
  message: `etcdserver: the member ${name} runs etcd or a release before 0.12.0`,
});

/** The refusal after which etcd's Go client repeats a write at its next endpoint. Source: `isSafeRetryMutableRPC`. */
export const noConnectionStatus: Status = { code: Code.Unavailable, message: 'there is no connection available' };

/** A gRPC proxy's answer to a call that returns all keys, which no namespace can confine. Specific to tsetcd. */
export const wholeStoreRefusal: Status = {
  code: Code.PermissionDenied,
  message: 'a proxy with --namespace serves no snapshots or backups: connect to a member instead',
};

/**
 * `errors.damagedRow` for a transaction that ran into the corrupt key after its first write. All its writes take effect,
 * as on the other members. Specific to tsetcd.
 */
export const damagedRowAfterWrite: Status = {
  code: errors.damagedRow.code,
  message: `${errors.damagedRow.message}; the write may have been applied`,
};

/**
 * `errors.memberWasDamaged` for corrupt records that no client has needed, so that a compaction cures the member.
 * Specific to tsetcd.
 */
export const memberWasDamagedCurably: Status = {
  code: errors.memberWasDamaged.code,
  message: `${errors.memberWasDamaged.message}; or avoid the restore: write or delete the keys that its log names, and then compact`,
};

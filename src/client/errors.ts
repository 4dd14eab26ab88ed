/** Typed errors of the client library. */
import {
  Code,
  damagedRowAfterWrite,
  errors,
  memberWasDamagedCurably,
  RpcError,
  type ErrorName,
  type Status,
} from '../api/status.ts';
import { enableCrossCopyInstanceof } from '../base/cross-copy-instanceof.ts';
import { channelClosedStatus } from '../wire/client/channel-options.ts';

/** Reasons for a failed call that are not in etcd's error table. */
type WireReason =
  /** No member could be reached; nothing was sent. */
  | 'unreachable'
  /** The connection was lost during the call. A write may or may not have been applied. */
  | 'connectionLost'
  /** The client was closed. */
  | 'clientClosed'
  /**
   * The request or response exceeds the size limit of the client (`sendBytesMax`, `receiveBytesMax`) or of the member.
   */
  | 'messageTooLarge'
  /** The server does not know the method: it is older, or it is a proxy. */
  | 'unimplemented'
  /** The server rejected the token: log in again. */
  | 'unauthenticated'
  /** An error in the connection or the server: see the server's log. */
  | 'internal';
/**
 * Why a call failed, as a name that a program can switch on, such as `permissionDenied`, `compacted` or `unreachable`.
 */
export type ErrorReason = ErrorName | WireReason | 'unknown';

/**
 * The error of a failed call. `reason` identifies the cause, by etcd's name for it where there is one:
 *
 *   if (error instanceof EtcdError && error.reason === 'permissionDenied') …
 */
export class EtcdError extends RpcError {
  static {
    enableCrossCopyInstanceof(this, 'EtcdError');
  }

  /** The cause as a name to switch on, such as `compacted`. */
  readonly reason: ErrorReason;
  /** The endpoint that returned the last error. */
  readonly endpoint: string;

  /** @param reason  the abort reason, if the caller's signal ended the call. It becomes this error's `cause`. */
  constructor(cause: RpcError, endpoint: string, reason?: unknown) {
    super(cause.status, { cause: reason ?? cause, unsent: cause.unsent });
    this.name = 'EtcdError';
    this.reason = classifyStatus(cause.status, cause.unsent);
    this.endpoint = endpoint;
  }
}

/** etcd 3.5 and earlier deny a maintenance call with this internal text, and the code Unknown. */
export const oldDenialText = 'auth: permission denied';

const byText = new Map(Object.entries(errors).map(([name, s]) => [`${s.code} ${s.message}`, name as ErrorName]));

const byMessage = new Map(Object.entries(errors).map(([name, { message }]) => [message, name as ErrorName]));

/**
 * The name of a status in etcd's error table. Code and text together identify an error, except that etcd's gRPC proxy
 * replaces the code with Unknown.
 */
export function etcdErrorName({ code, message }: Status): ErrorName | 'unknown' {
  if (message === damagedRowAfterWrite.message) return 'damagedRow';
  if (message === memberWasDamagedCurably.message) return 'memberWasDamaged';
  if (message === oldDenialText) return 'permissionDenied';
  return byText.get(`${code} ${message}`) ?? (code === Code.Unknown ? byMessage.get(message) : undefined) ?? 'unknown';
}

const byCode: Partial<Record<Code, ErrorReason>> = {
  [Code.Canceled]: 'contextCanceled',
  [Code.DeadlineExceeded]: 'contextDeadlineExceeded',
  [Code.PermissionDenied]: 'permissionDenied',
  [Code.ResourceExhausted]: 'messageTooLarge',
  [Code.Unimplemented]: 'unimplemented',
  [Code.Unauthenticated]: 'unauthenticated',
  [Code.Internal]: 'internal',
};

/** Like `etcdErrorName`; a status that is not in etcd's table is named by its code. */
function classifyStatus(status: Status, unsent: boolean): ErrorReason {
  const name = etcdErrorName(status);
  if (name !== 'unknown') return name;
  if (status.message === channelClosedStatus.message) return 'clientClosed';
  if (status.code === Code.Unavailable) return unsent ? 'unreachable' : 'connectionLost';
  return byCode[status.code] ?? 'unknown';
}

/** Whether a call or watch was refused only because of its token, so that a new login may help. */
export function isStaleToken(reason: ErrorReason): boolean {
  return reason === 'invalidAuthToken' || reason === 'authOldRevision' || reason === 'userEmpty';
}

/**
 * Builds the error for a call whose own timeout expired while the client was still trying to reach a member. The
 * message lists the endpoints that were tried.
 */
export function unreachableDeadlineError(
  endpoints: readonly string[],
  ms: number | undefined,
  error: RpcError,
): RpcError {
  const cause = error.cause instanceof RpcError ? error.cause : undefined;
  const within = ms === undefined ? '' : ` within ${ms / 1000} s`;
  const message = `${error.status.message}: no member could be reached at ${endpoints.join(', ')}${within}`;
  return new RpcError(
    { code: error.code, message: cause === undefined ? message : `${message}: ${cause.status.message}` },
    { cause: error.cause, unsent: true },
  );
}

/** The error of a wait whose client was closed. */
export const clientClosedError = (): EtcdError =>
  new EtcdError(new RpcError(channelClosedStatus, { unsent: true }), '');

/** Whether a read or a watch failed because the store no longer has its revision, after a compaction or a restore. */
export const isHistoryLost = (error: unknown): boolean =>
  (error instanceof EtcdError || error instanceof WatchCanceledError) &&
  ['compacted', 'futureRev'].includes(error.reason);

/** The error of a call that found no member within `ms`. */
export function unreachableError(endpoints: readonly string[], ms: number, cause: Status): EtcdError {
  const message = `no member could be reached at ${endpoints.join(', ')} within ${ms / 1000} s: ${cause.message}`;
  return new EtcdError(
    new RpcError({ code: Code.Unavailable, message }, { cause: new RpcError(cause), unsent: true }),
    endpoints.join(','),
  );
}

/**
 * Parses why a watch was refused. The server sends the status as text: `rpc error: code = PermissionDenied desc =
 * etcdserver: permission denied`.
 */
export function parseWatchCancelReason(cancelReason: string): ErrorReason {
  const [, codeName, text = cancelReason] = /code = (\w+) desc = (.*)$/s.exec(cancelReason) ?? [];
  const code = codeName === undefined ? Code.Unknown : (Code[codeName as keyof typeof Code] ?? Code.Unknown);
  return text === storeReplacedMessage ? 'futureRev' : (byMessage.get(text) ?? byCode[code] ?? 'unknown');
}

/** Why the client, or tsetcd's proxy, cancels a watch whose history the store no longer has. */
export const storeReplacedMessage =
  'the cluster was restored from a backup or replaced, so changes would be missed: read the keys again, and start a new watch';

/** A watch cannot continue: its revision was compacted, the cluster was restored, or the server refused it. */
export class WatchCanceledError extends Error {
  static {
    enableCrossCopyInstanceof(this, 'WatchCanceledError');
  }

  /** Always `watch-canceled`. */
  readonly code = 'watch-canceled';
  /** Why the watch was cancelled, such as `compacted`, `futureRev` (after a restore) or `permissionDenied`. */
  readonly reason: ErrorReason;
  /**
   * The oldest revision that can still be watched, when a compaction ended the watch; otherwise 0.
   */
  readonly compactRevision: number;

  constructor(reason: string, compactRevision: number) {
    super(reason);
    this.name = 'WatchCanceledError';
    this.reason = compactRevision === 0 ? parseWatchCancelReason(reason) : 'compacted';
    this.compactRevision = compactRevision;
  }
}

/** A lease has expired or was revoked. Also reports a lost session, lock or leadership. */
export class LeaseExpiredError extends Error {
  static {
    enableCrossCopyInstanceof(this, 'LeaseExpiredError');
  }

  /** Always `lease-expired`. */
  readonly code = 'lease-expired';
  /** Always `leaseExpired`. */
  readonly reason = 'leaseExpired';
  override readonly name = 'LeaseExpiredError';
}

/** A `catch` handler for a call whose failure only means that there is no answer. Other errors are bugs, and pass. */
export function ignoreRpcError(error: unknown): undefined {
  if (!(error instanceof RpcError)) throw error;
}

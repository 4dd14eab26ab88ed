/**
 * The Auth service. Each method sends a request through raft; hashes and tokens are created beforehand, by the auth
 * store's `prepare`.
 */
import {
  InternalRaftRequest,
  type AuthenticateRequest,
  type AuthenticateResponse,
} from '../../api/gen/etcdserverpb.ts';
import { Auth, type MethodDef } from '../../api/gen/methods.ts';
import { errors, type Status } from '../../api/status.ts';
import type { UnaryCall } from '../../wire/call.ts';
import { forwardedForAddresses } from '../../wire/server/metadata.ts';
import type { ApplyResult, RaftRequest } from '../../api/proposal.ts';
import type { LoginBackoff } from '../auth/login-backoff.ts';
import { type ServiceContext } from './context.ts';

/**
 * Maximum number of attempts for a login that is retried because users or roles changed meanwhile; after that the
 * client gets an error.
 */
const authenticateAttemptsMax = 10;

type LoginOutcome = Parameters<LoginBackoff['left']>[1];

/** Fields of InternalRaftRequest that contain the client's auth request unchanged. */
type AuthField = {
  [F in keyof InternalRaftRequest]: F extends `auth${string}` ? (F extends 'authenticate' ? never : F) : never;
}[keyof InternalRaftRequest];

export function registerAuthService(context: ServiceContext): void {
  const forward = <F extends AuthField, Res>(
    method: MethodDef<NonNullable<InternalRaftRequest[F]>, Res>,
    field: F,
  ): void =>
    context.unary(method, (call, info) => {
      const request = InternalRaftRequest.create();
      request[field] = call.request as InternalRaftRequest[F];
      context.member.auth.prepare(request, (error, prepared) => {
        if (prepared === undefined) call.fail(error ?? errors.authFailed);
        else context.propose(call, info, prepared);
      });
    });
  forward(Auth.authEnable, 'authEnable');
  forward(Auth.authDisable, 'authDisable');
  forward(Auth.authStatus, 'authStatus');
  forward(Auth.userAdd, 'authUserAdd');
  forward(Auth.userGet, 'authUserGet');
  forward(Auth.userList, 'authUserList');
  forward(Auth.userDelete, 'authUserDelete');
  forward(Auth.userChangePassword, 'authUserChangePassword');
  forward(Auth.userGrantRole, 'authUserGrantRole');
  forward(Auth.userRevokeRole, 'authUserRevokeRole');
  forward(Auth.roleAdd, 'authRoleAdd');
  forward(Auth.roleGet, 'authRoleGet');
  forward(Auth.roleList, 'authRoleList');
  forward(Auth.roleDelete, 'authRoleDelete');
  forward(Auth.roleGrantPermission, 'authRoleGrantPermission');
  forward(Auth.roleRevokePermission, 'authRoleRevokePermission');
  context.unary(Auth.authenticate, (call) => {
    const { logins, member } = context;
    if (!member.auth.enabled) return authenticate(context, call, authenticateAttemptsMax, () => {});
    const { name: user, password } = call.request;
    // Use only the last forwarded-for address, which the connected proxy added. The client may have spoofed the others.
    const client = forwardedForAddresses(call.metadata).split(',').at(-1)?.trim();
    const { address, connection } = call.peer;
    const attempt = { from: connection === undefined ? address : `${address}:${connection}`, client, user, password };
    const checked = once((outcome: LoginOutcome) => logins.left(attempt, outcome));
    const go = (): void => authenticate(context, call, authenticateAttemptsMax, checked);
    const refuse = (): void => call.fail(errors.requestTooManyRequests);
    if (!logins.enter({ ...attempt, isAbandoned: () => call.cancelled, go, refuse })) refuse();
  });
}

/**
 * Checks the password against the current users, then sends the token through raft, so that every member knows it. If
 * users or roles changed in between, the checked password may be outdated, so the login is retried.
 */
function authenticate(
  context: ServiceContext,
  call: UnaryCall<AuthenticateRequest, AuthenticateResponse>,
  attemptsLeft: number,
  checked: (outcome: LoginOutcome) => void,
): void {
  const { member, logsInLocally } = context;
  const checkPassword = (error?: Status): void => {
    if (error !== undefined) {
      checked('unknown');
      return context.fail(call, error);
    }
    const request = InternalRaftRequest.create();
    request.authenticate = { name: call.request.name, password: call.request.password, simpleToken: '' };
    const done = (refused: Status | undefined, prepared: RaftRequest | undefined): void => {
      checked(refused === errors.authFailed ? 'wrong' : refused === undefined ? 'right' : 'unknown');
      if (prepared === undefined) return call.fail(refused ?? errors.authFailed);
      const { revision } = member.auth;
      const completion = {
        complete(failed: Status | undefined, result: ApplyResult | undefined) {
          const status = failed ?? result?.error;
          if (status !== undefined) context.fail(call, status);
          else if (member.auth.revision !== revision) {
            if (attemptsLeft > 1) authenticate(context, call, attemptsLeft - 1, checked);
            else call.fail(errors.authOldRevision);
          } else if (result !== undefined) call.replyEncoded(context.frame(result));
        },
      };
      if (logsInLocally) completion.complete(undefined, member.auth.apply(prepared as InternalRaftRequest));
      else member.propose(prepared, undefined, completion);
    };
    member.auth.prepare(request, done, call.peer.address);
  };
  if (logsInLocally) checkPassword();
  else member.linearizableRead(checkPassword);
}

/**
 * Wraps `fn` so that it runs at most once. A retried login checks its password again, but must leave the login queue
 * only once.
 */
function once<T>(fn: (value: T) => void): (value: T) => void {
  let done = false;
  return (value) => {
    if (done) return;
    done = true;
    fn(value);
  };
}

/**
 * Checks a unary call before its handler runs: first the permission rules; then, for a linearizable
 * read, waits until the member has caught up.
 */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { Status } from '../../api/status.ts';
import { mustExist } from '../../base/invariant.ts';
import type { TraceSpan } from '../../base/trace.ts';
import type { UnaryCall } from '../../wire/call.ts';
import type { CallAuthorizer } from './call-authorizer.ts';

/**
 * A handler that runs only for allowed calls. `info` is the caller; undefined when auth is off or
 * the call needs no user.
 */
export type AuthorizedHandler<Req, Res> = (call: UnaryCall<Req, Res>, info: AuthInfo | undefined) => void;

/** Maximum number of `PendingAdmission` objects kept for reuse: about the number of reads in one event-loop turn. */
const idleAdmissionsMax = 1024;

/** Checks the unary calls of one method. */
export class UnaryCallAdmission<Req, Res> {
  readonly #context: CallAuthorizer;
  readonly #method: MethodDef<Req, Res>;
  readonly #handler: AuthorizedHandler<Req, Res>;
  readonly #idle: PendingAdmission<Req, Res>[] = [];

  constructor(context: CallAuthorizer, method: MethodDef<Req, Res>, handler: AuthorizedHandler<Req, Res>) {
    this.#context = context;
    this.#method = method;
    this.#handler = handler;
  }

  /** Time at which the newest linearizable read was confirmed. */
  get agreedMs(): number {
    return this.#context.member.readAgreedMs;
  }

  take(call: UnaryCall<Req, Res>): PendingAdmission<Req, Res> {
    const admission = this.#idle.pop() ?? new PendingAdmission(this);
    admission.call = call;
    admission.waits = false;
    admission.wait = call.span?.work?.child('read index');
    return admission;
  }

  release(admission: PendingAdmission<Req, Res>): void {
    admission.call = undefined;
    admission.wait = undefined;
    if (this.#idle.length < idleAdmissionsMax) this.#idle.push(admission);
  }

  /** @param readError  why the linearizable read failed */
  enter(call: UnaryCall<Req, Res>, readError?: Status): void {
    if (readError !== undefined) return this.#context.fail(call, readError);
    const info = this.#context.authorize(call, this.#method, call.request);
    if (info !== false) this.#handler(call, info);
  }
}

/**
 * A call that waits for a linearizable read. The object and its callback are reused for later
 * calls.
 */
class PendingAdmission<Req, Res> {
  call: UnaryCall<Req, Res> | undefined;
  /** Whether the call had to wait, because the linearizable read was not confirmed synchronously. */
  waits = false;
  /** For a traced call, the span that covers its wait for the linearizable read. */
  wait: TraceSpan | undefined;
  readonly read: (error: Status | undefined) => void;

  constructor(of: UnaryCallAdmission<Req, Res>) {
    this.read = (error) => {
      const call = mustExist(this.call, 'an admission under way has its call');
      if (this.wait !== undefined) this.wait.end();
      if (this.waits && error === undefined) call.agreedMs = of.agreedMs;
      of.release(this);
      if (!call.cancelled) of.enter(call, error);
    };
  }
}

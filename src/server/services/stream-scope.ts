/**
 * Streaming calls: checks the permission for each message, and releases everything that belongs to
 * a stream when it ends.
 */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import { errors, type Status } from '../../api/status.ts';
import type { StreamCall } from '../../wire/call.ts';
import type { RpcCaller, CallAuthorizer } from './call-authorizer.ts';

/** A message of a stream. Its content can only be read after the permission check. */
export class GuardedStreamRequest<Req> {
  readonly #scope: Pick<StreamCallScope<Req, unknown>, 'authorize'>;
  readonly #message: Req;
  /** The authenticated caller; set by `open`. */
  info: AuthInfo | undefined;

  constructor(scope: Pick<StreamCallScope<Req, unknown>, 'authorize'>, message: Req) {
    this.#scope = scope;
    this.#message = message;
  }

  /**
   * Returns the message if its sender is allowed to send it; otherwise fails the stream and returns
   * undefined.
   * @param refused  receives the reason instead of failing the stream
   */
  open(refused?: (status: Status) => void): Req | undefined {
    const info = this.#scope.authorize(this.#message, refused);
    if (info === false) return undefined;
    this.info = info;
    return this.#message;
  }

  /** Gives access to the message for validation, which comes before the permission check. */
  shape<T>(check: (message: Req) => T): T {
    return check(this.#message);
  }
}

/**
 * An open stream and the resources to release when it ends, whatever the cause: the client, the handler, loss of the
 * leader, or shutdown.
 */
export class StreamCallScope<Req, Res> {
  /**
   * The underlying call. Its `onMessage` is hidden, since messages must go through `onRequest` and the permission
   * check.
   */
  readonly call: Omit<StreamCall<Req, Res>, 'onMessage'>;
  readonly #context: CallAuthorizer;
  readonly #method: MethodDef<Req, Res>;
  readonly #cleanups: (() => void)[] = [];
  onRequest: ((request: GuardedStreamRequest<Req>) => void) | undefined;
  #isClosed = false;

  constructor(context: CallAuthorizer, method: MethodDef<Req, Res>, call: StreamCall<Req, Res>, whileStalled = false) {
    this.call = call;
    this.#context = context;
    this.#method = method;
    const { member } = context;
    call.onMessage = (message) => this.onRequest?.(new GuardedStreamRequest(this, message));
    call.onCancel = () => this.#close();
    this.onStreamEnd(member.onStop(() => this.fail(errors.stopped)));
    if (call.metadata.get('hasleader')?.[0] !== 'true') return;
    this.onStreamEnd(member.onLeaderLost(() => this.fail(errors.noLeader)));
    if (whileStalled) return;
    this.onStreamEnd(
      member.stall.onChange((state) => {
        if (state === 'outdated') this.fail(errors.noLeader);
      }),
    );
  }

  /** Like ServiceContext.authorize, for one message of this stream. */
  authorize(message: Req, refused: ((status: Status) => void) | undefined): AuthInfo | undefined | false {
    const { metadata, peer } = this.call;
    const { audit } = this.#context;
    let why: string | undefined;
    const fail = (status: Status): void => {
      why = status.message;
      this.call.user = caller.user;
      if (refused === undefined) this.fail(status);
      else refused(status);
    };
    const caller: RpcCaller = { metadata, peer, fail };
    const info = this.#context.authorize(caller, this.#method, message);
    this.call.user = caller.user;
    audit?.requested(this.#method as unknown as MethodDef, peer, caller.user, message, why, metadata);
    return info;
  }

  get over(): boolean {
    return this.#isClosed;
  }

  /** Calls `fn` once when the stream ends, or at once if it has already ended. */
  onStreamEnd(fn: () => void): void {
    if (this.#isClosed) fn();
    else this.#cleanups.push(fn);
  }

  /** Ends the stream with OK. */
  end(): void {
    if (this.#isClosed) return;
    this.#close();
    this.call.end();
  }

  fail(status: Status): void {
    if (this.#isClosed) return;
    this.#close();
    this.call.fail(status);
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const fn of this.#cleanups) fn();
    this.#cleanups.length = 0;
  }
}

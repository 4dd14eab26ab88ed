/**
 * A client's connection to one member of a test cluster. Like a real one, it can break, and is opened again when the
 * member is back.
 */
import type { MethodDef } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Code, RpcError, type Status } from '../api/status.ts';
import type { Clock } from '../base/clock.ts';
import { GrpcHandlerTable } from '../wire/call.ts';
import type { CallOptions, Channel, ClientStream } from '../wire/channel.ts';
import { InProcessChannel } from '../wire/in-process.ts';
import type { RunningServer } from '../server/server-types.ts';

const droppedStatus: Status = { code: Code.Unavailable, message: 'connection dropped' };
const refusedStatus: Status = { code: Code.Unavailable, message: 'connection refused' };

export class TestMemberChannel implements Channel {
  readonly endpoint: string;
  onCall: ((path: string, response: Promise<unknown>) => void) | undefined;
  readonly #reach: () => RunningServer | undefined;
  readonly #onClose: () => void;
  /** A channel that fails every call; used while the member is unreachable. */
  readonly #refusing: InProcessChannel;
  #open: InProcessChannel | undefined;
  #isClosed = false;

  /** @param reach  returns the member while this client can reach it */
  constructor(endpoint: string, clock: Clock, reach: () => RunningServer | undefined, onClose: () => void) {
    this.endpoint = endpoint;
    this.#reach = reach;
    this.#onClose = onClose;
    this.#refusing = new InProcessChannel({ table: new GrpcHandlerTable(), clock });
    this.#refusing.close(refusedStatus);
  }

  get ready(): boolean {
    return this.#open !== undefined;
  }

  connect(): Promise<void> {
    return this.#dial() === this.#refusing
      ? Promise.reject(new RpcError(refusedStatus, { unsent: true }))
      : Promise.resolve();
  }

  unary<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, options?: CallOptions): Promise<Res> {
    const response = this.#dial().unary(method, request, options);
    this.onCall?.(method.path, response);
    return response;
  }

  stream<Req, Res>(method: MethodDef<Req, Res>, options?: CallOptions): ClientStream<Req, Res> {
    return this.#dial().stream(method, options);
  }

  /** Ends the open calls as a broken connection does. */
  drop(): void {
    const open = this.#open;
    this.#open = undefined;
    open?.close(droppedStatus);
  }

  dropIfUnreachable(): void {
    if (this.#reach() === undefined) this.drop();
  }

  close(): void {
    this.#isClosed = true;
    this.#open?.close();
    this.#refusing.close();
    this.#onClose();
  }

  drain(done: () => void): void {
    this.drop();
    this.close();
    done();
  }

  #dial(): InProcessChannel {
    if (!this.#isClosed) this.#open ??= this.#reach()?.channel();
    return this.#open ?? this.#refusing;
  }
}

/** The open calls of a client channel. While draining, it refuses new calls and reports when the last one has ended. */
import { HandleList } from '../../base/handle-list.ts';
import type { Status } from '../../api/status.ts';
import { channelClosedStatus, channelDrainingStatus } from './channel-options.ts';

/** An open call. */
export interface OpenCall {
  /** Called when the channel closes. */
  closed(): void;
  /** The call's position in the list of open calls. Only `OpenCalls` uses this field. */
  openNumber?: number;
}

export class OpenCalls {
  readonly #calls = new HandleList<OpenCall>();
  readonly #close: () => void;
  #closed = false;
  #drained: (() => void) | undefined;

  /** @param close  closes the channel after it has drained */
  constructor(close: () => void) {
    this.#close = close;
  }

  get size(): number {
    return this.#calls.size;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Why new calls are refused; undefined when they are allowed. */
  get refusal(): Status | undefined {
    if (this.#drained !== undefined) return channelDrainingStatus;
    return this.#closed ? channelClosedStatus : undefined;
  }

  add(call: OpenCall): void {
    call.openNumber = this.#calls.add(call);
  }

  forget(call: OpenCall): void {
    if (call.openNumber !== undefined) this.#calls.delete(call.openNumber);
    this.#closeIfDrained();
  }

  /** Refuses new calls. Calls `done` when the last one has ended and the channel is closed. */
  drain(done: () => void): void {
    this.#drained = done;
    this.#closeIfDrained();
  }

  /** Marks the channel as closed, and ends all open calls. Returns false if it was already closed. */
  end(): boolean {
    if (this.#closed) return false;
    this.#closed = true;
    for (const call of this.#calls.items()) call.closed();
    return true;
  }

  #closeIfDrained(): void {
    if (this.#drained === undefined || this.#closed || this.#calls.size > 0) return;
    this.#close();
    this.#drained();
  }
}

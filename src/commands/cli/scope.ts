/** Owns what one command has opened, so that nothing outlives the command, even inside `tsetcd shell`. */
import { Client } from '../../client/client.ts';
import { BorrowedLayer } from '../../client/layers/borrowed.ts';
import { type CallLayer, PassThroughLayer } from '../../client/layers/layer.ts';
import { combineAbortSignals } from '../../client/signals.ts';
import { canceledError } from '../process/exit.ts';
import { cancelOnInterrupt, waitForAbort } from '../process/signals.ts';
import { writeStderr } from '../process/output.ts';

interface Resource {
  close(): void;
}

export class CommandScope {
  readonly #closed = new AbortController();
  readonly #resources = new Set<Resource>();
  readonly #cleanups: (() => Promise<void>)[] = [];
  #interrupt: 'ends the process' | 'not yet handled' | 'handled' | 'received';

  /** @param survivesInterrupt  whether Ctrl-C closes the scope instead of ending the process */
  constructor(survivesInterrupt: boolean) {
    this.#interrupt = survivesInterrupt ? 'not yet handled' : 'ends the process';
  }

  /**
   * Fires when the scope closes. Ctrl-C is handled only once a command uses its scope, since only the end of the
   * process can stop work on local files.
   */
  get signal(): AbortSignal {
    if (this.#interrupt === 'not yet handled') {
      this.#interrupt = 'handled';
      cancelOnInterrupt(this.#closed.signal, () => {
        this.#interrupt = 'received';
        this.close();
      });
    }
    return this.#closed.signal;
  }

  /** @throws CommandError if Ctrl-C has closed the scope */
  throwIfInterrupted(): void {
    if (this.#interrupt === 'received') this.signal.throwIfAborted();
  }

  /** Closes a resource with the scope. @throws CommandError if the scope is already closed */
  own<T extends Resource>(resource: T): T {
    // A command that runs for months, such as `backup run --every`, opens and closes many clients.
    for (const old of this.#resources) if (old instanceof Client && old.connection.closed) this.#release(old);
    if (this.signal.aborted) resource.close();
    this.signal.throwIfAborted();
    this.#resources.add(resource);
    return resource;
  }

  /** Returns a client on another one's connection. Its calls, streams and keepalives end with the scope. */
  borrow({ connection }: Client): Client {
    return this.own(new Client(new BorrowedLayer(new ScopedStreamLayer(connection, this.signal))));
  }

  /** Waits for work that is harmless if it is abandoned. @throws CommandError as soon as the scope closes */
  race<T>(work: Promise<T>): Promise<T> {
    return Promise.race([work, waitForAbort(this.signal).then(() => Promise.reject(this.signal.reason as Error))]);
  }

  /** Registers a best-effort cleanup that needs the clients. It must have its own timeout. */
  defer(cleanup: () => Promise<void>): void {
    this.#cleanups.push(cleanup);
  }

  /** Runs the cleanups, and closes the scope. */
  async finish(): Promise<void> {
    await Promise.allSettled(this.#cleanups.splice(0).map((cleanup) => cleanup()));
    this.close();
    if (this.#interrupt === 'received') writeStderr('\ncanceled\n');
  }

  close(): void {
    this.#closed.abort(canceledError());
    for (const resource of this.#resources) this.#release(resource);
  }

  #release(resource: Resource): void {
    this.#resources.delete(resource);
    resource.close();
  }
}

/** Cancels its streams when a signal fires. */
class ScopedStreamLayer extends PassThroughLayer {
  readonly #signal: AbortSignal;

  constructor(below: CallLayer, signal: AbortSignal) {
    super(below);
    this.#signal = signal;
  }

  override stream: CallLayer['stream'] = (method, options) =>
    this.below.stream(method, { ...options, signal: combineAbortSignals(options?.signal, this.#signal).signal });
}

/**
 * A helper thread for a worker that runs one long job without returning to its event loop. The worker posts jobs to the
 * helper, and later blocks on the results, which arrive in order. The member's main thread starts the helper and
 * watches for its exit.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

/** The helper's end of the channel. The port must be transferred when this is posted to another thread. */
export interface HelperThreadChannel {
  readonly port: MessagePort;
  /** Shared memory: a counter that wakes the worker, and a flag that is 1 once the helper has exited. */
  readonly state: Int32Array;
}

export class HelperThread<Job, Answer> {
  readonly #port: MessagePort;
  readonly #state = new Int32Array(new SharedArrayBuffer(8));

  /** @param start  starts a helper that calls `serveHelperJobs` */
  constructor(start: (seat: HelperThreadChannel) => void) {
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    start({ port: port2, state: this.#state });
  }

  post(job: Job): void {
    this.#port.postMessage(job);
  }

  /**
   * Blocks until the next result arrives.
   * @returns undefined if the helper exited first
   */
  take(): Answer | undefined {
    for (;;) {
      const seen = Atomics.load(this.#state, 0);
      const hasEnded = Atomics.load(this.#state, 1) === 1;
      const received = receiveMessageOnPort(this.#port) as { readonly message: Answer } | undefined;
      if (received !== undefined || hasEnded) return received?.message;
      Atomics.wait(this.#state, 0, seen);
    }
  }

  /** Ends the helper after its current job. */
  close(): void {
    this.#port.close();
  }
}

/** Runs in the helper thread, and responds to each job. An error terminates the helper. */
export function serveHelperJobs<Job, Answer>({ port, state }: HelperThreadChannel, answer: (job: Job) => Answer): void {
  port.on('message', (job: Job) => {
    port.postMessage(answer(job));
    wake(state);
  });
}

/** Notifies the worker that its helper has exited. */
export function notifyHelperExited({ state }: Pick<HelperThreadChannel, 'state'>): void {
  Atomics.store(state, 1, 1);
  wake(state);
}

function wake(state: Int32Array): void {
  Atomics.add(state, 0, 1);
  Atomics.notify(state, 0);
}

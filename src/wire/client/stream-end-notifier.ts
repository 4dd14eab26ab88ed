import type { Status } from '../../api/status.ts';

type EndListener = ((status: Status) => void) | undefined;

/** The `onEnd` of a client stream. An owner that receives the stream through a promise may set it only after the end. */
export class StreamEndNotifier {
  #listener: EndListener;
  #unreported: Status | undefined;

  get onEnd(): EndListener {
    return this.#listener;
  }

  set onEnd(listener: EndListener) {
    this.#listener = listener;
    const status = this.#unreported;
    this.#unreported = undefined;
    if (status !== undefined) queueMicrotask(() => this.notifyEnd(status));
  }

  protected notifyEnd(status: Status): void {
    if (this.#listener === undefined) this.#unreported = status;
    else this.#listener(status);
  }
}

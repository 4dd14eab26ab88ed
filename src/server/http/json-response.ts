/**
 * Sends JSON responses in chunks. As one string, a list takes more memory than its values, and V8 aborts the process
 * when its heap is full. Other work runs between chunks, and the next chunk is created only when the client has read
 * the previous ones.
 */
import type { Clock } from '../../base/clock.ts';
import type { HttpHeaders, HttpResponse } from '../../wire/http.ts';
import type { ConnectionLoad } from '../../wire/call.ts';

/** Characters written at a time, which takes about 0.1 ms. */
const chunkChars = 64 * 1024;
/** Longest time spent on one response per event loop turn, ms. */
const turnMs = 2;

/** The memory used by all gateway responses. While it is above the limit, new large reads wait. */
export class ResponseMemoryBudget implements ConnectionLoad {
  largeReads = 0;
  bytes = 0;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isFull(): boolean {
    return this.bytes > this.#bytesMax;
  }
}

/**
 * Sends a response in chunks; a short response gets a Content-Length. Calls `over` once, when the response's data is no
 * longer needed.
 */
export class ChunkedJsonResponse {
  readonly #clock: Clock;
  readonly #response: HttpResponse;
  readonly #headers: HttpHeaders;
  readonly #chunks: Iterator<string, void>;
  readonly #onDone: () => void;
  #isDone = false;

  constructor(
    clock: Clock,
    response: HttpResponse,
    headers: HttpHeaders,
    chunks: Iterator<string, void>,
    over: () => void,
  ) {
    this.#clock = clock;
    this.#response = response;
    this.#headers = headers;
    this.#chunks = chunks;
    this.#onDone = over;
  }

  /** Sends until the client's buffer is full or the time slice is used up. */
  readonly send = (): void => {
    const response = this.#response;
    const until = this.#clock.mono() + turnMs;
    while (!this.#isDone) {
      const { text, last } = this.#next();
      response.head(200, this.#headers);
      if (last) {
        response.end(text);
        this.cancel();
        return;
      }
      response.onDrain = this.send;
      if (!response.write(text)) return;
      if (this.#clock.mono() < until) continue;
      response.onDrain = undefined;
      this.#clock.defer(this.send);
      return;
    }
  };

  /** Stops: the client has disconnected or has received everything. */
  cancel(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#response.onDrain = undefined;
    this.#onDone();
  }

  #next(): { readonly text: string; readonly last: boolean } {
    let text = '';
    while (text.length < chunkChars) {
      const chunk = this.#chunks.next();
      if (chunk.done === true) return { text, last: true };
      text += chunk.value;
    }
    return { text, last: false };
  }
}

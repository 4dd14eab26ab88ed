/**
 * Sends JSON responses in chunks. As one string, a list takes more memory than its values, and V8 aborts the process
 * when its heap is full. Other work runs between chunks, and the next chunk is created only when the client has read
 * the previous ones.
 */
import type { Clock } from '../../base/clock.ts';
import { timeSliceMs } from '../../base/slicing/time-slices.ts';
import type { HttpHeaders, HttpResponse } from '../../wire/http.ts';
import type { ConnectionLoad } from '../../wire/call.ts';

/** Characters written at a time, which takes about 0.1 ms. */
const chunkChars = 64 * 1024;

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

/** Writes texts to one response, one after the other. A short text leaves at once. */
export class ChunkedJsonWriter {
  readonly #clock: Clock;
  readonly #response: HttpResponse;
  readonly #headers: HttpHeaders;
  #text: PendingText | undefined;
  /** The time spent since this writer last let the event loop turn. Many short texts add up too. */
  #spentMs = 0;

  constructor(clock: Clock, response: HttpResponse, headers: HttpHeaders) {
    this.#clock = clock;
    this.#response = response;
    this.#headers = headers;
  }

  /** Whether the latest text has not called `onDone` yet. */
  get isBusy(): boolean {
    return this.#text !== undefined;
  }

  /**
   * @param chunks  an empty chunk only allows a pause
   * @param isLast  ends the response. If that is all of it, and it is short, it gets a Content-Length
   * @param onDone  called once: when the client can take the next text, or after `cancel`
   */
  write(chunks: Iterator<string, void>, isLast: boolean, onDone: () => void): void {
    this.#text = { chunks, isLast, onDone, unsent: '', isRead: false };
    this.#continue();
  }

  /** Stops, since the client has disconnected. */
  cancel(): void {
    const text = this.#text;
    this.#text = undefined;
    this.#response.onDrain = undefined;
    text?.onDone();
  }

  /** Writes until the client's buffer is full or the time slice is used up. */
  readonly #continue = (): void => {
    const text = this.#text;
    if (text === undefined) return;
    while (!text.isRead) {
      const startMs = this.#clock.mono();
      const canWriteMore = this.#writeChunk(text);
      this.#spentMs += this.#clock.mono() - startMs;
      if (text.isRead && text.isLast) break;
      if (!canWriteMore) return void (this.#response.onDrain = this.#continueInNextTurn);
      if (this.#spentMs >= timeSliceMs) return this.#continueInNextTurn();
    }
    if (this.#text === text) this.cancel();
  };

  /** Also after a drain, which a fast client's socket reports before the event loop has turned. */
  readonly #continueInNextTurn = (): void => {
    this.#response.onDrain = undefined;
    this.#spentMs = 0;
    this.#clock.defer(this.#continue);
  };

  /** Returns false if the client's buffer is full. */
  #writeChunk(text: PendingText): boolean {
    while (!text.isRead && text.unsent.length < chunkChars) {
      const { done, value } = text.chunks.next();
      if (done === true) text.isRead = true;
      else if (value === '') return true;
      else text.unsent += value;
    }
    const { unsent } = text;
    text.unsent = '';
    // Only the first call of `head` has an effect.
    this.#response.head(200, this.#headers);
    if (!text.isRead || !text.isLast) return unsent === '' || this.#response.write(unsent);
    this.#response.end(unsent);
    return true;
  }
}

interface PendingText {
  readonly chunks: Iterator<string, void>;
  readonly isLast: boolean;
  readonly onDone: () => void;
  unsent: string;
  /** Whether `chunks` has ended. */
  isRead: boolean;
}

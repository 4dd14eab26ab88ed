/**
 * Sends JSON responses in chunks. As one string, a list takes more memory than its values, and V8 aborts the process
 * when its heap is full. Other work runs between chunks, and the next chunk is created only when the client has read
 * the previous ones.
 *
 * Published clients, such as Python's etcd3gw, decode each HTTP chunk or WebSocket frame of a stream as one message,
 * since etcd sends them so. Both begin with their length. A long message is therefore converted twice: first only to
 * measure it, and then to send it.
 */
import type { Clock } from '../../base/clock.ts';
import type { CooperativeScheduler, CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import { timeSliceMs } from '../../base/slicing/time-slices.ts';
import type { HttpHeaders, HttpResponse } from '../../wire/http/http.ts';
import type { ConnectionLoad } from '../../wire/call.ts';

/** Characters written at a time, which takes about 0.1 ms. */
const chunkChars = 64 * 1024;
/**
 * After this many bytes, a line that is being measured lets the lines of other streams go first. The amount doubles from
 * `first` to `max`, so that a line waits for the longer ones only in proportion to its own length.
 */
const measuredBytesPerTask = { first: 2 * chunkChars, max: 2 * 1024 * 1024 };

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

/** One message of a stream. */
export interface JsonLine {
  /** Returns the same chunks at each call. They end with the line feed. */
  format(): Iterator<string, void>;
  /** Shared by all streams, since one event may reach thousands of them in the same turn. */
  readonly turns: CooperativeScheduler;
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
    this.#text = { chunks, isLast, onDone, unsent: '', isRead: false, line: undefined };
    this.#continue();
  }

  /** Like `write`, for a line of a stream, which is sent as one HTTP chunk or WebSocket frame however long it is. */
  writeLine(line: JsonLine, onDone: () => void): void {
    const framed = this.#response.beginLine === undefined ? undefined : line;
    this.#text = { chunks: line.format(), isLast: false, onDone, unsent: '', isRead: false, line: framed };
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
      const isChunkReady = readChunk(text);
      if (isChunkReady && !text.isRead && text.line !== undefined)
        return text.line.turns.run(this.#measureLine(text, text.line.turns, text.line.format(), 0));
      const canWriteMore = !isChunkReady || this.#writeChunk(text);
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

  /** Adds the size of `chunks` to `bytesBefore`, announces a line of that size, and resumes writing. */
  *#measureLine(
    text: PendingText,
    turns: CooperativeScheduler,
    chunks: Iterator<string, void>,
    bytesBefore: number,
  ): CooperativeTask {
    const rest = { chunks, unsent: '', isRead: false };
    const bytesMax = Math.min(Math.max(bytesBefore, measuredBytesPerTask.first), measuredBytesPerTask.max);
    let bytes = bytesBefore;
    while (!rest.isRead) {
      if (bytes - bytesBefore >= bytesMax) return turns.run(this.#measureLine(text, turns, chunks, bytes));
      readChunk(rest);
      bytes += Buffer.byteLength(rest.unsent);
      rest.unsent = '';
      yield;
      if (this.#text !== text) return;
    }
    text.line = undefined;
    this.#response.head(200, this.#headers);
    this.#response.beginLine?.(bytes);
    this.#continueInNextTurn();
  }

  /** Returns false if the client's buffer is full. */
  #writeChunk(text: PendingText): boolean {
    const { unsent } = text;
    text.unsent = '';
    // Only the first call of `head` has an effect.
    this.#response.head(200, this.#headers);
    if (text.line !== undefined) this.#response.beginLine?.(Buffer.byteLength(unsent));
    if (!text.isRead || !text.isLast) return unsent === '' || this.#response.write(unsent);
    this.#response.end(unsent);
    return true;
  }
}

interface ChunkSource {
  readonly chunks: Iterator<string, void>;
  unsent: string;
  /** Whether `chunks` has ended. */
  isRead: boolean;
}

interface PendingText extends ChunkSource {
  readonly isLast: boolean;
  readonly onDone: () => void;
  /** Set for a line whose length has not been announced yet. */
  line: JsonLine | undefined;
}

/** Fills `unsent`. Returns false if the source has paused before it was full. */
function readChunk(source: ChunkSource): boolean {
  while (!source.isRead && source.unsent.length < chunkChars) {
    const { done, value } = source.chunks.next();
    if (done === true) source.isRead = true;
    else if (value === '') return false;
    else source.unsent += value;
  }
  return true;
}

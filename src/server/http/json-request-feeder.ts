/** Reads the requests of a streaming call from an HTTP body, one JSON value after the other, no faster than they are served. */
import { errors, RpcError } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { HttpRequest } from '../../wire/http/http.ts';
import type { InProcessStream } from '../../wire/in-process.ts';
import { IncompleteJsonError, JsonReader, type JsonNode } from './json-reader.ts';

/** After this many requests, about a millisecond of work, the rest wait until the handler has taken them. */
const queuedRequestsMax = 128;

/** Strips leading whitespace, since positions in error messages count from the start of the value. */
export const trimLeadingWhitespace = (text: string): string => text.replace(/^[ \t\r\n]+/, '');

export interface JsonRequestFeederOptions {
  readonly clock: Clock;
  readonly request: HttpRequest;
  readonly stream: Omit<InProcessStream<object, unknown>, 'onMessage'>;
  /** Whether the call takes one request. The text after it is ignored. */
  readonly isSingle: boolean;
  /** The largest request as JSON. */
  readonly bytesMax: number;
  toMessage(node: JsonNode, text: string, reader: JsonReader): object;
  /** Called if not even the first request is valid. A TypeError means invalid UTF-8. */
  fail(error: unknown): void;
}

export class JsonRequestFeeder {
  readonly #options: JsonRequestFeederOptions;
  readonly #decoder = new TextDecoder('utf-8', { fatal: true });
  #text = '';
  #sent = 0;
  #isWaiting = false;
  #isHeld = false;
  #hasEnded = false;

  constructor(options: JsonRequestFeederOptions) {
    this.#options = options;
    const { request, isSingle } = options;
    request.awaitsBody = isSingle;
    request.onData = (chunk) => this.#receive(chunk);
    request.onEnd = () => this.#receive(undefined);
  }

  /** Stops reading the body while the client takes no responses, since they would pile up in memory. */
  setHeld(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#updateFlow();
  }

  #updateFlow(): void {
    const { request } = this.#options;
    if (this.#isWaiting || this.#isHeld) request.pause();
    else request.resume();
  }

  /** @param chunk  undefined at the end of the body */
  #receive(chunk: Uint8Array | undefined): void {
    const { request } = this.#options;
    this.#hasEnded = chunk === undefined;
    if (this.#hasEnded) request.awaitsBody = false;
    try {
      this.#text += this.#decoder.decode(chunk, { stream: !this.#hasEnded });
    } catch (error) {
      if (!this.#isWaiting) return this.#stop(error);
      // Serve the waiting requests, as if the body had ended after them.
      request.onData = request.onEnd = undefined;
      this.#hasEnded = true;
    }
    if (!this.#isWaiting) this.#feed();
  }

  #feed(): void {
    const { request, stream, isSingle } = this.#options;
    try {
      while (this.#sendNext()) if (this.#sent % queuedRequestsMax === 0) return this.#wait();
    } catch (error) {
      return this.#stop(error);
    }
    request.incompleteBytes = this.#text.length;
    if (!this.#hasEnded) return;
    if (this.#sent === 0 && isSingle) stream.send({});
    stream.halfClose();
  }

  /** Returns false if the text has no further whole request. @throws JsonError, RpcError */
  #sendNext(): boolean {
    const { request, stream, isSingle, bytesMax } = this.#options;
    const text = (this.#text = isSingle && this.#sent > 0 ? '' : trimLeadingWhitespace(this.#text));
    if (text === '') return false;
    const reader = new JsonReader(text);
    let node: JsonNode;
    try {
      node = reader.next();
    } catch (error) {
      if (!(error instanceof IncompleteJsonError) || this.#hasEnded) throw error;
      if (text.length > bytesMax) throw new RpcError(errors.requestTooLarge);
      return false;
    }
    stream.send(this.#options.toMessage(node, text, reader));
    this.#text = text.slice(reader.position);
    this.#sent++;
    request.awaitsBody = false;
    return true;
  }

  #wait(): void {
    const { clock, request, stream } = this.#options;
    this.#isWaiting = true;
    request.incompleteBytes = 0;
    this.#updateFlow();
    stream.whenRequestsTaken(() =>
      clock.defer(() => {
        this.#isWaiting = false;
        this.#feed();
        this.#updateFlow();
      }),
    );
  }

  #stop(error: unknown): void {
    const { request, stream } = this.#options;
    request.onData = request.onEnd = undefined;
    this.#text = '';
    // The rest of the body is invalid. Answer the earlier requests as if the body had ended here.
    if (this.#sent > 0) return stream.halfClose();
    this.#options.fail(error);
    stream.cancel();
  }
}

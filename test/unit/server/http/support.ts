// In-memory fakes of an HTTP request and response.
import type { CallPeerInfo } from '../../../../src/wire/call.ts';
import type { HttpHeaders, HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';

export interface FakeRequestOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly host?: string;
  readonly secure?: boolean;
}

export class FakeRequest implements HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly host: string;
  readonly protocol = '1.1';
  readonly secure: boolean;
  readonly peer: CallPeerInfo = { address: '10.0.0.1:5', commonName: 'somebody', viaGateway: false };
  onData: ((chunk: Uint8Array) => void) | undefined = undefined;
  onEnd: (() => void) | undefined = undefined;
  onAbort: (() => void) | undefined = undefined;

  constructor(
    path: string,
    { method = 'GET', headers = {}, host = 'localhost:2379', secure = false }: FakeRequestOptions = {},
  ) {
    this.method = method;
    this.path = path;
    this.headers = new Map(Object.entries(headers));
    this.host = host;
    this.secure = secure;
  }

  /** Delivers the body in the given chunks, then ends the request. */
  body(...pieces: (string | Uint8Array)[]): void {
    for (const piece of pieces) this.onData?.(Buffer.from(piece as string));
    this.onEnd?.();
  }

  pause(): void {}
  resume(): void {}
}

export class FakeResponse implements HttpResponse {
  status = 0;
  headers: HttpHeaders = {};
  text = '';
  ended = false;
  aborted = false;
  /** The value that `write` returns. False signals backpressure. */
  writable = true;
  readonly bufferedBytes = 7;
  onDrain: (() => void) | undefined = undefined;
  readonly finished: Promise<void>;
  #end: () => void = () => {};

  constructor() {
    this.finished = new Promise((resolve) => (this.#end = resolve));
  }

  get headSent(): boolean {
    return this.status !== 0;
  }

  head(status: number, headers: HttpHeaders): void {
    if (this.headSent) return;
    this.status = status;
    this.headers = headers;
  }

  write(chunk: Uint8Array | string): boolean {
    this.text += Buffer.from(chunk as string).toString();
    return this.writable;
  }

  end(chunk: Uint8Array | string = ''): void {
    if (this.ended) throw new Error('ended twice');
    this.write(chunk);
    this.ended = true;
    this.#end();
  }

  abort(): void {
    this.aborted = true;
  }

  get result(): { readonly status: number; readonly text: string } {
    return { status: this.status, text: this.text };
  }
}

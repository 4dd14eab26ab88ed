/**
 * The client side of an HTTP/2 connection, with only what gRPC calls need. Loading `node:http2`
 * would take longer than everything else in a short command.
 */
import type { Duplex } from 'node:stream';
import { ProtoWriter } from '../../api/proto-io.ts';
import {
  Http2ErrorCode,
  Http2Flag,
  http2FrameBytesMax,
  http2FrameHeaderBytes,
  Http2FrameType,
  H2Error,
  initialFlowWindowBytes,
  http2Preface,
  readUint32,
  Http2Setting,
  flowWindowBytesMax,
  writeFrameHeader,
  writeGoaway,
  writePingFrame,
  writeRstStream,
  writeSettingsFrame,
  writeSettingsAck,
  writeWindowUpdate,
} from './frames.ts';
import { HpackDecoder, type HpackEntry } from './hpack-decoder.ts';
import { writeHpackLiteral } from './hpack-encoder.ts';

/** Longest block of response headers; grpc-go's clients accept 16 MiB. */
const headerBytesMax = 16 * 1024 * 1024;
const headersMax = 100_000;
const headerTableBytes = 4_096;
/** An HPACK instruction that sets the size of the dynamic table, which requests never use, to 0. */
const emptyTableUpdate = Uint8Array.of(0x20);
/** The characters that a header value may contain. */
const validHeaderValue = /^[\t\x20-\x7e\x80-\xff]*$/;
const validHeaderName = /^:?[a-z0-9_.-]+$/;
/** Each request takes one of the odd stream ids below 2^31. A busy client uses them up in a day. */
const requestsMax = 2 ** 30;
/** How long a socket may take to close before it is destroyed, ms. */
const lingerMs = 1_000;

export type Http2HeaderFields = Readonly<Partial<Record<string, string>>>;

/** Receives the response to a request. */
export interface Http2ResponseHandler {
  /** Called with the response headers, and again with the trailers. A response without a body has both in one call. */
  onFields(fields: Http2HeaderFields): void;
  onData(chunk: Uint8Array): void;
  /** Called at the end of the response. `lost`: the connection broke, so the response may be incomplete. */
  onClose(code: Http2ErrorCode, lost: boolean): void;
}

export interface Http2ClientOptions {
  /** Flow-control windows in bytes, per stream and per connection. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
  /** The number of requests after which the connection is retired. Default: as many as HTTP/2 allows. */
  readonly requestsMax?: number;
  /** The id of the first stream, an odd number. Default 1. */
  readonly firstStreamId?: number | undefined;
  /** See `ChannelOptions.writesAfterIo`. */
  readonly writesAfterIo?: boolean | undefined;
  /** Delivers the socket's incoming data. Default: its `data` events. */
  readonly receive?: ((take: (bytes: Buffer) => void) => void) | undefined;
  /** Called when the first request opens, and when the last one has ended. */
  readonly onBusy?: ((isBusy: boolean) => void) | undefined;
  /** Called when the server has answered in HTTP/2. */
  onReady(): void;
  /** Called when the server wants no further requests on this connection, or its stream ids are used up. */
  onGoaway(code: Http2ErrorCode, text: string): void;
  /** Called when the connection is closed, with an error if it failed. */
  onClose(error: Error | undefined): void;
}

interface HeaderBlock {
  readonly id: number;
  readonly endStream: boolean;
  readonly parts: Uint8Array[];
  bytes: number;
}

export class Http2ClientConnection {
  readonly #socket: Duplex;
  readonly #options: Http2ClientOptions;
  readonly #out = new ProtoWriter(1024);
  readonly #decoder = new HpackDecoder({
    tableBytes: headerTableBytes,
    listBytesMax: headerBytesMax,
    countMax: headersMax,
  });
  readonly #streams = new Map<number, Http2ClientStream>();
  /** Requests that wait because the server limits the number of open ones. */
  #waiting: Http2ClientStream[] = [];
  #streamsMax = Infinity;
  #nextId: number;
  #requestsLeft: number;
  /** The server processes no stream with a higher id. */
  #lastAcceptedId = Infinity;
  /** The next header block must confirm a reduced table size (RFC 9113 §4.3.1). */
  #owesTableUpdate = false;
  /** Consecutive requests often have the same headers, which are then encoded once. */
  #latest: { readonly headers: Http2HeaderFields; readonly block: Uint8Array } = {
    headers: {},
    block: new Uint8Array(0),
  };
  #rest: Buffer | undefined;
  /** A header block that continues in the next frame. */
  #block: HeaderBlock | undefined;
  #sendWindow = initialFlowWindowBytes;
  #streamSendWindow = initialFlowWindowBytes;
  #unconfirmed = 0;
  #pings: (() => void)[] = [];
  #ready = false;
  #flushing = false;
  /** Whether new requests are refused. */
  #closing = false;
  destroyed = false;
  /** Bytes received. */
  bytesRead = 0;
  /** Bytes sent in DATA frames. */
  bytesSent = 0;

  constructor(socket: Duplex, options: Http2ClientOptions) {
    this.#socket = socket;
    this.#options = options;
    this.#nextId = options.firstStreamId ?? 1;
    this.#requestsLeft = options.requestsMax ?? requestsMax - (this.#nextId - 1) / 2;
    this.#out.raw(http2Preface);
    writeSettingsFrame(this.#out, [
      [Http2Setting.enablePush, 0],
      [Http2Setting.initialWindowSize, options.streamWindowBytes],
    ]);
    writeWindowUpdate(this.#out, 0, options.connectionWindowBytes - initialFlowWindowBytes);
    this.#flushSoon();
    const { receive = (take) => socket.on('data', take) } = options;
    receive((bytes) => this.#read(bytes));
    socket.on('drain', () => {
      for (const stream of [...this.#streams.values()]) stream.pump();
    });
    socket.on('error', (error: Error) => this.destroy(error));
    socket.on('end', () => this.destroy());
    socket.on('close', () => this.destroy());
  }

  /**
   * @param headers  pseudo-headers first; names in lower case. The caller must not change them afterwards.
   * @throws when a header is invalid, or the connection accepts no more requests
   */
  request(headers: Readonly<Record<string, string>>, handler: Http2ResponseHandler): Http2ClientStream {
    if (this.#closing || this.destroyed) throw new Error('connection closed');
    if (!areHeadersEqual(headers, this.#latest.headers)) this.#latest = { headers, block: encodeHeaders(headers) };
    const stream = new Http2ClientStream(this, this.#latest.block, handler, this.#options.streamWindowBytes);
    if (this.#streams.size < this.#streamsMax) this.#open(stream);
    else this.#waiting.push(stream);
    if (--this.#requestsLeft === 0) {
      this.close();
      this.#options.onGoaway(Http2ErrorCode.noError, '');
    }
    return stream;
  }

  /** Calls `done` when the server acknowledges the ping. */
  ping(done: () => void): void {
    this.#pings.push(done);
    writePingFrame(this.#out, new Uint8Array(8), false);
    this.#flushSoon();
  }

  /** Refuses new requests, and closes after the last response. */
  close(): void {
    this.#closing = true;
    this.#closeIfIdle();
  }

  destroy(error?: Error): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#closing = true;
    this.#flush();
    if (error === undefined && !this.#socket.destroyed) {
      this.#socket.end();
      setTimeout(() => this.#socket.destroy(), lingerMs).unref();
    } else this.#socket.destroy();
    const streams = [...this.#streams.values(), ...this.#waiting];
    this.#streams.clear();
    this.#waiting = [];
    for (const stream of streams) {
      const isUnsent = stream.id === 0 || stream.id > this.#lastAcceptedId;
      stream.closed(isUnsent ? Http2ErrorCode.refusedStream : Http2ErrorCode.cancel, !isUnsent);
    }
    this.#options.onClose(error);
  }

  #open(stream: Http2ClientStream): void {
    const id = this.#nextId;
    this.#nextId += 2;
    this.#streams.set(id, stream);
    if (this.#streams.size === 1) this.#options.onBusy?.(true);
    const bytes = this.#owesTableUpdate ? Buffer.concat([emptyTableUpdate, stream.headerBlock]) : stream.headerBlock;
    this.#owesTableUpdate = false;
    for (let at = 0; at === 0 || at < bytes.length; at += http2FrameBytesMax) {
      const part = bytes.subarray(at, at + http2FrameBytesMax);
      const last = at + http2FrameBytesMax >= bytes.length;
      writeFrameHeader(
        this.#out,
        part.length,
        at === 0 ? Http2FrameType.headers : Http2FrameType.continuation,
        last ? Http2Flag.endHeaders : 0,
        id,
      );
      this.#out.raw(part);
    }
    this.#flushSoon();
    stream.opened(id, this.#streamSendWindow);
  }

  // Called by the streams.

  /** Sends as much of `bytes` as the server's windows allow; returns the number of bytes sent. */
  send(id: number, bytes: Uint8Array, availableBytes: number, end: boolean): number {
    let sent = 0;
    do {
      const length = Math.min(bytes.length - sent, availableBytes - sent, this.#sendWindow, http2FrameBytesMax);
      if (length <= 0 && bytes.length > 0) break;
      if (this.#out.pos > http2FrameBytesMax) this.#flush();
      if (bytes.length > 0 && this.#socket.writableNeedDrain) break;
      const last = end && sent + length === bytes.length;
      writeFrameHeader(this.#out, length, Http2FrameType.data, last ? Http2Flag.endStream : 0, id);
      this.#out.raw(bytes.subarray(sent, sent + length));
      this.#sendWindow -= length;
      sent += length;
    } while (sent < bytes.length);
    this.bytesSent += sent;
    this.#flushSoon();
    return sent;
  }

  confirm(id: number, bytes: number): void {
    writeWindowUpdate(this.#out, id, bytes);
    this.#flushSoon();
  }

  reset(stream: Http2ClientStream, code: Http2ErrorCode): void {
    if (this.#streams.has(stream.id)) writeRstStream(this.#out, stream.id, code);
    this.#flushSoon();
    this.#forget(stream);
  }

  #forget(stream: Http2ClientStream): void {
    if (!this.#streams.delete(stream.id)) this.#waiting = this.#waiting.filter((s) => s !== stream);
    this.#openWaiting();
    if (this.#streams.size === 0) this.#options.onBusy?.(false);
    this.#closeIfIdle();
  }

  #openWaiting(): void {
    while (this.#waiting.length > 0 && this.#streams.size < this.#streamsMax)
      this.#open(this.#waiting.shift() as Http2ClientStream);
  }

  #end(stream: Http2ClientStream, code: Http2ErrorCode): void {
    stream.closed(code, false);
    this.#forget(stream);
  }

  #closeIfIdle(): void {
    if (!this.#closing || this.destroyed || this.#streams.size + this.#waiting.length > 0) return;
    writeGoaway(this.#out, 0, Http2ErrorCode.noError, '');
    this.destroy();
  }

  // Output: everything written in one turn of the event loop is sent together.

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    const schedule = this.#options.writesAfterIo === true ? setImmediate : queueMicrotask;
    schedule(() => {
      this.#flushing = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#out.pos === 0) return;
    const bytes = this.#out.finish();
    this.#out.reset();
    if (!this.#socket.destroyed && this.#socket.writable) this.#socket.write(bytes);
  }

  // Input.

  #read(chunk: Buffer): void {
    this.bytesRead += chunk.length;
    let b = chunk;
    if (this.#rest !== undefined) b = Buffer.concat([this.#rest, chunk]);
    let at = 0;
    try {
      while (!this.destroyed && b.length - at >= http2FrameHeaderBytes) {
        const length = ((b[at] as number) << 16) | ((b[at + 1] as number) << 8) | (b[at + 2] as number);
        if (length > http2FrameBytesMax) throw new H2Error(Http2ErrorCode.frameSizeError, 'frame too large');
        if (!this.#ready && b[at + 3] !== Http2FrameType.settings)
          throw new H2Error(Http2ErrorCode.protocolError, 'no HTTP/2 server');
        const end = at + http2FrameHeaderBytes + length;
        if (b.length < end) break;
        const id = readUint32(b, at + 5) & 0x7fffffff;
        this.#frame(b[at + 3] as number, b[at + 4] as number, id, b.subarray(at + http2FrameHeaderBytes, end));
        at = end;
      }
      this.#rest = at === b.length ? undefined : b.subarray(at);
    } catch (error) {
      if (!(error instanceof H2Error)) {
        // The remaining frames are lost, so no call may continue on this connection.
        this.destroy(error as Error);
        throw error;
      }
      if (this.#ready) writeGoaway(this.#out, 0, error.code, '');
      this.destroy(new Error(`protocol error: ${error.message}`));
    }
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    if (this.#block !== undefined && (type !== Http2FrameType.continuation || id !== this.#block.id))
      throw new H2Error(Http2ErrorCode.protocolError, 'expected a CONTINUATION frame to complete the header block');
    switch (type) {
      case Http2FrameType.data:
        return this.#data(id, flags, payload);
      case Http2FrameType.headers: {
        const at = (flags & Http2Flag.priority) === 0 ? 0 : 5;
        const part = stripPadding(payload, flags).subarray(at);
        this.#block = { id, endStream: (flags & Http2Flag.endStream) !== 0, parts: [part], bytes: part.length };
        if ((flags & Http2Flag.endHeaders) !== 0) this.#headers();
        return;
      }
      case Http2FrameType.continuation: {
        const block = this.#block;
        if (block === undefined) throw new H2Error(Http2ErrorCode.protocolError, 'CONTINUATION without HEADERS');
        block.parts.push(payload);
        block.bytes += payload.length;
        if (block.bytes > headerBytesMax) throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'headers too large');
        if ((flags & Http2Flag.endHeaders) !== 0) this.#headers();
        return;
      }
      case Http2FrameType.rstStream: {
        const stream = this.#streams.get(id);
        if (stream !== undefined) this.#end(stream, readUint32Payload(payload) as Http2ErrorCode);
        return;
      }
      case Http2FrameType.settings:
        return this.#settings(flags, payload);
      case Http2FrameType.ping:
        if (payload.length !== 8) throw new H2Error(Http2ErrorCode.frameSizeError, 'bad PING');
        if ((flags & Http2Flag.ack) !== 0) this.#pings.shift()?.();
        else {
          writePingFrame(this.#out, payload, true);
          this.#flushSoon();
        }
        return;
      case Http2FrameType.goaway:
        return this.#goaway(payload);
      case Http2FrameType.windowUpdate: {
        const more = readUint32Payload(payload) & 0x7fffffff;
        if (id !== 0) this.#streams.get(id)?.grow(more);
        else {
          this.#sendWindow += more;
          if (this.#sendWindow > flowWindowBytesMax)
            throw new H2Error(Http2ErrorCode.flowControlError, 'window too large');
          for (const stream of [...this.#streams.values()]) stream.pump();
        }
        return;
      }
      case Http2FrameType.pushPromise:
        throw new H2Error(Http2ErrorCode.protocolError, 'server push is not allowed');
    }
  }

  #data(id: number, flags: number, payload: Buffer): void {
    // Replenish the connection window as soon as data arrives, so that a slow reader of one stream does not block the
    // others.
    this.#unconfirmed += payload.length;
    if (this.#unconfirmed >= this.#options.connectionWindowBytes / 2) {
      this.confirm(0, this.#unconfirmed);
      this.#unconfirmed = 0;
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    stream.received(stripPadding(payload, flags), payload.length);
    if ((flags & Http2Flag.endStream) !== 0) this.#onResponseComplete(stream);
  }

  #headers(): void {
    const { id, endStream, parts } = this.#block as HeaderBlock;
    this.#block = undefined;
    const bytes = parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts);
    const entries: HpackEntry[] = [];
    // Decode the headers even for a closed stream, since they update the HPACK table.
    this.#decoder.decode(bytes, 0, bytes.length, entries);
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    if (this.#decoder.tooLarge) {
      writeRstStream(this.#out, id, Http2ErrorCode.enhanceYourCalm);
      return this.#end(stream, Http2ErrorCode.enhanceYourCalm);
    }
    const fields: Partial<Record<string, string>> = {};
    for (const { name, value } of entries) fields[name] ??= value;
    // Ignore interim (1xx) responses.
    if (/^1\d\d$/.test(fields[':status'] ?? '')) return;
    stream.handler.onFields(fields);
    if (endStream) this.#onResponseComplete(stream);
  }

  /** Ends a stream whose response is complete. If the request is still being sent, the stream is reset. */
  #onResponseComplete(stream: Http2ClientStream): void {
    if (!this.#streams.has(stream.id)) return;
    if (!stream.sentAll) writeRstStream(this.#out, stream.id, Http2ErrorCode.cancel);
    this.#flushSoon();
    this.#end(stream, Http2ErrorCode.noError);
  }

  #settings(flags: number, payload: Buffer): void {
    if ((flags & Http2Flag.ack) !== 0) return;
    if (payload.length % 6 !== 0) throw new H2Error(Http2ErrorCode.frameSizeError, 'bad SETTINGS');
    for (let at = 0; at < payload.length; at += 6) {
      const value = readUint32(payload, at + 2);
      const setting = payload.readUInt16BE(at);
      if (setting === Http2Setting.maxConcurrentStreams) this.#streamsMax = value;
      else if (setting === Http2Setting.headerTableSize) this.#owesTableUpdate ||= value < headerTableBytes;
      else if (setting === Http2Setting.initialWindowSize) {
        if (value > flowWindowBytesMax) throw new H2Error(Http2ErrorCode.flowControlError, 'window too large');
        const more = value - this.#streamSendWindow;
        this.#streamSendWindow = value;
        for (const stream of [...this.#streams.values()]) stream.grow(more);
      }
    }
    writeSettingsAck(this.#out);
    this.#flushSoon();
    this.#openWaiting();
    if (this.#ready) return;
    this.#ready = true;
    this.#options.onReady();
  }

  #goaway(payload: Buffer): void {
    if (payload.length < 8) throw new H2Error(Http2ErrorCode.frameSizeError, 'bad GOAWAY');
    const last = readUint32(payload, 0) & 0x7fffffff;
    const code = readUint32(payload, 4) as Http2ErrorCode;
    this.#closing = true;
    this.#lastAcceptedId = last;
    this.#options.onGoaway(code, payload.latin1Slice(8));
    if (code !== Http2ErrorCode.noError)
      return this.destroy(new Error(`server closed the connection with error code ${code}`));
    const refused = [...this.#waiting, ...[...this.#streams.values()].filter((stream) => stream.id > last)];
    this.#waiting = [];
    for (const stream of refused) this.#end(stream, Http2ErrorCode.refusedStream);
    this.#closeIfIdle();
  }
}

/** A request and its response. */
export class Http2ClientStream {
  /** The stream id; 0 while the request waits for the server's concurrent stream limit. */
  id = 0;
  /** Whether the whole request was sent. */
  sentAll = false;
  readonly headerBlock: Uint8Array;
  readonly handler: Http2ResponseHandler;
  readonly #connection: Http2ClientConnection;
  readonly #windowBytes: number;
  #queue: Uint8Array[] = [];
  #ended = false;
  #closed = false;
  #window = 0;
  #paused = false;
  #unconfirmed = 0;

  constructor(
    connection: Http2ClientConnection,
    headerBlock: Uint8Array,
    handler: Http2ResponseHandler,
    /** The flow-control window for the response. */
    windowBytes: number,
  ) {
    this.#connection = connection;
    this.headerBlock = headerBlock;
    this.handler = handler;
    this.#windowBytes = windowBytes;
  }

  write(bytes: Uint8Array): void {
    if (this.#closed) return;
    this.#queue.push(bytes);
    this.pump();
  }

  end(): void {
    if (this.#closed) return;
    this.#ended = true;
    this.pump();
  }

  /** Aborts the request; its handler is not called again. */
  reset(code: Http2ErrorCode): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#queue = [];
    this.#connection.reset(this, code);
  }

  /** Stops renewing the flow-control window, so that the server soon stops sending. */
  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#confirm();
  }

  // Called by the connection.

  opened(id: number, window: number): void {
    this.id = id;
    this.#window = window;
    this.pump();
  }

  grow(bytes: number): void {
    this.#window += bytes;
    this.pump();
  }

  /** Sends as much as the windows allow. */
  pump(): void {
    if (this.id === 0 || this.#closed || this.sentAll) return;
    while (this.#queue.length > 0) {
      const first = this.#queue[0] as Uint8Array;
      const end = this.#ended && this.#queue.length === 1;
      const sent = this.#connection.send(this.id, first, this.#window, end);
      this.#window -= sent;
      if (sent < first.length) {
        this.#queue[0] = first.subarray(sent);
        return;
      }
      this.#queue.shift();
      this.sentAll = end;
    }
    if (!this.#ended || this.sentAll) return;
    this.sentAll = true;
    this.#connection.send(this.id, new Uint8Array(0), 0, true);
  }

  received(chunk: Uint8Array, bytes: number): void {
    this.#unconfirmed += bytes;
    this.handler.onData(chunk);
    this.#confirm();
  }

  #confirm(): void {
    if (this.#paused || this.#closed || this.#unconfirmed < this.#windowBytes / 2) return;
    this.#connection.confirm(this.id, this.#unconfirmed);
    this.#unconfirmed = 0;
  }

  closed(code: Http2ErrorCode, lost: boolean): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#queue = [];
    this.handler.onClose(code, lost);
  }
}

function areHeadersEqual(a: Http2HeaderFields, b: Http2HeaderFields): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}

/** Uses no HPACK table, so the result is valid for any later request. @throws Error for an invalid header */
function encodeHeaders(headers: Readonly<Record<string, string>>): Uint8Array {
  const block = new ProtoWriter();
  for (const [name, value] of Object.entries(headers)) {
    if (!validHeaderName.test(name) || !validHeaderValue.test(value))
      throw new Error(`invalid character in header ${name}`);
    writeHpackLiteral(block, 0, name, value);
  }
  return block.finish();
}

function stripPadding(payload: Buffer, flags: number): Buffer {
  if ((flags & Http2Flag.padded) === 0) return payload;
  const padding = payload[0] ?? 0;
  if (padding >= payload.length) throw new H2Error(Http2ErrorCode.protocolError, 'padding too long');
  return payload.subarray(1, payload.length - padding);
}

function readUint32Payload(payload: Buffer): number {
  if (payload.length !== 4) throw new H2Error(Http2ErrorCode.frameSizeError, 'bad length');
  return readUint32(payload, 0);
}

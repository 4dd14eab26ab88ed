/**
 * HPACK decoding (RFC 7541). Each entry of the static or dynamic table is one shared object. A repeated header
 * therefore costs one array read, and is validated only once, when it enters the table.
 */
import { huffmanDecode } from './huffman.ts';
import { hpackStaticTable } from './hpack-tables.ts';
import type { HeaderTrace } from '../server/header-trace.ts';
import { Http2ErrorCode, H2Error } from './frames.ts';

/** The role of a field in a request. `HeaderFieldKind.bad` makes the request malformed. */
export const HeaderFieldKind = {
  regular: 0,
  method: 1,
  scheme: 2,
  path: 3,
  authority: 4,
  bad: 5,
  contentType: 6,
  timeout: 7,
  contentLength: 8,
  host: 9,
} as const;
export type HeaderFieldKind = (typeof HeaderFieldKind)[keyof typeof HeaderFieldKind];

export class HpackEntry {
  readonly name: string;
  readonly value: string;
  /** The field's size as defined by HPACK: name, value and 32 bytes of overhead. */
  readonly size: number;
  readonly kind: HeaderFieldKind;

  constructor(name: string, value: string) {
    this.name = name;
    // Whitespace around a value has no meaning, and gRPC allows a server to strip it. In a
    // pseudo-header it is an error.
    this.value = edgeSpace.test(value) && !name.startsWith(':') ? value.replace(/^[ \t]+|[ \t]+$/g, '') : value;
    this.size = name.length + value.length + 32;
    this.kind = classifyField(name, this.value);
  }
}

/** Matches a valid lower-case header name. A pseudo-header's leading colon is checked separately. */
const nameRule = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const valueRule = /^[^\0\r\n]*$/;
const edgeSpace = /^[ \t]|[ \t]$/;

function classifyField(name: string, value: string): HeaderFieldKind {
  if (!valueRule.test(value) || edgeSpace.test(value)) return HeaderFieldKind.bad;
  switch (name) {
    case ':method':
      return HeaderFieldKind.method;
    case ':scheme':
      return HeaderFieldKind.scheme;
    case ':path':
      return HeaderFieldKind.path;
    case ':authority':
      return HeaderFieldKind.authority;
    case 'content-type':
      return HeaderFieldKind.contentType;
    case 'grpc-timeout':
      return HeaderFieldKind.timeout;
    case 'content-length':
      return /^[0-9]{1,15}$/.test(value) ? HeaderFieldKind.contentLength : HeaderFieldKind.bad;
    case 'host':
      return HeaderFieldKind.host;
    // Headers for HTTP/1.1 connections are not allowed in HTTP/2.
    case 'connection':
    case 'keep-alive':
    case 'proxy-connection':
    case 'transfer-encoding':
    case 'upgrade':
      return HeaderFieldKind.bad;
    case 'te':
      return value.toLowerCase() === 'trailers' ? HeaderFieldKind.regular : HeaderFieldKind.bad;
    default:
      return nameRule.test(name) ? HeaderFieldKind.regular : HeaderFieldKind.bad;
  }
}

/** Filled on first use, since a command needs only one or two of them. */
const staticEntries: (HpackEntry | undefined)[] = hpackStaticTable.map(() => undefined);
const staticCount = staticEntries.length;

export class HpackDecoder {
  /** Incremented on each change to the dynamic table, after which the same block may decode differently. */
  version = 0;
  /**
   * The size of the last decoded header list, in bytes. `tooLarge` is set if that list exceeded the limits, in which
   * case `decode` returned only some of its fields.
   */
  listBytes = 0;
  tooLarge = false;
  readonly #tableBytesMax: number;
  readonly #listBytesMax: number;
  readonly #countMax: number;
  readonly #trace: HeaderTrace | undefined;
  /** The HPACK dynamic table, with the newest entry last. Entries before `#first` have been evicted. */
  #dynamic: (HpackEntry | undefined)[] = [];
  #first = 0;
  #bytes = 0;
  #limit: number;
  // The read position in the current block.
  #buf: Uint8Array = staticBuffer;
  #pos = 0;
  #end = 0;

  constructor(options: {
    readonly tableBytes: number;
    readonly listBytesMax: number;
    readonly countMax: number;
    readonly trace?: HeaderTrace | undefined;
  }) {
    this.#trace = options.trace;
    this.#tableBytesMax = options.tableBytes;
    this.#limit = options.tableBytes;
    this.#listBytesMax = options.listBytesMax;
    this.#countMax = options.countMax;
  }

  /**
   * Appends the fields of the block `b[start, end)` to `out`.
   * @throws H2Error  COMPRESSION_ERROR, which is fatal for the connection
   */
  decode(b: Uint8Array, start: number, end: number, out: HpackEntry[]): void {
    this.#buf = b;
    this.#pos = start;
    this.#end = end;
    this.listBytes = 0;
    this.tooLarge = false;
    let any = false;
    while (this.#pos < end) {
      const byte = b[this.#pos] as number;
      if (byte >= 128) this.#take(this.#entry(this.#integer(7)), out, false);
      else if (byte >= 64) {
        const entry = this.#literal(6);
        this.#insert(entry);
        this.#take(entry, out, false);
      } else if (byte >= 32) {
        if (any) throw new H2Error(Http2ErrorCode.compressionError, 'table size update after a field');
        this.#resize(this.#integer(5));
        continue;
      } else this.#take(this.#literal(4), out, byte >= 16);
      any = true;
    }
    this.#buf = staticBuffer;
  }

  #take(entry: HpackEntry, out: HpackEntry[], sensitive: boolean): void {
    if (this.#trace !== undefined) this.#trace(entry.name, entry.value, sensitive);
    this.listBytes += entry.size;
    if (this.listBytes > this.#listBytesMax || out.length >= this.#countMax) this.tooLarge = true;
    else out.push(entry);
  }

  #entry(index: number): HpackEntry {
    if (index > 0 && index <= staticCount)
      return (staticEntries[index - 1] ??= new HpackEntry(...(hpackStaticTable[index - 1] as [string, string])));
    const entry = index === 0 ? undefined : this.#dynamic[this.#dynamic.length - (index - staticCount)];
    if (entry === undefined) throw new H2Error(Http2ErrorCode.compressionError, `no table entry ${index}`);
    return entry;
  }

  #literal(prefix: number): HpackEntry {
    const index = this.#integer(prefix);
    const name = index === 0 ? this.#string() : this.#entry(index).name;
    return new HpackEntry(name, this.#string());
  }

  #insert(entry: HpackEntry): void {
    this.version++;
    if (entry.size > this.#limit) {
      // An entry larger than the whole table empties it, and is not stored.
      this.#dynamic = [];
      this.#first = 0;
      this.#bytes = 0;
      return;
    }
    this.#dynamic.push(entry);
    this.#bytes += entry.size;
    this.#evict();
  }

  #resize(limit: number): void {
    if (limit > this.#tableBytesMax) throw new H2Error(Http2ErrorCode.compressionError, 'table size above the limit');
    this.version++;
    this.#limit = limit;
    this.#evict();
  }

  #evict(): void {
    while (this.#bytes > this.#limit) {
      this.#bytes -= (this.#dynamic[this.#first] as HpackEntry).size;
      this.#dynamic[this.#first++] = undefined;
    }
    // Remove evicted entries from the array now and then. A table of 4 KiB holds at most 128
    // entries.
    if (this.#first > 256) {
      this.#dynamic = this.#dynamic.slice(this.#first);
      this.#first = 0;
    }
  }

  #integer(prefix: number): number {
    const mask = (1 << prefix) - 1;
    let v = (this.#byte() as number) & mask;
    if (v < mask) return v;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      v += (byte & 127) << shift;
      if (byte < 128) return v;
    }
    throw new H2Error(Http2ErrorCode.compressionError, 'integer too large');
  }

  #byte(): number {
    if (this.#pos >= this.#end) throw new H2Error(Http2ErrorCode.compressionError, 'block ends inside a field');
    return this.#buf[this.#pos++] as number;
  }

  #string(): string {
    if (this.#pos >= this.#end) throw new H2Error(Http2ErrorCode.compressionError, 'block ends inside a field');
    const coded = (this.#buf[this.#pos] as number) >= 128;
    const length = this.#integer(7);
    const start = this.#pos;
    const end = start + length;
    if (end > this.#end) throw new H2Error(Http2ErrorCode.compressionError, 'string runs past the block');
    this.#pos = end;
    if (!coded) return (this.#buf as Buffer).latin1Slice(start, end);
    const text = huffmanDecode(this.#buf, start, end);
    if (text === undefined) throw new H2Error(Http2ErrorCode.compressionError, 'bad Huffman code');
    return text;
  }
}

const staticBuffer: Uint8Array = Buffer.alloc(0);

/**
 * HPACK encoding of responses. The first response on a connection stores two fields in the peer's dynamic table: gRPC's
 * content type, and the status OK. From then on, the header blocks of a successful call take two bytes and one byte.
 * All other fields are sent as plain literals.
 */
import type { ProtoWriter } from '../../api/proto-io.ts';

/**
 * The space that `content-type: application/grpc` and `grpc-status: 0` take in the peer's dynamic table (RFC 7541
 * §4.1).
 */
const entriesBytes = 12 + 16 + 32 + (11 + 1 + 32);
/** Indexes in the static table. */
const statusOk = 0x88;
const contentTypeName = 31;
const statusName = 8;
/** The indexed forms of the two fields. `content-type` is inserted first, so it has the higher index. */
const indexedContentType = 0x80 | 63;
const indexedGrpcOk = 0x80 | 62;
/**
 * The indexed form of `content-type` while it is the only table entry: it has index 62 until `grpc-status` is inserted.
 */
const contentTypeAlone = 0x80 | 62;

export class HpackEncoder {
  #tableBytes = 4_096;
  /** A smaller table size that the peer requested; the next block must confirm it. */
  #pendingSize: number | undefined;
  #contentTypeIn = false;
  #grpcOkIn = false;

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE. */
  setTableSize(bytes: number): void {
    if (bytes >= this.#tableBytes) return;
    this.#tableBytes = bytes;
    this.#pendingSize = bytes;
    if (bytes < entriesBytes) {
      this.#contentTypeIn = false;
      this.#grpcOkIn = false;
    }
  }

  /**
   * Begins a header block. Must be called for every block of the connection, in the order of
   * sending.
   */
  #begin(w: ProtoWriter): void {
    if (this.#pendingSize === undefined) return;
    writeInteger(w, 0x20, 5, this.#pendingSize);
    this.#pendingSize = undefined;
  }

  /** `:status: 200`, `content-type: application/grpc`. */
  writeGrpcHeaders(w: ProtoWriter): void {
    this.#begin(w);
    w.reserve(32);
    w.buf[w.pos++] = statusOk;
    if (this.#contentTypeIn) w.buf[w.pos++] = this.#grpcOkIn ? indexedContentType : contentTypeAlone;
    else if (this.#tableBytes < entriesBytes) writeHpackLiteral(w, contentTypeName, undefined, 'application/grpc');
    else {
      this.#contentTypeIn = true;
      writeInteger(w, 0x40, 6, contentTypeName);
      writeString(w, 'application/grpc');
    }
  }

  /** `grpc-status: 0`. */
  writeGrpcOk(w: ProtoWriter): void {
    this.#begin(w);
    w.reserve(32);
    if (this.#grpcOkIn) w.buf[w.pos++] = indexedGrpcOk;
    else if (!this.#contentTypeIn) writeHpackLiteral(w, 0, 'grpc-status', '0');
    else {
      this.#grpcOkIn = true;
      w.buf[w.pos++] = 0x40;
      writeString(w, 'grpc-status');
      writeString(w, '0');
    }
  }

  /**
   * Writes a header block with these fields. Names must be in lower case; with `status` 0, `:status`
   * is omitted (trailers).
   */
  writeFields(w: ProtoWriter, status: number, fields: Iterable<readonly [string, string]>): void {
    this.#begin(w);
    if (status === 200) {
      w.reserve(1);
      w.buf[w.pos++] = statusOk;
    } else if (status !== 0) writeHpackLiteral(w, statusName, undefined, String(status));
    for (const [name, value] of fields) writeHpackLiteral(w, 0, name, value);
  }
}

/**
 * Writes a field that is not stored in the table, with the index of its name or the name itself.
 */
export function writeHpackLiteral(w: ProtoWriter, nameIndex: number, name: string | undefined, value: string): void {
  writeInteger(w, 0, 4, nameIndex);
  if (name !== undefined) writeString(w, name);
  writeString(w, value);
}

function writeInteger(w: ProtoWriter, pattern: number, prefix: number, v: number): void {
  w.reserve(6);
  const mask = (1 << prefix) - 1;
  if (v < mask) {
    w.buf[w.pos++] = pattern | v;
    return;
  }
  w.buf[w.pos++] = pattern | mask;
  w.varint32(v - mask);
}

function writeString(w: ProtoWriter, text: string): void {
  writeInteger(w, 0, 7, text.length);
  w.reserve(text.length);
  w.pos += w.buf.latin1Write(text, w.pos, text.length);
}
